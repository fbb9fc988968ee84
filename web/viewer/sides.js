// Determines the sides of a partition, and the shards on each side.

import { isMajority } from "#web/picture/words.js";
import { covers, overlap } from "#web/viewer/slots.js";

/** @import { Run } from "./run.js" */
/** @import { State } from "./state.js" */
/** @typedef {{ nodes: number[], masters: number, total: number, replaced: number }} NetworkSide */

const ZONES_MAX = 3;

/**
 * @param {State} state
 * @param {number} successor
 * @param {number} master
 */
function replaces(state, successor, master) {
  const isNewer = state.own(successor).epoch > state.own(master).epoch;
  return isNewer && covers(state.ownSlots(successor), state.ownSlots(master));
}

/**
 * Returns the sides, or a single side if there is no partition. A quorum only exists in a node's view, so each side
 * counts its running masters in the view of its master with the highest epoch.
 * @param {State} state
 * @returns {NetworkSide[]}
 */
export function sidesOf(state) {
  const sides = [];
  for (const all of state.network.sides()) {
    const nodes = all.filter((node) => !state.run.data.nodes[node].left_out);
    if (!nodes.length) continue;

    const running = nodes.filter((node) => state.nodes[node].up && state.nodes[node].slots.all.size);
    const owners = running.filter((node) => state.ownSlots(node).length);
    owners.sort((a, b) => state.own(b).epoch - state.own(a).epoch);
    const view = state.nodes[owners[0] ?? running[0] ?? nodes[0]].slots.all;
    const masters = all.filter((node) => state.nodes[node].up && view.has(node)).length;
    const others = state.run.members.filter((node) => !nodes.includes(node));
    const replaced = owners.filter((node) => view.has(node) && others.some((other) => replaces(state, other, node)));
    sides.push({ nodes, masters, total: view.size, replaced: replaced.length });
  }
  return sides;
}

/**
 * Returns true if there is a partition and the node's side has no majority.
 * @param {NetworkSide[]} sides
 * @param {number} node
 */
export function lacksMajority(sides, node) {
  return sides.length > 1 && sides.some((side) => side.nodes.includes(node) && !isMajority({ ...side, members: [] }));
}

/**
 * Returns the other masters that claim some of a master's slots.
 * @param {State} state
 * @param {number} node
 */
export function rivalsOf(state, node) {
  const slots = state.ownSlots(node);
  return state.run.members.filter((other) => other !== node && overlap(slots, state.ownSlots(other)));
}

/**
 * Groups nodes by shard. The initial master stays at the top, so that a failover moves no node. Nodes outside the
 * cluster fill the gaps in the row of replicas, because a phone has no room for more columns.
 * @param {State} state
 * @param {number[]} nodes
 */
export function shardsOf(state, nodes) {
  /** @type {Map<number, { top: number[], bottom: number[] }>} */
  const shards = new Map();
  const outside = nodes.filter((node) => state.nodes[node].membership.status === "outside" && state.isMaster(node));
  for (const node of nodes.filter((node) => !outside.includes(node))) {
    const head = state.nodes[state.own(node).master ?? node].column;
    const shard = shards.get(head) ?? { top: [], bottom: [] };
    shard[node === head ? "top" : "bottom"].push(node);
    shards.set(head, shard);
  }
  const columns = [...shards].sort(([a], [b]) => a - b).map(([, shard]) => shard);

  const hasTwoRows = columns.some(({ bottom }) => bottom.length);
  for (const node of outside) {
    const vacant = hasTwoRows && columns.find(({ bottom }) => !bottom.length);
    if (vacant) vacant.bottom.push(node);
    else columns.push({ top: [node], bottom: [] });
  }
  return columns;
}

/**
 * Returns the zones to draw as regions. A large cluster has none, because its replication links would cover them.
 * @param {Run} run
 */
export function zonesOf({ members, isLarge, data }) {
  const names = [...new Set(members.map((node) => data.nodes[node].zone ?? ""))];
  if (isLarge || names.includes("") || names.length < 2 || names.length > ZONES_MAX) return [];
  return names.map((name) => ({ name, nodes: members.filter((node) => data.nodes[node].zone === name) }));
}
