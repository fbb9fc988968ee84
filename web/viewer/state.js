// Reconstructs the state of the cluster and each node's view by replaying events.

import { Network } from "#web/viewer/network.js";
import { SlotMap } from "#web/viewer/slots.js";

/** @import { Activity, Membership, Pair, RunEvent } from "./format.d.ts" */
/** @import { Run } from "./run.js" */
/** @import { SlotChange } from "./slot-changes.js" */

/**
 * @typedef {"well" | "silent" | "suspect" | "fail"} Health `silent` is an unanswered ping, and `suspect` is PFAIL.
 *
 * @typedef {object} Peer
 * @property {boolean} known
 * @property {number | null} master
 * @property {boolean} [lacksMaster] True for a replica whose master is not known.
 * @property {number} epoch
 * @property {Health} health
 * @property {number} since The time of the last change of `health`.
 * @property {Set<number>} reports
 * @property {number} [ownerIdentity] The ID to which slots were last assigned, if the peer has had several.
 *
 * @typedef {object} Election
 * @property {"waits" | "asks" | "won"} phase
 * @property {number} until
 * @property {number} [epoch]
 * @property {Set<number>} got The masters whose votes have arrived, or are about to.
 */

/** @type {Peer} */
const UNKNOWN_PEER = { known: false, master: null, epoch: 0, health: "well", since: 0, reports: new Set() };

// One node's view of its peers, stored as copy-on-write changes to a shared table.
class PeerTable {
  /** @param {Peer[]} shared */
  constructor(shared) {
    this.shared = shared;
    /** @type {Map<number, Peer>} */
    this.own = new Map();
    /**
     * The separate entries of the peers that have had several IDs. Each table is indexed by the peer's IDs.
     * @type {Map<number, PeerTable>}
     */
    this.byIdentity = new Map();
  }

  /**
   * Returns a table with an entry for each ID of a peer. Until its first change, only the first ID can be listed.
   * @param {number} about
   */
  identities(about) {
    const table = this.byIdentity.get(about) ?? new PeerTable([{ ...this.of(about) }]);
    this.byIdentity.set(about, table);
    return table;
  }

  /**
   * Returns the entries that list a peer, starting with its oldest ID.
   * @param {number} about
   */
  entries(about) {
    const table = this.byIdentity.get(about);
    if (!table) return this.of(about).known ? [{ ...this.of(about), identity: 0 }] : [];

    const identities = [...new Set([0, ...table.own.keys()])].sort((a, b) => a - b);
    return identities.map((identity) => ({ ...table.of(identity), identity })).filter(({ known }) => known);
  }

  /** @param {number} about */
  of(about) {
    return this.own.get(about) ?? this.shared[about] ?? UNKNOWN_PEER;
  }

  /**
   * @param {number} about
   * @param {Partial<Peer>} what
   */
  change(about, what) {
    const old = this.of(about);
    if (!this.own.has(about)) this.own.set(about, { ...old, reports: new Set(old.reports) });
    return Object.assign(this.of(about), what);
  }

  /** @param {number} about */
  forget(about) {
    this.own.set(about, { ...UNKNOWN_PEER, reports: new Set() });
  }

  // Returns the peers that are unresponsive, PFAIL or FAIL.
  unhealthyPeers() {
    return [...this.own]
      .filter(([, { health }]) => health !== "well")
      .map(([about]) => about)
      .sort((a, b) => a - b);
  }
}

