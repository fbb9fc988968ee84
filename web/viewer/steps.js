// Groups events into the steps that the user moves through. A step is one event with its immediate
// consequences, or the same action taken by several nodes in quick succession.

import { State } from "#web/viewer/state.js";
import { summarise } from "#web/viewer/summaries.js";

/** @import { Kind, RunEvent } from "./format.d.ts" */
/** @import { Run } from "./run.js" */

/**
 * @template {Kind} [K=Kind]
 * @typedef {object} Step
 * @property {K} is
 * @property {number} at The time of the last event.
 * @property {number} begin The index of the first event.
 * @property {number} end The index after the last event.
 * @property {number} until The index of the next event that belongs to a step.
 * @property {[RunEvent<K>, ...RunEvent[]]} events
 * @property {number[]} nodes
 * @property {boolean} hasOutage
 * @property {string[]} [summary] The caption of a step that stands for a series of like steps.
 */

// Events more than this many microseconds apart are never merged.
const MERGE_WINDOW = 1_000_000;

/**
 * Returns the event after `index`, skipping the updates that are derived from other events.
 * @param {Run} run
 * @param {number} index
 */
function nextEvent(run, index) {
  let next = index + 1;
  while (["service", "quorum"].includes(run.events[next]?.is)) next += 1;
  return run.events[next];
}

/**
 * Returns true if an event should be part of a step. `state` is the state before the event, and
 * `next` is the following event.
 * @param {State} state
 * @param {RunEvent} event
 * @param {RunEvent | undefined} next
 */
function isStepEvent(state, event, next) {
  if (event.found) return false;
  switch (event.is) {
    case "reported": {
      // Reports about a responsive peer have no effect, so hide them unless they complete the
      // quorum.
      const { health } = state.peer(event);
      const isLast = state.reportersOf(event.node, event.about).length + 1 === state.needed(event.node);
      // In a large cluster, individual reports are too numerous to show.
      if (state.run.isLarge) return health === "suspect" && isLast;
      return health === "suspect" || health === "silent" || (health === "well" && isLast);
    }
    case "service":
      return !state.run.handoversAt(event.at);
    case "typed":
      // If the command stops a process, show the exit instead of the command.
      return next?.is !== "down" || next.at - event.at > 50_000;
    case "role":
      return event.node === event.about && event.master !== null;
    case "slots":
      return event.node === event.to;
    case "down":
      return state.nodes[event.node].up;
    case "state":
      return state.nodes[event.node].ok !== event.ok;
    case "silent":
    case "answered":
    case "report-over":
    case "voted":
    case "known":
    case "forgotten":
    case "epoch":
    case "key":
      return false;
    default:
      return true;
  }
}

/**
 * Returns true if the step's caption already describes the cluster state change. If not, the change
 * gets its own step.
 * @param {Step} step
 * @param {RunEvent<"state">} event
 */
const coversStateChange = (step, { ok }) => (ok ? ["up", "promoted"] : ["fail"]).includes(step.is);

/**
 * @param {RunEvent} event
 * @param {RunEvent} other
 * @param {"how" | "by" | "about" | "ok"} field
 */
const agree = (event, other, field) => Reflect.get(event, field) === Reflect.get(other, field);

/**
 * Returns true if an event should be merged into the preceding step.
 * @param {Run} run
 * @param {Step} step
 * @param {RunEvent} event
 */
