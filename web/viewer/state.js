// Reconstructs the state of the cluster and each node's view by replaying events.

// The write outages of all workloads, merged into non-overlapping periods.
const OUTAGES = (() => {
  const all = RUN.workloads.flatMap(({ outages }) => outages).filter(([, to]) => to > RUN.zero);
  const merged = [];
  for (const [from, to, isOver] of all.sort((a, b) => a[0] - b[0])) {
    const last = merged.at(-1);
    if (!last || from > last.to) merged.push({ from, to, isOver });
    else if (to >= last.to) Object.assign(last, { to, isOver });
  }
  return merged;
})();

// All events in time order, plus two kinds of synthetic events. `silent` marks a ping that went
// unanswered and led to PFAIL. `writable` marks the end of an outage.
//
// On equal timestamps, failure reports sort before the events they cause. This keeps all the
// reports from one message in a single step. The effects on clients come last.
const EVENTS = (() => {
  const silences = RUN.events
    .filter((event) => event.is === "suspect" && event.silent !== null)
    .map(({ silent, node, about }) => ({ at: Math.max(silent, RUN.zero), is: "silent", node, about }));
  const ends = OUTAGES.filter(({ isOver }) => isOver).map(({ from, to }) => ({ at: to, is: "writable", from }));
  const rank = ({ is }) => ({ fault: 0, up: 0, down: 0, reported: 1, service: 3, lost: 4, writable: 4 })[is] ?? 2;
  return [...RUN.events, ...silences, ...ends].sort((a, b) => a.at - b.at || rank(a) - rank(b));
})();

// Returns the number of events up to and including time `at`.
const countAt = (at) => firstWhere(EVENTS, (event) => event.at > at);

// The initial slot map, built from each node's own claims.
const OPENING_SLOTS = (() => {
  const owners = new Int32Array(SLOTS).fill(NO_OWNER);
  RUN.opening.nodes.forEach((own, node) => own.slots.forEach(([first, last]) => owners.fill(node, first, last + 1)));
  return new SlotMap(owners, true);
})();

// The default entry for a peer. `health` is one of `well`, `silent`, `suspect` (PFAIL) and `fail`.
const UNKNOWN_PEER = {
  known: false,
  master: null,
  epoch: 0,
  health: "well",
  since: 0,
  // The masters whose failure reports made this node mark the peer as FAIL.
  quorum: [],
  reports: new Set(),
};

// The initial peer entries, which all nodes share.
const AGREED = RUN.opening.nodes.map(({ master, epoch }) => ({ ...UNKNOWN_PEER, known: true, master, epoch }));

// One node's view of its peers, stored as copy-on-write changes to a shared table.
class PeerTable {
  constructor(shared) {
    this.shared = shared;
    this.own = new Map();
  }

  of(about) {
    return this.own.get(about) ?? this.shared[about] ?? UNKNOWN_PEER;
  }

  change(about, what) {
    const old = this.of(about);
    if (!this.own.has(about)) this.own.set(about, { ...old, reports: new Set(old.reports) });
    return Object.assign(this.own.get(about), what);
  }

  forget(about) {
    this.own.set(about, { ...UNKNOWN_PEER, reports: new Set() });
  }

  // Returns the peers that are unresponsive, PFAIL or FAIL.
  unhealthyPeers() {
    const isUnhealthy = ([, { health }]) => health !== "well";
    return [...this.own]
      .filter(isUnhealthy)
      .map(([about]) => about)
      .sort((a, b) => a - b);
  }
}

class State {
  constructor() {
    const { nodes, otherwise } = RUN.opening;
    this.applied = 0;
    this.time = RUN.zero;
    this.nodes = nodes.map((own) => ({
      up: own.up,
      how: own.up ? null : "not started",
      ok: own.ok,
      quorum: own.quorum,
      // The number of times that the cluster state has become `ok` on this node.
      timesOk: own.ok ? 1 : 0,
      lost: 0,
      slots: OPENING_SLOTS,
      peers: new PeerTable(AGREED),
      election: null,
      // True between the start of the process and the loading of nodes.conf.
      isStarting: false,
      // The values of the tracked keys on this node.
      keys: new Map(),
    }));
    this.cut = new Set();
    this.service = RUN.service;
    otherwise.forEach((event) => this.apply({ ...event, at: RUN.zero }));
  }

  apply(event) {
    this.time = event.at;
    CHANGES[event.is]?.(this, event);
  }

  // Advances the state past the first `count` events.
  advance(count) {
    while (this.applied < count) this.apply(EVENTS[this.applied++]);
  }

  peer({ node, about }) {
    return this.nodes[node].peers.of(about);
  }

  // Returns a node's entry for itself.
  own(node) {
    return this.nodes[node].peers.of(node);
  }

  isMaster(node) {
    return this.own(node).master === null;
  }

  ownSlots(node) {
    return this.nodes[node].slots.of(node);
  }

  // Returns the number of masters that own slots in this node's view.
  masters(node) {
    return this.nodes[node].quorum.masters;
  }

  needed(node) {
    return this.nodes[node].quorum.needed;
  }

  // Returns true if the node's own PFAIL flag counts as a failure report.
  countsItself(node) {
    return this.nodes[node].quorum.counts_itself;
  }

  // Returns the masters that count towards this node's quorum for marking `about` as FAIL. This can
  // include the node itself.
  reportersOf(node, about) {
    const { reports, health } = this.peer({ node, about });
    const itself = this.countsItself(node) && (health === "suspect" || health === "fail") ? [node] : [];
    return [...itself, ...reports];
  }

