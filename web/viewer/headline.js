// Chooses the text above the stage. An event is the headline only at the instant when it happens,
// or while it is a fault that no node has noticed. At any other time, the headline describes the
// state, and the last event is shown below it with its time.

import { caption, undetectedDetail } from "#web/viewer/captions.js";
import { findMilestones } from "#web/viewer/milestones.js";
import { situation } from "#web/viewer/situation.js";
import { State } from "#web/viewer/state.js";
import { findSteps } from "#web/viewer/steps.js";
import { elapsedText, firstWhere } from "#web/viewer/util.js";

/** @import { Run } from "./run.js" */
/** @import { Step } from "./steps.js" */

/**
 * Returns true if a step is a fault that is still in effect and has not led to any failure flag.
 * @param {Step} step
 * @param {State} state
 */
function isUnnoticed(step, state) {
  if (!["down", "partition", "cut"].includes(step.is) || state.applied > step.until) return false;
  if (step.is !== "down") return state.network.hasCuts && state.running().length > 1;
  /** @param {number} about */
  const isFlagged = (about) =>
    state.running().some((node) => ["suspect", "fail"].includes(state.peer({ node, about }).health));
  return state.running().length > 0 && step.nodes.every((node) => state.run.members.includes(node) && !isFlagged(node));
}

export class Narrator {
  /** @type {string[] | undefined} */
  #headlines;

  /** @param {Run} run */
  constructor(run) {
    this.run = run;
    this.steps = findSteps(run);
    this.milestones = findMilestones(run, this.steps);
  }

  /**
   * Returns the index of the last completed step, or -1 if there is none.
   * @param {State} state
   */
  lastStep(state) {
    return firstWhere(this.steps, (step) => step.end > state.applied) - 1;
  }

  /**
   * Returns the step that the headline describes, or undefined if it describes the state.
   * @param {State} state
   */
  currentStep(state) {
    const step = this.steps[this.lastStep(state)];
    return step && (step.at === state.time || isUnnoticed(step, state)) ? step : undefined;
  }

  /** Returns the headline of every step, each worded for the state at that time. */
  headlines() {
    if (this.#headlines) return this.#headlines;

    const state = new State(this.run);
    this.#headlines = this.steps.map((step) => {
      state.advance(step.end);
      return caption(step, state)[0];
    });
    return this.#headlines;
  }

  /** @param {State} state */
  describe(state) {
    const step = this.currentStep(state);
    if (step) {
      const [what, why] = caption(step, state);
      if (!isUnnoticed(step, state)) return { what, why, earlier: "" };
      return { what: `${what} No node has noticed yet.`, why: undetectedDetail(state), earlier: "" };
    }

    const last = this.lastStep(state);
    const [what, why] = situation(state, last < 0);
    if (last < 0) return { what, why, earlier: "" };
    const time = elapsedText(this.steps[last].at - this.run.data.zero);
    return { what, why, earlier: `Earlier, at ${time}: ${this.headlines()[last]}` };
  }
}
