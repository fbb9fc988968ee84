// Describes the state of the cluster for the moments between events. Every sentence is derived from
// the state alone, so it cannot outlive the facts.

import { longestSilence, undetectedDetail } from "#web/viewer/captions.js";
import { gapSentence } from "#web/viewer/handovers.js";
import { named } from "#web/viewer/run.js";
import { slotsText } from "#web/viewer/util.js";

/** @import { Pair } from "./format.d.ts" */
/** @import { Run } from "./run.js" */
/** @import { Health, State } from "./state.js" */

/**
 * Returns a sentence about the nodes that are down or the links that are cut, or an empty string.
 * @param {State} state
 */
function faultSentence(state) {
  const { run } = state;
  const down = run.members.filter((node) => !state.nodes[node].up);
  const word = down.every((node) => state.nodes[node].how === "paused") ? "paused" : "down";
  if (down.length) return `${run.withVerb(down, "is", "are")} ${word}.`;
  if (!state.network.hasCuts) return "";
  return state.network.sides().length > 1 ? "The network is partitioned." : "Part of the network is cut.";
}

/**
 * Returns sentences about the running nodes that have this flag set.
 * @param {State} state
 * @param {Health} health
 * @param {string} flag
 */
function flagSentences(state, health, flag) {
  const { run } = state;
  const flags = state.running().flatMap((node) =>
    state
      .unhealthyPeers(node)
      .map((about) => ({ node, about }))
      .filter((pair) => state.peer(pair).health === health),
  );
  const peers = named(flags, "about").sort((a, b) => a - b);
  /**
   * "A and B are flagged by C and D" implies that each of them flags both.
   * @param {Pair[]} some
   */
  const isUniform = (some) => some.length === named(some, "node").length * named(some, "about").length;
  const groups =
    isUniform(flags) || peers.length > 2 ? [flags] : peers.map((peer) => flags.filter(({ about }) => about === peer));
  return groups
    .filter(({ length }) => length)
    .map((some) => {
      const by = isUniform(some) ? run.list(named(some, "node")) : "some nodes";
      return `${run.withVerb(named(some, "about"), "is", "are")} flagged as ${flag} by ${by}.`;
    });
}

/** @param {State} state */
function electionSentence(state) {
  const { run } = state;
  const candidates = state.running().filter((node) => ["waits", "asks"].includes(state.election(node)?.phase ?? ""));
  const asking = candidates.filter((node) => state.election(node)?.phase === "asks");
  if (asking.length) return `${run.withVerb(asking, "is", "are")} waiting for votes.`;
  return candidates.length ? `${run.withVerb(candidates, "is", "are")} waiting to start an election.` : "";
}

/** @param {State} state */
function refusalSentence(state) {
  const { run } = state;
  const nodes = state.running().filter((node) => !state.nodes[node].ok);
  if (!nodes.length) return "";
  // The view of one node can have a gap even though the slots are served, which needs explaining.
  const gaps = nodes.length === 1 && !state.nodes[nodes[0]].isStarting ? state.nodes[nodes[0]].slots.unassigned() : [];
  const view = gaps.length ? ` In the view of ${run.list(nodes)}, no master owns ${slotsText(gaps)}.` : "";
  return `${run.withVerb(nodes, "is", "are")} refusing clients.${view}`;
}

/**
 * The explanation of the picture that is shown until something happens.
 * @param {Run} run
 */
function introduction({ data }) {
  const roles = "Each master serves some of the slots. A replica copies its master and can replace it.";
  if (data.real)
    return `${roles} This run used ${data.servers}, so pings, failure reports and causes are not available.`;
  return `${roles} Select a node to see its view.`;
}

/**
 * Returns `[headline, explanation]` for the current state.
 * @param {State} state
 * @param {boolean} isAtStart
 */
export function situation(state, isAtStart) {
  const handovers = state.run.handoversAt(state.time);
  if (handovers) return [`${faultSentence(state)} Slots are moving between masters.`.trim(), gapSentence(handovers)];

  const { headline, causes, has_outage: hasOutage } = state.service;
  const details = [
    ...causes.slice(0, 1),
    electionSentence(state),
    ...flagSentences(state, "fail", "FAIL"),
    ...flagSentences(state, "suspect", "PFAIL"),
    refusalSentence(state),
  ].filter(Boolean);
  const fault = faultSentence(state);
  if (fault || details.length || hasOutage) {
    const why = details.slice(0, 2).join(" ") || "No running node has a PFAIL or FAIL flag.";
    return [`${fault} ${headline}`.trim() || "The run starts.", why];
  }
  // A node can stop responding without being down, for example during a slow command.
  if (longestSilence(state)) return [headline, undetectedDetail(state)];
  return ["All nodes are healthy.", isAtStart ? introduction(state.run) : headline];
}
