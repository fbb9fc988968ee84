// The last messages that the selected node has received and sent.

import { element, part } from "#web/viewer/dom.js";
import { clockTime, markOf, summaryOf } from "#web/viewer/message-words.js";

/** @import { BusMessage } from "./format.d.ts" */
/** @import { State } from "./state.js" */
/** @typedef {{ message: BusMessage, at: number, route: string }} Entry */

/** A reply of the engine has at least this many earlier messages in each direction. */
const LISTED_MAX = 5;

/**
 * Returns the latest entries, newest first.
 * @param {Entry[]} entries
 * @param {number} now
 */
function latest(entries, now) {
  const past = entries.filter(({ at }) => at <= now).sort((a, b) => b.at - a.at || b.message.id - a.message.id);
  return past.slice(0, LISTED_MAX);
}

export class MessageList {
  /** Identifies the drawn entries, which must not be replaced while the user operates them. */
  #key = "";

  /**
   * @param {HTMLElement} root
   * @param {{ open(message: BusMessage): void, pause(): void }} actions
   */
  constructor(root, { open, pause }) {
    this.root = root;
    this.open = open;
    // During playback, an entry would move away before it is chosen.
    for (const type of ["pointerdown", "focusin"]) root.addEventListener(type, pause);
  }

  /**
   * @param {State} state
   * @param {number} node
   * @param {BusMessage[]} messages
   */
  draw(state, node, messages) {
    const { name } = state.run;
    /** @type {Entry[]} */
    const allReceived = [];
    /** @type {Entry[]} */
    const allSent = [];
    for (const message of messages) {
      const { from, to, sent, at } = message;
      if (to === node && at !== null) allReceived.push({ message, at, route: `from ${name(from)}` });
      if (from === node) allSent.push({ message, at: sent, route: `to ${name(to)}` });
    }

    const lists = { received: latest(allReceived, state.time), sent: latest(allSent, state.time) };
    const entries = [...lists.received, ...lists.sent];
    this.root.hidden = !entries.length;
    const key = entries.map(({ message, at }) => `${message.id} ${clockTime(state, at)}`).join();
    if (key === this.#key) return;

    this.#key = key;
    for (const [direction, list] of Object.entries(lists)) {
      part(this.root, `.${direction}`).replaceChildren(...list.map((entry) => this.#item(state, entry)));
    }
  }

  /**
   * @param {State} state
   * @param {Entry} entry
   */
  #item(state, { message, at, route }) {
    const { tone, sign = "" } = markOf(message);
    const button = element(
      "button",
      { "type": "button", "data-message": message.id },
      element("time", {}, clockTime(state, at)),
      element("i", { "class": `mark-${tone}`, "aria-hidden": "true" }, sign),
      element("span", {}, summaryOf(message, route)),
    );
    button.addEventListener("click", () => this.open(message));
    return element("li", {}, button);
  }
}
