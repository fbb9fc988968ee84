// Describes the messages, slot moves and role changes of a step as arrows.

import { named, ofKind } from "#web/viewer/run.js";
import { mergeRanges } from "#web/viewer/slots.js";
import { duration, slotsText } from "#web/viewer/util.js";

/** @import { Message, Tone } from "../picture/types.d.ts" */
/** @import { Context } from "./clients.js" */
/** @import { RunEvent } from "./format.d.ts" */
/** @import { State } from "./state.js" */
/** @import { Step } from "./headline.js" */
/** @typedef {{ from: number, to: number, isStuck: boolean }} Arrow */

/** More arrows than this would hide the nodes. */
const ARROWS_MAX = 12;

/**
 * @param {State} state
 * @param {RunEvent} event
 * @returns {Arrow[]}
 */
export function arrowsOf(state, event) {
  /**
   * @param {number} from
   * @param {number} to
   */
  const arrow = (from, to, isStuck = false) => ({ from, to, isStuck });
  switch (event.is) {
    case "suspect":
      // Only draw a blocked ping or pong if the suspected node is still running.
      if (!event.broken || !state.nodes[event.about].up) return [];
      return [event.broken === "ping" ? arrow(event.node, event.about, true) : arrow(event.about, event.node, true)];
    case "reported":
    case "unheard":
      return [arrow(event.by, event.node, event.is === "unheard")];
    case "fail":
      if (event.by !== null) return [arrow(event.by, event.node)];
      return (event.missed ?? []).map((to) => arrow(event.node, to, true));
    case "election":
    case "vote": {
      const receivers = event.is === "vote" ? [event.to] : event.voters.filter((voter) => state.nodes[voter].up);
      // Deliveries are not recorded for real servers, but the state of the network is.
      const missed = state.run.data.real ? receivers.filter((to) => state.network.isCut(event.node, to)) : event.missed;
      return receivers.map((to) => arrow(event.node, to, missed?.includes(to)));
    }
    case "denied":
    case "migrated":
      return [arrow(event.node, event.to)];
    case "slots":
      return event.from === null ? [] : [arrow(event.from, event.node)];
    case "role":
      return event.master === null ? [] : [arrow(event.node, event.master)];
    default:
      return [];
  }
}

/**
 * @param {Context} context
 * @param {RunEvent[]} events
 * @returns {{ text: string, tone: Tone }}
 */
function labelOf({ label }, events) {
  const [event] = events;
  const peers = named(events, "about").sort((a, b) => a - b);
  const about = peers.length > 2 ? `${peers.length} nodes` : peers.map(label).join(", ");
  switch (event.is) {
    case "suspect":
      return { text: event.broken ?? "", tone: "plain" };
    case "reported":
    case "unheard":
      return { text: `I suspect ${about}`, tone: "pfail" };
    case "fail":
      return { text: `FAIL ${about}`, tone: "fail" };
    case "election":
      return { text: "vote request", tone: "vote" };
    case "vote":
      return { text: "vote", tone: "vote" };
    case "denied":
      return { text: "refused", tone: "plain" };
    case "slots":
      return { text: slotsText(mergeRanges(ofKind(events, "slots").flatMap(({ runs }) => runs))), tone: "plain" };
    default:
      return { text: "replicates", tone: "plain" };
  }
}

/**
 * Returns the arrows of a step. Only the first one has a label.
 * @param {Context} context
 * @param {Step} step
 * @returns {Message[]}
 */
export function messagesOf(context, step) {
  const { state, label } = context;
  const { members } = state.run;
  const events = step.events.filter((event) => event.is === step.is && arrowsOf(state, event).length);
  const all = events.flatMap((event) => arrowsOf(state, event));
  const arrows = [...new Map(all.map((arrow) => [`${arrow.from} ${arrow.to}`, arrow])).values()].filter(
    ({ from, to }) => from !== to && members.includes(from) && members.includes(to),
  );
  if (!arrows.length) return [];

  const { text, tone } = labelOf(context, events);
  const [{ at, sent }] = events;
  const lines = [sent === undefined ? text : `${text} · ${duration(at - sent)} late`];
  const sample = arrows.filter((_, index) => index % Math.ceil(arrows.length / ARROWS_MAX) === 0);
  if (sample.length < arrows.length) lines.push(`${sample.length} of ${arrows.length} drawn`);
  return sample.map(({ from, to, isStuck }, index) => ({
    kind: step.is,
    from: label(from),
    to: label(to),
    progress: 1,
    isStuck,
    tone,
    lines: index ? [] : lines,
  }));
}
