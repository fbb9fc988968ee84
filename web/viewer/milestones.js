// Finds the milestones, which are the steps that the timeline names.

import { ofKind } from "#web/viewer/run.js";

/** @import { Run } from "./run.js" */
/** @import { Step } from "./steps.js" */
/** @typedef {{ step: number, at: number, text: string }} Milestone */

/**
 * The milestone labels for process start and stop events.
 * @type {Record<string, string>}
 */
const PROCESS_LABELS = {
  "killed": "kill",
  "crashed": "crash",
  "paused": "pause",
  "without power": "power failure",
  "shut down": "shutdown",
  "ended by an error": "exit",
  "started": "start",
  "resumed": "resume",
};

/**
 * @param {Run} run
 * @param {Step[]} steps
 */
export function findMilestones(run, steps) {
  /** @type {Milestone[]} */
  const milestones = [];
  const seenLabels = new Set();
  /**
   * A milestone is placed at the first event of its step.
   * @param {Step} step
   * @param {number} index
   * @param {string} text
   */
  const milestone = ({ events }, index, text) => milestones.push({ step: index, at: events[0].at, text });
  /** @param {string} key */
  const once = (key) => !seenLabels.has(key) && seenLabels.add(key);
  steps.forEach((step, index) => {
    if (step.summary) return;
    const [event] = step.events;
    switch (event.is) {
      case "down":
        seenLabels.clear();
        return milestone(step, index, PROCESS_LABELS[event.how]);
      case "partition":
      case "cut":
        seenLabels.clear();
        return milestone(step, index, "cut");
      case "mend":
      case "heal":
        seenLabels.clear();
        return milestone(step, index, "heal");
      case "up":
        return milestone(step, index, PROCESS_LABELS[event.how]);
      case "suspect":
        return once("suspect") && milestone(step, index, "first PFAIL");
      case "fail":
        return (
          (run.data.real ? event.by === null : event.reporters.length > 0) &&
          once("fail") &&
          milestone(step, index, "marked FAIL")
        );
      case "election":
        return milestone(step, index, "election");
      case "promoted":
        return milestone(step, index, "new master");
      case "typed":
        seenLabels.clear();
        return milestone(step, index, /--cluster ([a-z-]+)/.exec(event.text)?.[1] ?? "command");
      case "slots":
        return once("slots") && milestone(step, index, "slots move");
      case "moves-at-once":
        return event.begins && milestone(step, index, "keys move");
      case "migrated":
        return milestone(step, index, "new replica");
      case "missing":
        return milestone(step, index, "writes missing");
      case "lost":
        return milestone(step, index, "writes lost");
    }
  });
  // Clients may still be unable to write for a while after the masters have recovered.
  const waits = [
    ...ofKind(
      steps.map(({ events }) => events[0]),
      "writable",
    ).map(({ at, since }) => ({ from: since, to: at })),
    ...run.outages.filter(({ isOver }) => !isOver).map(({ from }) => ({ from, to: Infinity })),
  ];
  /** @param {Step} step */
  const isUnavailable = ({ at, hasOutage }) => hasOutage || waits.some(({ from, to }) => from <= at && at < to);
  steps.forEach((step, index) => {
    const hasBegun = milestones.some((milestone) => milestone.step < index);
    if (hasBegun && index && isUnavailable(steps[index - 1]) && !isUnavailable(step))
      milestone(step, index, "all served");
  });
  return milestones.sort((a, b) => a.step - b.step);
}