export class State {
  /** @param {Run} run */
  constructor(run) {
    const { nodes, otherwise } = run.data.opening;
    const agreed = nodes.map(({ master, epoch }) => ({ ...UNKNOWN_PEER, known: true, master, epoch }));
    this.run = run;
    this.applied = 0;
    this.appliedSlotChanges = 0;
    this.time = run.data.zero;
    this.nodes = nodes.map((own, node) => ({
      up: own.up,
      how: own.up ? "" : "not started",
      ok: own.ok,
      quorum: own.quorum,
      slots: run.openingSlots,
      peers: new PeerTable(agreed),
      /** @type {number | null} The index of its current ID, or null before its first start. */
      identity: null,
      /** @type {Membership} */
      membership: { status: "outside" },
      /** @type {Activity | null} */
      activity: null,
      /** @type {Map<string, SlotChange>} The marks on its open slots. */
      openSlots: new Map(),
      // The node that heads the column of its shard. It stays the same in a failover.
      column: own.master ?? node,
      /** @type {Election | null} */
      election: null,
      // True between the start of the process and the loading of nodes.conf.
      isStarting: false,
      /**
       * The values of the tracked keys on this node.
       * @type {Map<string, string>}
       */
      keys: new Map(),
    }));
    this.network = new Network(run);
    /**
     * The number of writes that each workload has lost so far.
     * @type {Map<string, number>}
     */
    this.lost = new Map();
    /**
     * The number of each workload's writes that a new master lacks, and that are not lost yet.
     * @type {Map<string, number>}
     */
    this.missing = new Map();
    /**
     * The stalled replication links and the atomic slot migrations in progress.
     * @type {RunEvent<"stall" | "moves-at-once">[]}
     */
    this.transfers = [];
    this.service = run.data.service;
    otherwise.forEach((event) => this.apply({ ...event, at: run.data.zero }));
  }

  /** @param {RunEvent} event */
  apply(event) {
    this.time = event.at;
    applyToCluster(this, event);
    applyToTransfers(this, event);
    if (event.node !== undefined) applyToNode(this.nodes[event.node], event);
    if ("about" in event) applyToTable(this, event);
    applyToColumns(this, event);
  }

  /**
   * Returns true if the state has passed the moment after `count` events at a time.
   * @param {number} count
   * @param {number} at
   */
  isAfter(count, at) {
    return this.applied > count || this.appliedSlotChanges > this.run.slotChangesAt(at);
  }

  /**
   * Advances the state past the first `count` events, and to a time.
   * @param {number} count
   * @param {number} at
   */
  advance(count, at) {
    while (this.applied < count) {
      const event = this.run.events[this.applied++];
      this.#advanceSlots(event.at - 1);
      this.apply(event);
    }
    this.#advanceSlots(at);
    this.time = at;
  }

  /** @param {number} at */
  #advanceSlots(at) {
    const count = this.run.slotChangesAt(at);
    while (this.appliedSlotChanges < count) {
      const change = this.run.slotChanges[this.appliedSlotChanges++];
      const { is, slot, peer } = change;
      const self = this.nodes[change.node];
      if (is === "owner") self.slots = self.slots.with([[slot, slot]], peer);
      else if (is === "migrating" || is === "importing") self.openSlots.set(`${is} ${slot}`, change);
      else self.openSlots.delete(`${is === "not-migrating" ? "migrating" : "importing"} ${slot}`);
    }
  }

  /** @param {Pair} pair */
  peer({ node, about }) {
    return this.nodes[node].peers.of(about);
  }

  /**
   * Returns a node's entry for itself.
   * @param {number} node
   */
  own(node) {
    return this.nodes[node].peers.of(node);
  }

  /** @param {number} node */
  isMaster(node) {
    return this.own(node).master === null;
  }

  /** @param {number} node */
  ownSlots(node) {
    return this.nodes[node].slots.of(node);
  }

  /**
   * Returns the number of masters that own slots in this node's view.
   * @param {number} node
   */
  masters(node) {
    return this.nodes[node].quorum.masters;
  }

  /** @param {number} node */
  needed(node) {
    return this.nodes[node].quorum.needed;
  }

  /**
   * Returns true if the node's own PFAIL flag counts as a failure report.
   * @param {number} node
   */
  countsItself(node) {
    return this.nodes[node].quorum.counts_itself;
  }

  /**
   * Returns the masters that count towards this node's quorum for marking `about` as FAIL. This can
   * include the node itself.
   * @param {number} node
   * @param {number} about
   */
  reportersOf(node, about) {
    const { reports, health } = this.peer({ node, about });
    const itself = this.countsItself(node) && (health === "suspect" || health === "fail") ? [node] : [];
    return [...itself, ...reports];
  }

  /** @param {number} node */
  unhealthyPeers(node) {
    return this.nodes[node].peers.unhealthyPeers();
  }

  /**
   * Returns the node's scheduled, running or recently won election, or null. A replica that gives
   * up because its master is back does not report it, so every phase has a deadline.
   * @param {number} node
   */
  election(node) {
    const { up, election } = this.nodes[node];
    if (!up || !election) return null;
    const { master } = this.own(node);
    const isNeeded =
      election.phase === "waits" && master !== null && this.peer({ node, about: master }).health === "fail";
    return isNeeded || this.time <= election.until ? election : null;
  }

  // Returns the displayed nodes that are neither down nor paused.
  running() {
    return this.run.members.filter((node) => this.nodes[node].up);
  }
}

