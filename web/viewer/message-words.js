// The names and marks of bus messages, which the picture, the node's sheet and the message's sheet share.

import { elapsedText } from "#web/viewer/util.js";

/** @import { Tone } from "../picture/types.d.ts" */
/** @import { BusMessage } from "./format.d.ts" */
/** @import { State } from "./state.js" */

/** @type {Record<string, { name: string, tone: Tone, sign: string }>} */
const KINDS = {
  "FAIL": { name: "FAIL", tone: "fail", sign: "✕" },
  "AUTH-REQ": { name: "vote request", tone: "vote", sign: "!" },
  "AUTH-ACK": { name: "vote", tone: "vote", sign: "✓" },
  "UPDATE": { name: "UPDATE", tone: "vote", sign: "↻" },
};
const SUSPECTS_NAMED_MAX = 2;

/** @param {BusMessage} message */
export const nameOf = ({ kind }) => KINDS[kind]?.name ?? kind;

/**
 * Returns the colour and the sign of a message. A routine heartbeat has no sign.
 * @param {BusMessage} message
 * @returns {{ tone: Tone, sign?: string }}
 */
export function markOf({ kind, suspects }) {
  if (suspects.length) return { tone: "pfail", sign: "?" };
  return kind in KINDS ? { tone: KINDS[kind].tone, sign: KINDS[kind].sign } : { tone: "plain" };
}

/**
 * Returns a phrase such as "PING from 7001, suspects 7002".
 * @param {BusMessage} message
 * @param {string} route
 */
export function summaryOf(message, route) {
  const { suspects } = message;
  const names = suspects.length > SUSPECTS_NAMED_MAX ? `${suspects.length} nodes` : suspects.join(" and ");
  return `${nameOf(message)} ${route}${names && `, suspects ${names}`}`;
}

/**
 * Formats a time as the playground's clock does, which counts from the first event once there is one.
 * @param {State} state
 * @param {number} at
 */
export function clockTime({ run, time }, at) {
  const { zero, events } = run.data;
  const origin = events.length && time >= zero ? zero : 0;
  return elapsedText(at - origin);
}
