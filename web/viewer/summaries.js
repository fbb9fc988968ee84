// Shortens a series of like steps, even if other steps lie between them. The first step stays as an example with its
// explanation, and the last one becomes a summary of the whole series.

import { named, ofKind } from "#web/viewer/run.js";
import { duration, firstWhere } from "#web/viewer/util.js";

/** @import { RunEvent } from "./format.d.ts" */
/** @import { Run } from "./run.js" */
/** @import { Step } from "./steps.js" */

const SERIES_MIN = 4;
/** A pause of more than this many microseconds ends a series. */
const PAUSE_MAX = 2_000_000;
/** An action of the script ends every series, so that its effects are not mixed with earlier ones. */
const ACTIONS = ["typed", "fault", "down", "up", "partition", "cut", "mend", "heal"];
/** A small cluster keeps every step that leads from the quorum to a new master. */
const SMALL_CLUSTER_TOPICS = ["suspect", "reported", "relieved", "cleared", "serving"];

/**
 * The predicate of each topic's headline, and its explanation. PEERS stands for the subjects of the events.
 * @type {Record<string, [string, string]>}
 */
const WORDING = {
  "suspect": ["flagged PEERS as PFAIL", "PFAIL is one node's own suspicion. FAIL requires a quorum of masters."],
  "reported": ["received failure reports for PEERS", "Each node counts only the reports that have reached it."],
  "unheard": ["missed failure reports for PEERS", "Each node counts only the reports that have reached it."],
  "fail": ["marked PEERS as FAIL", "A node that counts a quorum broadcasts FAIL, and the receivers adopt the flag."],
  "relieved": ["cleared PFAIL for PEERS", "Each node clears its own flag when the peer replies to it."],
  "cleared": ["cleared FAIL for PEERS", "A master with slots stays marked for at least twice the node timeout."],
  "serving": ["started to serve clients", "Each node derives the cluster state from its own view."],
  "refusing": ["started to refuse clients", "Each node derives the cluster state from its own view."],
  "candidate": ["scheduled an election", "Each replica chooses its own delay."],
  "too-old": ["could not fail over", "A replica needs recent data to start an election."],
  "election": ["requested votes", "Each master has one vote per epoch, so simultaneous elections compete."],
  "vote": ["granted votes", "A candidate needs the votes of a majority of the masters."],
  "denied": ["refused votes", "Each master checks a request against its own view and its earlier votes."],
  "expired": ["lost an election", "Another attempt needs a new epoch."],
  "promoted": ["took over as master", "Other nodes update their views when a new master's claim reaches them."],
  "role": ["started to replicate a new master", ""],
};

/** @param {RunEvent} event */
function topicOf(event) {
  if (event.is === "state") return event.ok ? "serving" : "refusing";
  if (event.is === "role" && (event.node !== event.about || event.master === null)) return "";
  return event.is;
}

/**
 * @param {Run} run
 * @param {Step[]} steps
 */
function findSeries(run, steps) {
  const all = [];
  /** @type {Map<string, Step[]>} */
  const open = new Map();
  for (const [index, step] of steps.entries()) {
    if (ACTIONS.includes(step.is)) open.clear();

    const topic = topicOf(step.events[0]);
    if (!(topic in WORDING) && topic !== "service") continue;
    const completesQuorum = steps[index + 1]?.is === "fail" && steps[index + 1].events[0].at === step.at;
    if (!run.isLarge && (completesQuorum || !SMALL_CLUSTER_TOPICS.includes(topic))) continue;

    let series = open.get(topic);
    if (!series || step.events[0].at - series[series.length - 1].at > PAUSE_MAX) {
      series = [];
      open.set(topic, series);
      all.push(series);
    }
    series.push(step);
  }
  return all.filter(({ length }) => length >= SERIES_MIN);
}

/**
 * @param {Run} run
 * @param {Step} first
 * @param {Step} last
 */
function summaryOf(run, first, last) {
  const topic = topicOf(first.events[0]);
  const since = first.events.reduce((earliest, { at }) => Math.min(earliest, at), Infinity);
  const begin = firstWhere(run.events, ({ at }) => at >= since);
  const events = ofKind(run.events.slice(begin, last.end), first.is).filter(
    (event) => !event.found && topicOf(event) === topic,
  );

  const [predicate, explanation] = WORDING[topic];
  const period = last.at > since ? `Within ${duration(last.at - since)}` : "Simultaneously";
  const action = predicate.replace("PEERS", () => run.listPeers(events));
  const caveat = run.members.length < run.cluster.length ? " The count may omit nodes that are not shown." : "";
  return [`${period}, ${run.list(named(events, "node"))} ${action}.`, explanation + caveat];
}

/**
 * Returns the slot changes that only complete a promotion. They are steps of their own if another node acts in between.
 * @param {Step[]} steps
 */
function slotsOfPromotions(steps) {
  const promotions = steps.flatMap(({ events }) => ofKind(events, "promoted"));
  return steps.filter(({ at, events: [event] }) => {
    if (event.is !== "slots") return false;
    const promotion = promotions.findLast((other) => other.node === event.to && other.at <= at);
    return promotion?.over === event.from && at - promotion.at <= PAUSE_MAX;
  });
}

/**
 * Returns the steps without the middle of each long series.
 * @param {Run} run
 * @param {Step[]} steps
 */
export function summarise(run, steps) {
  const omitted = new Set(run.isLarge ? slotsOfPromotions(steps) : []);
  for (const series of findSeries(run, steps)) {
    for (const step of series.slice(1, -1)) omitted.add(step);

    // The caption of the service already describes all slots.
    const last = series[series.length - 1];
    if (last.is !== "service") last.summary = summaryOf(run, series[0], last);
  }
  // The start and the end of an outage always have a step.
  return steps.filter((step, index) => !omitted.has(step) || step.hasOutage !== steps[index - 1].hasOutage);
}
