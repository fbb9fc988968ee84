// The sheet of the selected bus message: its times, its header, its gossip, and what it changes.

import { element, part, setText } from "#web/viewer/dom.js";
import { clockTime, nameOf } from "#web/viewer/message-words.js";
import { duration } from "#web/viewer/util.js";

/** @import { BusMessage, CauseLink } from "./format.d.ts" */
/** @import { State } from "./state.js" */

const HEARTBEATS = ["PING", "PONG", "MEET"];

/**
 * @param {State} state
 * @param {BusMessage} message
 */
function times(state, { sent, at, is_lost }) {
  const start = `sent at ${clockTime(state, sent)}`;
  if (at === null) return `${start}, ${is_lost ? "never read" : "not read so far"}`;
  return `${start}, ${at > state.time ? "will be read" : "read"} at ${clockTime(state, at)} (${duration(at - sent)} later)`;
}

/**
 * @param {string} receiver
 * @param {BusMessage} message
 */
function effects(receiver, { at, changes }) {
  if (at === null) return [`Nothing, unless ${receiver} reads it.`];
  return changes.length ? changes : [`No flag, report, role or epoch changes on ${receiver}.`];
}

/**
 * Returns the gossip with the flagged nodes first. The packet has them last, where a small sheet would hide them.
 * @param {BusMessage} message
 */
function suspectsFirst({ gossip, suspects }) {
  return gossip.toSorted(([one], [other]) => Number(suspects.includes(other)) - Number(suspects.includes(one)));
}

/** @param {[node: string, flags: string]} entry */
function gossipItem([node, flags]) {
  const all = flags.split(",");
  const item = element("li", {}, element("b", {}, node), " ", element("code", {}, flags));
  if (all.includes("fail")) item.append(" ", element("b", { class: "flag mark-fail" }, "✕ FAIL"));
  if (all.includes("fail?")) item.append(" ", element("b", { class: "flag mark-pfail" }, "? PFAIL"));
  return item;
}

export class MessageSheet {
  /**
   * @param {HTMLElement} box
   * @param {() => void} close
   */
  constructor(box, close) {
    this.root = part(box, ".message-sheet");
    part(this.root, ".dismiss").addEventListener("click", close);
    this.root.addEventListener("keydown", (event) => {
      if (event.key !== "Escape") return;
      // The node's sheet, if there is one, reappears instead of closing too.
      event.stopPropagation();
      close();
    });
  }

  /**
   * @param {State} state
   * @param {BusMessage | null} message
   * @param {CauseLink} [cause] The sheet also shows a cause that is no message.
   */
  draw(state, message, cause) {
    const { root } = this;
    root.hidden = !message && !cause;
    part(root, ".changes").hidden = !message;
    part(root, ".statements").hidden = !message;
    part(root, ".gossip").hidden = !message || !HEARTBEATS.includes(message.kind);
    if (!message) {
      setText(part(root, "h2 b"), cause?.text ?? "");
      setText(part(root, "h2 span"), cause ? `at ${clockTime(state, cause.at)}` : "");
      return;
    }

    const sender = state.run.name(message.from);
    const receiver = state.run.name(message.to);
    /** @param {string[]} texts */
    const items = (texts) => texts.map((text) => element("li", {}, text));
    setText(part(root, "h2 b"), `${nameOf(message)} from ${sender} to ${receiver}`);
    setText(part(root, "h2 span"), times(state, message));
    part(root, ".effects").replaceChildren(...items(effects(receiver, message)));
    part(root, ".claims").replaceChildren(...items(message.claims));

    setText(part(root, ".gossip h3"), `Gossip: how ${sender} sees other nodes`);
    const entries = message.gossip.length ? suspectsFirst(message).map(gossipItem) : items(["There are no entries."]);
    part(root, ".gossip ul").replaceChildren(...entries);
  }
}
