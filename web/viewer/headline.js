// Looks up the text above the stage, which `src/page/narration` has prepared for every moment. An event is the headline
// only at the instant when it happens, or while it is a fault that no node has noticed. At any other time, the headline
// describes the situation, and the last event is shown below it with its time.

import { elapsedText, firstWhere } from "#web/viewer/util.js";

/** @import { Kind, RunEvent, StepData } from "./format.d.ts" */
/** @import { Run } from "./run.js" */
/** @import { State } from "./state.js" */
/** @typedef {Omit<StepData, "events"> & { is: Kind, begin: number, events: RunEvent[], nodes: number[] }} Step */

/**
 * @param {Run} run
 * @param {StepData} step
 * @returns {Step}
 */
function withEvents(run, step) {
  const events = step.events.map((index) => run.events[index]);
  const nodes = events.flatMap(({ node }) => node ?? []);
  return { ...step, is: events[0].is, begin: step.events[0], events, nodes };
}

export class Narrator {
  /** @param {Run} run */
  constructor(run) {
    const { steps, interim, milestones } = run.data.narration;
    this.run = run;
    this.steps = steps.map((step) => withEvents(run, step));
    /** The steps together with their earlier stages, which have a caption but no stop. */
    this.stages = [...this.steps, ...interim.map((step) => withEvents(run, step))].sort((a, b) => a.end - b.end);
    this.milestones = milestones;
  }

  /**
   * Returns the latest step, as far as it has got.
   * @param {State} state
   * @returns {Step | undefined}
   */
  latestStep(state) {
    return this.stages[firstWhere(this.stages, (step) => step.end > state.applied) - 1];
  }

  /** @param {State} state */
  situation({ time, applied }) {
    const { changes, situations } = this.run.data.narration;
    const next = firstWhere(changes, ([at, count]) => at > time || count > applied);
    const [, , index] = changes[Math.max(0, next - 1)];
    return situations[index];
  }

  /**
   * Returns the step that the headline describes, or undefined if it describes the situation.
   * @param {State} state
   */
  currentStep(state) {
    const step = this.latestStep(state);
    return step && (step.at === state.time || this.situation(state).is_unnoticed) ? step : undefined;
  }

  /** @param {State} state */
  describe(state) {
    const step = this.latestStep(state);
    const { what, why: template, since = 0, is_unnoticed: isUnnoticed } = this.situation(state);
    const why = template.replace("{waited}", `${((state.time - since) / 1e6).toFixed(1)} s`);
    if (!step || isUnnoticed) return { what, why, earlier: "" };
    if (step.at === state.time) return { what: step.what, why: step.why, earlier: "" };
    return { what, why, earlier: `Earlier, at ${elapsedText(step.at - this.run.data.zero)}: ${step.what}` };
  }
}