/**
 * @param {State} state
 * @param {RunEvent} event
 */
function applyToCluster(state, event) {
  switch (event.is) {
    case "partition":
    case "cut":
    case "mend":
    case "heal":
      state.network.apply(event);
      break;
    case "impairment":
      state.network.impair(event);
      break;
    case "service":
      state.service = { ...event, shards: { ...state.service.shards, ...event.shards } };
      break;
    case "missing":
      for (const [name, writes] of Object.entries(event.workloads)) {
        state.missing.set(name, (state.missing.get(name) ?? 0) + writes);
      }
      break;
    case "lost":
      for (const [name, writes] of Object.entries(event.workloads)) {
        state.lost.set(name, (state.lost.get(name) ?? 0) + writes);
        if (event.dropped_by !== null) state.missing.set(name, (state.missing.get(name) ?? 0) - writes);
      }
      break;
    case "key":
      applyKey(state, event);
      break;
    case "vote": {
      const { election } = state.nodes[event.to];
      if (election?.epoch === event.epoch && !event.missed) election.got.add(event.node);
      break;
    }
  }
}

/**
 * @param {State} state
 * @param {RunEvent} event
 */
function applyToTransfers(state, event) {
  if (state.transfers.length) state.transfers = state.transfers.filter((transfer) => !supersedes(event, transfer));
  if ((event.is === "stall" || event.is === "moves-at-once") && event.begins) state.transfers.push(event);
}

/**
 * @param {RunEvent} event
 * @param {State["transfers"][number]} transfer
 */
function supersedes(event, { is, from, to }) {
  const isAtEitherEnd = event.node === from || event.node === to;
  switch (event.is) {
    case "stall":
    case "moves-at-once":
      return event.is === is && event.from === from && event.to === to;
    case "slots":
      return is === "moves-at-once" && event.from === from && event.to === to;
    case "down":
      return isAtEitherEnd && event.how !== "paused";
    case "role":
      return isAtEitherEnd && event.node === event.about;
    default:
      return false;
  }
}

/**
 * @param {State} state
 * @param {RunEvent<"key">} event
 */
function applyKey(state, { node, key, value }) {
  const { keys } = state.nodes[node];
  if (value === null) keys.delete(key);
  else keys.set(key, value);
}

/**
 * @param {State["nodes"][number]} self
 * @param {RunEvent} event
 */
