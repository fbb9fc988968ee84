// Finds the first difference between two runs.

import { duration } from "#web/viewer/util.js";

/** @import { Narrator } from "./headline.js" */

/** Steps with the same caption are considered equal if they are at most this many microseconds apart. */
const TOLERANCE = 100_000;

/**
 * Returns the first step of one run that the other run lacks at that time, and a sentence about it.
 * @param {Narrator} here
 * @param {Narrator} there
 */
function firstUnmatched(here, there) {
  /** @type {Map<string, number[]>} */
  const times = new Map();
  for (const { what, at } of there.steps) times.set(what, [...(times.get(what) ?? []), at]);

  for (const step of here.steps) {
    const { what } = step;
    const others = times.get(what) ?? [];
    if (others.some((time) => Math.abs(time - step.at) <= TOLERANCE)) continue;

    const { scenario, zero } = here.run.data;
    const later = others.find((time) => time > step.at);
    const how =
      later === undefined
        ? `only in ${scenario}`
        : `${duration(later - step.at)} earlier in ${scenario} than in ${there.run.data.scenario}`;
    return { step, text: `First difference at ${duration(step.at - zero)}: ${how}, ${what}` };
  }
  return null;
}

/** @param {Narrator[]} narrators */
export function firstDifference(narrators) {
  if (narrators.length < 2) return undefined;

  const differences = narrators.flatMap((narrator, run) => {
    const found = firstUnmatched(narrator, narrators[1 - run]);
    return found ? { ...found, run } : [];
  });
  return differences.sort((a, b) => a.step.at - b.step.at).at(0);
}
