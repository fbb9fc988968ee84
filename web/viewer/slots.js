// A node's view of slot ownership.

/** @import { SlotRange } from "./format.d.ts" */

const SLOTS = 16384;
const NO_OWNER = -1;

export class SlotMap {
  // Shared maps are copy-on-write, so nodes with the same view can use a single map.
  constructor(owners = new Int32Array(SLOTS).fill(NO_OWNER), isShared = false) {
    this.owners = owners;
    this.isShared = isShared;
    /** @type {Map<number, SlotRange[]> | null} */
    this.found = null;
  }

  /**
   * Assigns the `[first, last]` ranges to `owner` (null for unassigned), copying the map first if
   * it is shared.
   * @param {SlotRange[]} runs
   * @param {number | null} owner
   * @returns {SlotMap}
   */
  with(runs, owner) {
    if (this.isShared) return new SlotMap(this.owners.slice()).with(runs, owner);
    for (const [first, last] of runs) this.owners.fill(owner ?? NO_OWNER, first, last + 1);
    this.found = null;
    return this;
  }

  // The slot ranges of each owner, computed on first use.
  get all() {
    if (this.found) return this.found;
    this.found = new Map();
    let first = 0;
    for (let slot = 1; slot <= SLOTS; slot++) {
      const owner = this.owners[first];
      if (slot < SLOTS && this.owners[slot] === owner) continue;
      if (owner !== NO_OWNER) {
        if (!this.found.has(owner)) this.found.set(owner, []);
        this.found.get(owner)?.push([first, slot - 1]);
      }
      first = slot;
    }
    return this.found;
  }

  /** @param {number} owner */
  of(owner) {
    return this.all.get(owner) ?? [];
  }
}

/**
 * Sorts ranges and joins those that touch.
 * @param {SlotRange[]} runs
 */
export const mergeRanges = (runs) => new SlotMap().with(runs, 0).of(0);

/**
 * @param {SlotRange[]} runs
 * @param {SlotRange[]} others
 */
export const overlap = (runs, others) =>
  runs.some(([first, last]) => others.some(([from, to]) => first <= to && from <= last));

/**
 * Returns true if the merged ranges `runs` contain all of `others`.
 * @param {SlotRange[]} runs
 * @param {SlotRange[]} others
 */
export const covers = (runs, others) =>
  others.every(([from, to]) => runs.some(([first, last]) => first <= from && to <= last));