  unhealthyPeers(node) {
    return this.nodes[node].peers.unhealthyPeers();
  }

  // Returns the node's scheduled, running or recently won election, or null. A replica that gives
  // up because its master is back does not report it, so every phase has a deadline.
  election(node) {
    const { up, election } = this.nodes[node];
    if (!up || !election) return null;
    const { master } = this.own(node);
    const isNeeded =
      election.phase === "waits" && master !== null && this.peer({ node, about: master }).health === "fail";
    return isNeeded || this.time <= election.until ? election : null;
  }

  isCut(from, to) {
    return this.cut.has(from * RUN.nodes.length + to);
  }

  // Returns a partition number for each node. Two nodes are connected unless both directions are
  // cut.
  parts() {
    const part = ALL.map(() => -1);
    let count = 0;
    for (const start of MEMBERS) {
      if (part[start] >= 0) continue;
      const reached = [start];
      part[start] = count;
      for (const node of reached) {
        for (const other of MEMBERS) {
          if (part[other] >= 0 || (this.isCut(node, other) && this.isCut(other, node))) continue;
          part[other] = count;
          reached.push(other);
        }
      }
      count += 1;
    }
    return part;
  }
}

const updatePeer = (state, { node, about }, what) => state.nodes[node].peers.change(about, what);

const health = (word) => (state, event) =>
  updatePeer(state, event, { health: word, since: event.at, quorum: event.reporters ?? [], needed: event.needed });

function setLinks(state, ways, isCut) {
  for (const [from, to] of ways) {
    state.cut[isCut ? "add" : "delete"](from * RUN.nodes.length + to);
  }
}

// The handlers that update the state, keyed by event type.
const CHANGES = {
  "down"(state, { node, how }) {
    const nodeState = state.nodes[node];
    if (nodeState.up) nodeState.how = how;
    nodeState.up = false;
  },
  "up"(state, { node, how }) {
    const nodeState = state.nodes[node];
    Object.assign(nodeState, { up: true, how: null });
    // A paused process keeps its state, whereas a restarted one begins with an empty view.
    if (how === "resumed") return;
    Object.assign(nodeState, {
      ok: false,
      slots: new SlotMap(),
      peers: new PeerTable([]),
      election: null,
      isStarting: true,
    });
    nodeState.peers.change(node, { known: true });
  },
  "partition"(state, { groups }) {
    const groupOf = ALL.map((node) => groups.findIndex((nodes) => nodes.includes(node)));
    const ways = MEMBERS.flatMap((from) => MEMBERS.map((to) => [from, to]));
    setLinks(
      state,
      ways.filter(([from, to]) => groupOf[from] !== groupOf[to]),
      true,
    );
  },
  "cut": (state, { ways }) => setLinks(state, ways, true),
  "mend": (state, { ways }) => setLinks(state, ways, false),
  "heal": (state) => state.cut.clear(),
  "service"(state, event) {
    state.service = { ...event, shards: { ...state.service.shards, ...event.shards } };
  },
  "quorum": (state, { node, quorum }) => (state.nodes[node].quorum = quorum),
  "silent"(state, event) {
    const { known, health: is } = state.peer(event);
    if (known && is === "well") health("silent")(state, event);
  },
  "answered"(state, event) {
    if (state.peer(event).health === "silent") health("well")(state, event);
  },
  "suspect": health("suspect"),
  "fail": health("fail"),
  "relieved": health("well"),
  "cleared": health("well"),
  "reported": (state, event) => updatePeer(state, event).reports.add(event.by),
  "report-over": (state, event) => updatePeer(state, event).reports.delete(event.by),
  "state"(state, { node, ok }) {
    const nodeState = state.nodes[node];
    if (ok && !nodeState.ok) nodeState.timesOk += 1;
    nodeState.ok = ok;
    if (ok) nodeState.isStarting = false;
  },
  "lost": (state, { node, writes }) => (state.nodes[node].lost += writes),
  "candidate"(state, { node, at, delay }) {
    state.nodes[node].election = {
      phase: "waits",
      until: at + delay * 1000,
      given: new Set(),
      got: new Set(),
    };
  },
  "election"(state, { node, at, epoch, timeout }) {
    const until = at + timeout * 1000;
    state.nodes[node].election = { phase: "asks", epoch, until, given: new Set(), got: new Set() };
  },
  "vote": (state, { node, to }) => state.nodes[to].election?.given.add(node),
  "voted": (state, { node, by }) => state.nodes[node].election?.got.add(by),
  "expired": (state, { node }) => (state.nodes[node].election = null),
  "observed"(state, { node, kind }) {
    if (kind === "gives-up") state.nodes[node].election = null;
  },
  "promoted"(state, { node, voters }) {
    const nodeState = state.nodes[node];
    nodeState.election = nodeState.election && voters.length ? { ...nodeState.election, phase: "won" } : null;
  },
  "key"(state, { node, key, value }) {
    const { keys } = state.nodes[node];
    if (value === null) keys.delete(key);
    else keys.set(key, value);
  },
  "known": (state, event) => updatePeer(state, event, { known: true }),
  "forgotten": (state, { node, about }) => state.nodes[node].peers.forget(about),
  "role"(state, event) {
    updatePeer(state, event, { master: event.master });
    if (event.node !== event.about) return;
    state.nodes[event.node].isStarting = false;
    if (event.master !== null) state.nodes[event.node].election = null;
  },
  "epoch": (state, event) => updatePeer(state, event, { epoch: event.epoch }),
  "slots"(state, { node, runs, to }) {
    const nodeState = state.nodes[node];
    nodeState.slots = nodeState.slots.with(runs, to);
  },
};
