// Decodes the changes to single slots and the progress of reshards, which `src/page` stores apart from the events.

import { firstWhere } from "#web/viewer/util.js";

/** @import { RunData, SlotSeries } from "./format.d.ts" */
/** @typedef {Pick<SlotSeries, "node" | "is" | "peer"> & { at: number, slot: number }} SlotChange */

/** @param {number[]} gaps */
function timesOf(gaps) {
  let at = 0;
  return gaps.map((gap) => (at += gap));
}

/**
 * Returns all changes in chronological order.
 * @param {SlotSeries[]} series
 * @returns {SlotChange[]}
 */
export function decodeSlotChanges(series) {
  const changes = series.flatMap(({ node, is, peer, first, times }) =>
    timesOf(times).map((at, index) => ({ at, node, is, peer, slot: first + index })),
  );
  return changes.sort((a, b) => a.at - b.at);
}

/** A command of redis-cli that moves slots. */
export class Reshard {
  /** @param {RunData["reshards"][number]} data */
  constructor({ at, until, requested, legs }) {
    this.at = at;
    this.until = until ?? Infinity;
    this.requested = requested;
    this.moves = legs.flatMap(({ from, to, times }) => timesOf(times).map((at) => ({ at, from, to })));
  }

  /**
   * Returns the number of slots that have been moved up to a time.
   * @param {number} at
   */
  movedAt(at) {
    return firstWhere(this.moves, (move) => move.at > at);
  }
}
