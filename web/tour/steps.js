// The steps of the guided tour. web/tests/tour-claims.mjs checks their text against `sim run`.

import { FAILOVER } from "#web/tour/chapters/failover.js";
import { PARTITION } from "#web/tour/chapters/partition.js";
import { QUORUM } from "#web/tour/chapters/quorum.js";
import { RESHARDING } from "#web/tour/chapters/resharding.js";
import { SLOW_OR_DEAD } from "#web/tour/chapters/slow-or-dead.js";
import { TIMEOUT } from "#web/tour/chapters/timeout.js";

/** @import { Step } from "./types.d.ts" */

/** Links refer to a step by its number, so new steps belong at the end. */
export const CHAPTERS = [TIMEOUT, QUORUM, FAILOVER, SLOW_OR_DEAD, PARTITION, RESHARDING];

/** @type {Step[]} */
export const STEPS = CHAPTERS.flatMap((chapter) =>
  chapter.steps.map((step) => {
    if ("terms" in step) return { ...step, chapter, runs: [], show: {} };
    return { ...step, chapter, runs: step.runs ?? chapter.runs, show: { ...chapter.show, ...step.show } };
  }),
);
