// Finds the periods in which slots move one at a time. A slot can be unserved for a moment while it changes owner, and
// the viewer describes these gaps together instead of as separate outages.

import { duration, firstWhere } from "#web/viewer/util.js";

/** @import { RunEvent } from "./format.d.ts" */
/** @typedef {{ from: number, to: number, longestGap: number }} Handovers */

/** A longer gap is an outage of its own. All times are in microseconds. */
const GAP_MAX = 50_000;
/** `src/page/slot_moves.rs` merges the moves of this period into one event at its end. */
const MOVE_DELAY = 250_000;
const PAUSE_MAX = 1_000_000;

/** @param {RunEvent[]} events */
export function findHandovers(events) {
  const services = events.filter((event) => event.is === "service").filter(({ found }) => !found);
  const moves = events.filter((event) => event.is === "slots" && event.from !== null && event.to === event.node);

  /** @type {Handovers[]} */
  const periods = [];
  /** @type {Handovers | null} */
  let open = null;
  for (const [index, { at, has_outage: hasOutage, shards }] of services.entries()) {
    if (!hasOutage) continue;

    const next = services.at(index + 1);
    const isBrief = next && !next.has_outage && next.at - at <= GAP_MAX && !services[index - 1]?.has_outage;
    // A failover interrupts the service of a shard, whereas a slot between two owners belongs to none.
    const isUnowned = Object.values(shards).every((shard) => !shard || shard.is === "served");
    const move = moves.at(firstWhere(moves, (event) => event.at >= at));
    if (!isBrief || !isUnowned || !move || move.at > next.at + MOVE_DELAY) {
      open = null;
      continue;
    }

    if (!open || at - open.to > PAUSE_MAX) {
      open = { from: at, to: at, longestGap: 0 };
      periods.push(open);
    }
    open.to = next.at;
    open.longestGap = Math.max(open.longestGap, next.at - at);
  }
  return periods;
}

/** @param {Handovers} period */
export const gapSentence = ({ longestGap }) =>
  `For clients, a slot is unserved for up to ${duration(longestGap)} while it changes owner.`;
