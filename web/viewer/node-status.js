// Describes a node's membership and activity, for the picture, the node's sheet and the playground.

import { slotCount } from "#web/viewer/util.js";

/** @import { Node } from "../picture/types.d.ts" */
/** @import { Context } from "./clients.js" */
/** @import { NodeState } from "./host.d.ts" */
/** @import { State } from "./state.js" */

/** `label` completes "7000 is …", and `word` fits a disc. A node that `isServing` replies to commands meanwhile. */
const ACTIVITIES = {
  "saving": { word: "saving", label: "saving its data", isServing: false },
  "loading": { word: "loading", label: "loading its data", isServing: false },
  "loading-resync": { word: "loading", label: "loading a full resync", isServing: false },
  "blocked": { word: "blocked", label: "blocked", isServing: false },
  "shutting-down": { word: "stopping", label: "shutting down", isServing: true },
  "syncing": { word: "syncing", label: "receiving a full resync", isServing: true },
};
/** A tag counts the nodes of a longer list. */
const NAMED_MAX = 2;

/**
 * Returns the activity of a node that is neither down nor paused, or null.
 * @param {State} state
 * @param {number} node
 */
export function activityOf(state, node) {
  const { up, activity } = state.nodes[node];
  return up && activity ? ACTIVITIES[activity] : null;
}

/**
 * Returns the values that the picture draws for a node.
 * @param {State} state
 * @param {number} node
 * @returns {NodeState}
 */
export function nodeState(state, node) {
  const { run, network } = state;
  const { up, how, identity, membership } = state.nodes[node];
  const { master } = state.own(node);
  const slowed = [...network.impairments.values()].filter(({ from, delay }) => from === node && delay);
  return {
    name: run.name(node),
    id: identity === null ? "" : run.idOf(node, identity),
    up,
    how,
    membership: membership.status,
    master: master === null ? null : run.name(master),
    slots: slotCount(state.ownSlots(node)),
    activity: activityOf(state, node)?.label ?? null,
    slowedTo: slowed.map(({ to }) => run.name(to)),
  };
}

/**
 * Returns the tags of a node that is not simply a member. The first one is its status.
 * @param {Context} context
 * @param {number} node
 * @returns {NonNullable<Node["badges"]>}
 */
export function membershipTags({ state, label, isBrief }, node) {
  const { how, membership } = state.nodes[node];
  const { status, known_to: knownTo = [], unknown_to: unknownTo = [], lacks = [] } = membership;
  const witnesses = knownTo.length + unknownTo.length;
  if (how === "not started") return [{ tone: "outside", text: "not started" }];

  /** @type {NonNullable<Node["badges"]>} */
  const tags = [];
  if (status === "outside") {
    tags.push({ tone: "outside", text: "not a member" });
  } else if (status !== "member") {
    tags.push({ tone: status, text: status });
    const isNamed = knownTo.length > 0 && knownTo.length <= (isBrief ? 1 : NAMED_MAX);
    const who = isNamed ? knownTo.map(label).join(", ") : `${knownTo.length} of ${witnesses}`;
    if (unknownTo.length) tags.push({ tone: status, text: `known to ${who}` });
    else if (lacks.length) tags.push({ tone: status, text: `knows ${witnesses - lacks.length} of ${witnesses}` });
  }
  if (membership.old_id_known_to) tags.push({ tone: "outside", text: "old ID still listed" });
  return tags;
}

/**
 * Returns clauses on the membership of a node that is not simply a member, with all names.
 * @param {State} state
 * @param {number} node
 */
export function membershipClauses({ run, nodes }, node) {
  const { how, membership } = nodes[node];
  const { status, known_to: knownTo, unknown_to: unknownTo, lacks, old_id_known_to: oldIdKnownTo } = membership;
  if (how === "not started") return [];

  const clauses = status === "member" ? [] : [status === "outside" ? "not a member" : status];
  if (knownTo) clauses.push(`known to ${run.list(knownTo, Infinity)}`);
  if (unknownTo) clauses.push(`unknown to ${run.list(unknownTo, Infinity)}`);
  if (lacks) clauses.push(`does not know ${run.list(lacks, Infinity)}`);
  if (oldIdKnownTo) clauses.push(`its old ID is still listed by ${run.list(oldIdKnownTo, Infinity)}`);
  return clauses;
}