function joins(run, step, event) {
  const [first] = step.events;
  const isNow = step.at === event.at;
  const isSame = step.is === event.is;
  // After a start or promotion, the node saves nodes.conf first, so the resulting events occur
  // slightly later.
  const isSoon = isNow || (["up", "promoted"].includes(step.is) && event.at - step.at < 50_000);
  const consequences = step.is === "up" ? ["slots"] : ["role", "slots"];
  const isConsequence = event.is === "state" ? coversStateChange(step, event) : consequences.includes(event.is);
  if (isSoon && step.events.at(-1)?.node === event.node && isConsequence) return true;
  if (isNow && isSame && ["down", "up"].includes(event.is)) return agree(event, first, "how");
  if (isNow && isSame && event.node === first.node && agree(event, first, "by")) return true;
  if (!isSame || event.at - step.at > MERGE_WINDOW) return false;
  switch (event.is) {
    case "fail":
      if (event.by === null || (first.is === "fail" && first.by === null)) return false;
      return agree(event, first, "by") || (run.isLarge && agree(event, first, "about"));
    case "cleared":
    case "relieved":
      return run.isLarge || agree(event, first, "about");
    case "missing":
    case "lost":
      return isNow;
    case "state":
      return agree(event, first, "ok");
    case "slots":
      return event.node === first.node;
    case "suspect":
      // Limit each step to `MERGE_WINDOW` so that the user can watch PFAIL spread.
      if (run.isLarge) return event.at - first.at <= MERGE_WINDOW;
      return step.events.every((other) => agree(event, other, "about"));
    case "vote":
    case "reported":
    case "unheard":
      return run.isLarge;
    default:
      return false;
  }
}

/**
 * Returns true if a step should last until this change of the service. A node saves nodes.conf
 * before it handles the next command, so clients notice its decisions slightly later.
 * @param {Step} step
 * @param {RunEvent} event
 */
function awaitsService(step, { is, at, found }) {
  if (is !== "service" || found) return false;
  return ["state", "fail", "promoted", "up"].includes(step.is) && at - step.events[step.events.length - 1].at < 50_000;
}

/**
 * Removes and returns an earlier step to merge this event into, or null if there is none. In a
 * large cluster, events that clear a flag are merged even if they are not consecutive.
 * @param {Run} run
 * @param {Step[]} steps
 * @param {RunEvent} event
 */
function takeEarlier(run, steps, event) {
  if (!run.isLarge || !["cleared", "relieved"].includes(event.is)) return null;
  const index = steps.findLastIndex(({ is }) => is === event.is);
  if (index < 0 || event.at - steps[index].at > MERGE_WINDOW) return null;
  return steps.splice(index, 1)[0];
}

/**
 * Replays the run once to group its events.
 * @param {Run} run
 */
export function findSteps(run) {
  const state = new State(run);
  /** @type {Step[]} */
  const steps = [];
  let lastOutageAt = -Infinity;
  for (const [index, event] of run.events.entries()) {
    const last = steps.at(-1);
    if (state.service.has_outage) lastOutageAt = event.at;
    if (last && awaitsService(last, event)) last.at = event.at;

    // A step already shows the changes of the service at its own instant.
    let isRelevant = event.is !== "service" || last?.at !== event.at;
    if (event.is === "writable") isRelevant = !state.service.has_outage && lastOutageAt >= event.since;
    if (isRelevant && isStepEvent(state, event, nextEvent(run, index))) addEvent(run, steps, index);

    state.advance(index + 1);
    const step = steps.at(-1);
    if (step?.at === event.at) {
      step.end = index + 1;
      step.hasOutage = state.service.has_outage && !run.handoversAt(event.at);
    }
  }
  return summarise(run, steps);
}

/**
 * @param {Run} run
 * @param {Step[]} steps
 * @param {number} index
 */
function addEvent(run, steps, index) {
  const event = run.events[index];
  const last = steps.at(-1);
  if (last && joins(run, last, event)) {
    last.events.push(event);
    if (event.node !== undefined) last.nodes.push(event.node);
    last.at = event.at;
    return;
  }

  if (last) last.until = Math.min(last.until, index);
  /** @type {Step["events"]} */
  const events = [event, ...(takeEarlier(run, steps, event)?.events ?? [])];
  const nodes = events.flatMap(({ node }) => node ?? []);
  steps.push({
    is: event.is,
    at: event.at,
    begin: index,
    end: index + 1,
    until: Infinity,
    events,
    nodes,
    hasOutage: false,
  });
}
