// The parts of a run that do not depend on the displayed moment: its nodes and its sorted events.

import { findHandovers } from "#web/viewer/handovers.js";
import { SlotMap } from "#web/viewer/slots.js";
import { firstWhere, plural, unique } from "#web/viewer/util.js";

/** @import { Kind, RunData, RunEvent } from "./format.d.ts" */

/** Longer lists of nodes are replaced by a count. */
const NAMED_MAX = 4;
/** Above this many nodes, votes, reports and other similar events are merged into one step. */
const UNGROUPED_MAX = 15;

/**
 * On equal timestamps, failure reports sort before the events they cause. This keeps all the reports from one
 * message in a single step. The effects on clients come last.
 * @type {Partial<Record<Kind, number>>}
 */
const RANKS = { fault: 0, up: 0, down: 0, reported: 1, service: 3, missing: 4, lost: 4, writable: 4 };
const DEFAULT_RANK = 2;

/**
 * @template {Kind} K
 * @param {RunEvent[]} events
 * @param {K} kind
 */
export function ofKind(events, kind) {
  return /** @type {RunEvent<K>[]} */ (events.filter(({ is }) => is === kind));
}

/**
 * Returns the distinct nodes that appear in a field of the events.
 * @template {"node" | "about" | "by" | "from" | "to" | "missed"} F
 * @param {({ node?: number } & { [P in F]?: number | number[] | null })[]} events
 * @param {F} field
 * @returns {number[]}
 */
export function named(events, field) {
  return unique(events.flatMap((event) => event[field] ?? []));
}

/**
 * Merges the write outages of all workloads into periods that do not overlap.
 * @param {RunData} data
 */
function mergeOutages({ workloads, zero }) {
  const all = workloads.flatMap(({ outages }) => outages).filter(([, to]) => to > zero);
  /** @type {{ from: number, to: number, isOver: boolean }[]} */
  const merged = [];
  for (const [from, to, isOver] of all.sort((a, b) => a[0] - b[0])) {
    const last = merged.at(-1);
    if (!last || from > last.to) merged.push({ from, to, isOver });
    else if (to >= last.to) Object.assign(last, { to, isOver });
  }
  return merged;
}

/**
 * Adds the pings that led to PFAIL and the ends of outages to the recorded events, and sorts them.
 * @param {RunData} data
 * @param {ReturnType<typeof mergeOutages>} outages
 */
function allEvents(data, outages) {
  const events = [...data.events];
  for (const { silent, node, about } of ofKind(data.events, "suspect")) {
    if (silent !== null) events.push({ at: Math.max(silent, data.zero), is: "silent", node, about });
  }
  for (const { from, to, isOver } of outages) {
    if (isOver) events.push({ at: to, is: "writable", since: from });
  }
  return events.sort((a, b) => a.at - b.at || (RANKS[a.is] ?? DEFAULT_RANK) - (RANKS[b.is] ?? DEFAULT_RANK));
}

export class Run {
  /** @param {RunData} data */
  constructor(data) {
    this.data = data;
    /** All nodes except standalone servers. */
    this.cluster = [...data.nodes.keys()].filter((node) => !data.nodes[node].plain);
    /** The part of the cluster that is displayed. */
    this.members = this.cluster.filter((node) => !data.nodes[node].left_out);
    this.isLarge = this.cluster.length > UNGROUPED_MAX;
    this.outages = mergeOutages(data);
    this.events = allEvents(data, this.outages);
    this.handovers = findHandovers(this.events);

    this.openingSlots = new SlotMap();
    data.opening.nodes.forEach(({ slots }, node) => this.openingSlots.with(slots, node));
    this.openingSlots.isShared = true;
  }

  /** @param {number} node */
  name = (node) => this.data.nodes[node].name;

  /** @param {number[]} nodes */
  list(nodes, limit = NAMED_MAX) {
    const names = unique(nodes)
      .sort((a, b) => a - b)
      .map(this.name);
    if (names.length > limit) return `${names.length} ${plural(names.length, "node", "nodes")}`;
    if (names.length < 2) return names.join("");
    return `${names.slice(0, -1).join(", ")} and ${names.at(-1)}`;
  }

  /**
   * Lists the peers that events are about. A plain list would imply that each node's action applies to all of them.
   * @param {RunEvent[]} events
   */
  listPeers(events) {
    const pairs = events.filter((event) => "about" in event);
    const peers = named(pairs, "about");
    const distinct = new Set(pairs.map(({ node, about }) => node * this.data.nodes.length + about));
    const isUniform = distinct.size === named(pairs, "node").length * peers.length;
    if (isUniform) return this.list(peers);
    return `${peers.length > NAMED_MAX ? "a total of" : "one or more of"} ${this.list(peers)}`;
  }

  /**
   * Returns the period of slot handovers that overlaps a time range, if any.
   * @param {number} from
   */
  handoversAt(from, to = from) {
    return this.handovers.find((period) => period.from <= to && from <= period.to);
  }

  /**
   * Formats a list of nodes with a verb, such as "7001 votes" or "7001 and 7002 vote".
   * @param {number[]} nodes
   * @param {string} single
   * @param {string} several
   */
  withVerb(nodes, single, several) {
    return `${this.list(nodes)} ${plural(unique(nodes).length, single, several)}`;
  }

  /**
   * Returns the number of events up to and including a time.
   * @param {number} at
   */
  countAt(at) {
    return firstWhere(this.events, (event) => event.at > at);
  }

  /**
   * Formats a virtual time as a UTC time of day, without clock skew.
   * @param {number} at
   */
  clockAt(at) {
    return new Date(Date.parse(this.data.start) + at / 1000).toISOString().slice(11, 23);
  }
}

/**
 * Returns a copy of a run with all times shifted so that its first event is at `zero`.
 * @param {RunData} data
 * @param {number} zero
 */
export function aligned(data, zero) {
  const shift = zero - data.zero;
  if (!shift) return data;

  const copy = structuredClone(data);
  copy.zero = zero;
  copy.ended += shift;
  copy.start = new Date(Date.parse(data.start) - shift / 1000).toISOString();
  for (const event of copy.events) {
    event.at += shift;
    if (event.sent !== undefined) event.sent += shift;
    if (event.is === "suspect" && event.silent !== null) event.silent += shift;
  }
  for (const period of copy.workloads.flatMap(({ outages, lost }) => [...outages, ...lost])) {
    period[0] += shift;
    period[1] += shift;
  }
  for (const request of copy.requests) {
    request.at += shift;
    if (request.reply) request.reply.at += shift;
  }
  for (const entry of [...copy.log, ...copy.writers.flatMap(({ switches }) => switches)]) entry[0] += shift;
  return copy;
}
