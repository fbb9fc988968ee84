// Decides where the picture shows each failure flag, and which quorum it measures.

import { lacksMajority } from "#web/viewer/sides.js";
import { plural } from "#web/viewer/util.js";

/** @import { MeterCard } from "../picture/cards.js" */
/** @import { Context } from "./clients.js" */
/** @import { NodePairs } from "./format.d.ts" */
/** @import { Step } from "./headline.js" */
/** @typedef {{ text: string, tone: "pfail" | "fail", isOpinion: boolean }} FlagTag */

const UNCHECKED = "checked when the next report arrives";

const STYLES = /** @type {const} */ ([
  { health: "fail", tone: "fail", sign: "✕", word: "FAIL" },
  { health: "suspect", tone: "pfail", sign: "?", word: "PFAIL" },
]);

/**
 * Returns the tags of each node. A flag appears at the flagged node. The exception is a node that is cut off: its
 * suspicions of running nodes say more about itself, so they share one tag there. Once the others have flagged it,
 * it only shows their view, and its own is left to its panel.
 * @param {Context} context
 */
export function flagTags({ state, sides, label, isBrief }) {
  const running = state.running();
  /** @type {FlagTag[][]} */
  const tags = state.nodes.map(() => []);
  /** @param {number[]} nodes */
  const list = (nodes) => (nodes.length === 1 ? label(nodes[0]) : `${nodes.length} nodes`);

  for (const { health, tone, sign, word } of STYLES) {
    /** @type {number[][]} */
    const observers = state.nodes.map(() => []);
    for (const node of running) {
      let peers = state.unhealthyPeers(node).filter((about) => state.peer({ node, about }).health === health);
      const alive = peers.filter((about) => state.nodes[about].up);
      if (health === "suspect" && alive.length && (lacksMajority(sides, node) || 2 * alive.length > running.length)) {
        tags[node].push({ tone, isOpinion: true, text: `suspects ${list(alive)}` });
        peers = peers.filter((about) => !state.nodes[about].up);
      }
      for (const about of peers) observers[about].push(node);
    }

    for (const [about, nodes] of observers.entries()) {
      if (!nodes.length) continue;
      const text = isBrief
        ? `${word} ×${nodes.length}`
        : `${word}, ${plural(nodes.length, "says", "say")} ${list(nodes)}`;
      tags[about].push({ tone, isOpinion: false, text: `${sign} ${text}` });
    }
  }
  return tags.map((own) => (own.every((tag) => tag.isOpinion) ? own : own.filter((tag) => !tag.isOpinion)));
}

/**
 * Returns the count that matters now: the votes of an election, or else the failure reports that are closest to a
 * quorum. Real servers record neither the reports nor the arrival of votes.
 * @param {Context} context
 * @param {Step | undefined} step
 * @param {NodePairs} unchecked The quorums that their nodes have not checked yet.
 * @returns {MeterCard | null}
 */
export function currentMeter({ state, sides, label }, step, unchecked) {
  if (state.run.data.real) return null;

  /**
   * @param {number} node
   * @param {number[]} members
   * @param {number} [about]
   * @returns {MeterCard}
   */
  const card = (node, members, about) => ({
    node: label(node),
    title: about === undefined ? `Election of ${label(node)}` : `${label(node)} counts who suspects ${label(about)}`,
    note: unchecked.some((pair) => pair[0] === node && pair[1] === about) ? UNCHECKED : undefined,
    meter: {
      label: about === undefined ? "Votes" : "Reports",
      members: members.map(label),
      masters: state.masters(node),
      quorum: state.needed(node),
    },
  });

  const event = step?.events[0];
  if (event?.is === "fail" && event.basis === "quorum") return card(event.node, event.reporters, event.about);
  if (event?.is === "promoted" && event.voters.length) return card(event.node, event.voters);
  if (event?.is === "suspect" || event?.is === "reported" || event?.is === "unheard") {
    const { node, about } = event;
    if (state.run.members.includes(node)) return card(node, state.reportersOf(node, about), about);
  }

  const running = state.running();
  for (const node of event?.is === "vote" ? [event.to] : running) {
    const election = state.election(node);
    if (election?.phase === "asks") return card(node, [...election.got]);
  }

  running.sort((a, b) => Number(state.countsItself(b)) - Number(state.countsItself(a)));
  const hasMajority = running.filter((node) => !lacksMajority(sides, node));
  let best = null;
  for (const node of hasMajority.length ? hasMajority : running) {
    for (const about of state.unhealthyPeers(node)) {
      if (state.peer({ node, about }).health !== "suspect") continue;
      const reporters = state.reportersOf(node, about);
      if (!best || reporters.length > best.reporters.length) best = { node, about, reporters };
    }
  }
  return best && card(best.node, best.reporters, best.about);
}
