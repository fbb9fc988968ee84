// Formatting and list helpers that do not depend on a particular run.

/** @import { SlotRange } from "./format.d.ts" */

/**
 * @param {number} count
 * @param {string} single
 * @param {string} several
 */
export const plural = (count, single, several) => (count === 1 ? single : several);

/**
 * Returns the first index for which the predicate holds, or the length if there is none. Uses
 * binary search, so the predicate must be monotonic.
 * @template T
 * @param {T[]} items
 * @param {(item: T) => boolean} predicate
 */
export function firstWhere(items, predicate) {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (predicate(items[middle])) high = middle;
    else low = middle + 1;
  }
  return low;
}

/**
 * Returns a label that says why a node is down.
 * @param {string} how
 */
export const downLabel = (how) => ({ "without power": "powered off", "ended by an error": "fatal error" })[how] ?? how;

/**
 * @template T
 * @param {T[]} items
 */
export const unique = (items) => [...new Set(items)];

/** @param {number} us */
export function duration(us) {
  if (us < 1000) return `${Math.round(us)} µs`;
  if (us < 10_000) return `${(us / 1000).toFixed(1)} ms`;
  if (us < 1_000_000) return `${Math.round(us / 1000)} ms`;
  if (us < 10_000_000) return `${(us / 1e6).toFixed(2)} s`;
  if (us < 120_000_000) return `${Math.round(us / 1e6)} s`;
  return `${Math.round(us / 6e7)} min`;
}

/**
 * Formats the time since the first event as it appears on the clock. It truncates, as `sim timeline` does.
 * @param {number} us
 */
export const elapsedText = (us) => `${(Math.trunc(us / 1000) / 1000).toFixed(3)} s`;

/** @param {SlotRange[]} runs */
export const slotCount = (runs) => runs.reduce((sum, [first, last]) => sum + last - first + 1, 0);

/** @param {SlotRange[]} runs */
export function slotsText(runs) {
  const count = slotCount(runs);
  if (runs.length > 2) return `${count} slots`;
  const ranges = runs.map(([first, last]) => (first === last ? `${first}` : `${first}–${last}`));
  return `${plural(count, "slot", "slots")} ${ranges.join(", ")}`;
}
