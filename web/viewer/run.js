// The parts of a run that do not depend on the displayed moment: its nodes and its events.

import { Reshard, decodeSlotChanges } from "#web/viewer/slot-changes.js";
import { SlotMap } from "#web/viewer/slots.js";
import { firstWhere, plural, unique } from "#web/viewer/util.js";

/** @import { Kind, RunData, RunEvent } from "./format.d.ts" */

/** Longer lists of nodes are replaced by a count. */
const NAMED_MAX = 4;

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

export class Run {
  /** @param {RunData} data */
  constructor(data) {
    this.data = data;
    /** All nodes except standalone servers. */
    this.cluster = [...data.nodes.keys()].filter((node) => !data.nodes[node].plain);
    /** The part of the cluster that is displayed. */
    this.members = this.cluster.filter((node) => !data.nodes[node].left_out);
    this.isLarge = data.narration.is_large;
    this.events = data.events;
    this.slotChanges = decodeSlotChanges(data.slot_changes);
    this.reshards = data.reshards.map((reshard) => new Reshard(reshard));

    this.openingSlots = new SlotMap();
    data.opening.nodes.forEach(({ slots }, node) => this.openingSlots.with(slots, node));
    this.openingSlots.isShared = true;
  }

  /** @param {number} node */
  name = (node) => this.data.nodes[node].name;

  /**
   * Returns one of the IDs that a node has had.
   * @param {number} node
   * @param {number} identity
   */
  idOf(node, identity) {
    const { id, ids } = this.data.nodes[node];
    return ids?.[identity] ?? id;
  }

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
   * Returns the period of slot handovers that contains a time, if any.
   * @param {number} at
   */
  handoversAt(at) {
    return this.data.narration.handovers.find(({ from, to }) => from <= at && at <= to);
  }

  /**
   * Returns the command that moves slots at a time, if any.
   * @param {number} at
   */
  reshardAt(at) {
    return this.reshards.findLast((reshard) => reshard.at <= at && at < reshard.until);
  }

  /**
   * Returns the number of changes to single slots up to and including a time. Earlier ones count from time zero.
   * @param {number} at
   */
  slotChangesAt(at) {
    return firstWhere(this.slotChanges, (change) => change.at > Math.max(at, this.data.zero - 1));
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
  for (const { times } of [...copy.slot_changes, ...copy.reshards.flatMap(({ legs }) => legs)]) times[0] += shift;
  for (const reshard of copy.reshards) {
    reshard.at += shift;
    if (reshard.until !== null) reshard.until += shift;
  }
  for (const request of copy.requests) {
    request.at += shift;
    if (request.reply) request.reply.at += shift;
    for (const state of request.writes.flatMap(({ states }) => states)) state.at += shift;
  }
  for (const entry of [...copy.log, ...copy.writers.flatMap(({ switches }) => switches)]) entry[0] += shift;
  for (const phase of copy.outcome.phases) {
    phase.from_us += shift;
    phase.to_us += shift;
  }
  const { majority, stayed } = copy.outcome.lanes;
  for (const segment of [...majority, ...(stayed ?? [])]) segment.at += shift;
  shiftNarration(copy.narration, shift);
  return copy;
}

/**
 * @param {RunData["narration"]} narration
 * @param {number} shift
 */
function shiftNarration({ steps: stops, interim, milestones, handovers, situations, changes }, shift) {
  const steps = [...stops, ...interim];
  for (const entry of [...steps, ...milestones]) entry.at += shift;
  for (const entry of [...changes, ...steps.flatMap(({ series }) => series ?? [])]) entry[0] += shift;
  for (const situation of situations) {
    if (situation.since !== undefined) situation.since += shift;
  }
  for (const period of handovers) {
    period.from += shift;
    period.to += shift;
  }
}
