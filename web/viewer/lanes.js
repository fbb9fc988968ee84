// Computes the lanes of the timeline: the service, each workload, and each node's most severe failure flag.

import { arrowsOf } from "#web/viewer/messages.js";
import { ofKind } from "#web/viewer/run.js";
import { State } from "#web/viewer/state.js";
import { downLabel } from "#web/viewer/util.js";

/** @import { Narrator } from "./headline.js" */
/** @import { Run } from "./run.js" */
/** @typedef {{ at: number, is: string, text: string }} Change */
/** @typedef {{ name: string, changes: Change[], lost?: (Change & { to: number, event: number })[] }} Lane */

const SIGNS = { fail: "✕", suspect: "?", silent: "…" };

/**
 * @param {Change[]} changes
 * @param {Change} change
 */
function note(changes, change) {
  const last = changes.at(-1);
  if (last?.is !== change.is || last.text !== change.text) changes.push(change);
}

/**
 * @param {Run} run
 * @returns {Lane}
 */
export function serviceLane(run) {
  /** @type {Change[]} */
  const changes = [];
  for (const service of [{ ...run.data.service, at: -1 }, ...ofKind(run.events, "service")]) {
    if (!service.headline) continue;
    const { at, has_outage: hasOutage } = service;
    if (at < (run.handoversAt(at)?.to ?? at)) note(changes, { at, is: "silent", text: "brief gaps" });
    else note(changes, hasOutage ? { at, is: "down", text: "outage" } : { at, is: "served", text: "all served" });
  }
  return { name: "slots", changes: withPhases(changes, run) };
}

/**
 * Divides each outage into its phases.
 * @param {Change[]} changes
 * @param {Run} run
 * @returns {Change[]}
 */
function withPhases(changes, run) {
  return changes.flatMap((change, index) => {
    if (change.is !== "down") return change;
    const end = changes[index + 1]?.at ?? Infinity;
    const phases = run.data.outcome.phases.filter((phase) => phase.to_us > change.at && phase.from_us < end);
    const parts = [];
    for (const [position, phase] of phases.entries()) {
      parts.push({ ...change, at: Math.max(phase.from_us, change.at), text: phase.name });
      // Phases follow the majority side, so clients that stay behind can have a longer outage.
      const next = phases[position + 1]?.from_us ?? Math.min(end, run.data.ended);
      if (phase.to_us < next) parts.push({ ...change, at: phase.to_us });
    }
    return parts[0]?.at === change.at ? parts : [change, ...parts];
  });
}

/**
 * @param {Run} run
 * @returns {Lane[]}
 */
export function workloadLanes(run) {
  return run.data.workloads.map(({ name, outages, lost }) => {
    const changes = [{ at: -1, is: "served", text: "" }];
    for (const [from, to, isOver] of outages) {
      changes.push({ at: from, is: "down", text: "outage" });
      if (isOver) changes.push({ at: to, is: "served", text: "" });
    }

    // A batch of writes is only shown as lost from the event that loses it.
    const batches = lost.map(([at, to, writes]) => {
      const losses = ofKind(run.events, "lost").filter((event) => event.at >= to && event.workloads[name]);
      const loss = losses.find(({ workloads }) => workloads[name] === writes) ?? losses[0];
      return {
        at,
        to,
        is: "lost",
        text: `${writes.toLocaleString("en")} lost`,
        event: loss ? run.events.indexOf(loss) : Infinity,
      };
    });
    return { name, changes, lost: batches };
  });
}

/**
 * @param {State} state
 * @param {number} node
 */
function statusOf(state, node) {
  if (!state.nodes[node].up) return { is: "gone", text: downLabel(state.nodes[node].how) };

  const unhealthy = state.unhealthyPeers(node);
  for (const [is, sign] of Object.entries(SIGNS)) {
    const peers = unhealthy.filter((about) => state.peer({ node, about }).health === is);
    if (peers.length) return { is, text: `${sign} ${peers.length > 4 ? "many nodes" : state.run.list(peers)}` };
  }
  return { is: "well", text: "" };
}

/**
 * Returns a lane for each displayed node and, in a small cluster, the messages between them.
 * @param {Narrator} narrator
 */
export function nodeLanes({ run, steps }) {
  const state = new State(run);
  const lanes = run.members.map((node) => ({ name: run.name(node), changes: [{ at: -1, ...statusOf(state, node) }] }));
  const kinds = run.isLarge ? [] : ["reported", "unheard", "fail", ...(run.data.real ? [] : ["vote"])];
  const messages = new Set(steps.flatMap(({ events }) => events).filter(({ is }) => kinds.includes(is)));

  const arrows = [];
  for (const event of run.events) {
    state.apply(event);
    const { at, sent = at, node = -1 } = event;
    const lane = lanes[run.members.indexOf(node)];
    // Reports are most of the events of a large run, and change no flag.
    if (lane && event.is !== "reported") note(lane.changes, { at, ...statusOf(state, node) });
    if (messages.has(event)) arrows.push(...arrowsOf(state, event).map((arrow) => ({ ...arrow, at, sent })));
  }
  return { lanes, arrows };
}