function applyToNode(self, event) {
  switch (event.is) {
    case "down":
      if (self.up || self.how === "paused") self.how = event.how;
      self.up = false;
      break;
    case "up":
      self.up = true;
      self.how = "";
      // A paused process keeps its state, whereas a restarted one begins with an empty view.
      if (event.how === "resumed") break;
      self.ok = false;
      self.slots = new SlotMap();
      self.peers = new PeerTable([]);
      self.peers.change(event.node, { known: true });
      self.election = null;
      self.isStarting = true;
      break;
    case "identity":
      self.identity = event.index;
      break;
    case "membership":
      self.membership = event.membership;
      break;
    case "activity":
      self.activity = event.activity;
      break;
    case "quorum":
      self.quorum = event.quorum;
      break;
    case "state":
      if (event.ok) self.isStarting = false;
      self.ok = event.ok;
      break;
    case "candidate":
      self.election = { phase: "waits", until: event.at + event.delay * 1000, got: new Set() };
      break;
    case "election":
      self.election = {
        phase: "asks",
        epoch: event.epoch,
        until: event.at + event.timeout * 1000,
        got: new Set(),
      };
      break;
    case "voted":
      self.election?.got.add(event.by);
      break;
    case "expired":
      self.election = null;
      break;
    case "observed":
      if (event.kind === "gives-up") self.election = null;
      break;
    case "promoted":
      self.election = self.election && event.voters.length ? { ...self.election, phase: "won" } : null;
      break;
    case "role":
      if (event.node !== event.about) break;
      self.isStarting = false;
      if (event.master !== null) self.election = null;
      break;
    case "slots":
      self.slots = self.slots.with(event.runs, event.to);
      if (event.to !== null && (event.identity || self.peers.of(event.to).ownerIdentity)) {
        self.peers.change(event.to, { ownerIdentity: event.identity });
      }
      break;
  }
}

/**
 * Puts a replica into the column of its master, and a node that has left the cluster into its own.
 * @param {State} state
 * @param {RunEvent} event
 */
function applyToColumns(state, event) {
  const { nodes } = state;
  if (event.is === "role" && event.node === event.about && event.master !== null) {
    nodes[event.node].column = nodes[event.master].column;
  } else if (event.is === "membership" && event.membership.status === "outside") {
    const left = [...nodes.keys()].filter((node) => node !== event.node && nodes[node].column === event.node);
    const head = left.find((node) => state.isMaster(node)) ?? left[0];
    for (const node of left) nodes[node].column = head;
    nodes[event.node].column = event.node;
  }
}

/**
 * The picture has one disc for a node, so the main entry of a peer combines those of all its IDs.
 * @param {State} state
 * @param {Extract<RunEvent, Pair>} event
 */
function applyToTable(state, event) {
  const { node, about, identity = 0 } = event;
  const { peers } = state.nodes[node];
  const hasSeveralIds = about !== node && state.run.data.nodes[about].ids;
  if (hasSeveralIds) applyToPeer(peers.identities(about), { ...event, about: identity });
  applyToPeer(peers, event);

  const remaining = hasSeveralIds && event.is === "forgotten" && peers.entries(about).at(-1);
  if (remaining) peers.change(about, { ...remaining, reports: new Set(remaining.reports) });
}

/**
 * @param {PeerTable} peers
 * @param {Extract<RunEvent, Pair>} event
 */
function applyToPeer(peers, event) {
  const { about, at: since } = event;
  const { known, health } = peers.of(about);
  switch (event.is) {
    case "silent":
      if (known && health === "well") peers.change(about, { health: "silent", since });
      break;
    case "answered":
      if (health === "silent") peers.change(about, { health: "well", since });
      break;
    case "suspect":
    case "fail":
      peers.change(about, { health: event.is, since });
      break;
    case "relieved":
    case "cleared":
      peers.change(about, { health: "well", since });
      break;
    case "reported":
      peers.change(about, {}).reports.add(event.by);
      break;
    case "report-over":
      peers.change(about, {}).reports.delete(event.by);
      break;
    case "known":
      peers.change(about, { known: true });
      break;
    case "forgotten":
      peers.forget(about);
      break;
    case "role":
      peers.change(about, { master: event.master, lacksMaster: event.lacks_master });
      break;
    case "epoch":
      peers.change(about, { epoch: event.epoch });
      break;
  }
}
