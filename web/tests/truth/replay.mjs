// Replays the events of a run into plain tables of facts.

const SLOTS = 16384;

// Returns the facts just before the run's first event.
function opening(run, at) {
  const members = [...run.nodes.keys()].filter((node) => !run.nodes[node].plain && !run.nodes[node].left_out);
  const nodes = run.opening.nodes.map(({ up, ok, master, epoch, slots }) => {
    const owned = new Uint8Array(SLOTS);
    for (const [first, last] of slots) owned.fill(1, first, last + 1);
    return { up, ok, master, epoch, owned, how: null, flags: new Map(), open: new Set(), keys: new Map(), election: null };
  });
  // `assigned` has the owner of each slot in a node's view, counted from 1, or 0.
  const assigned = new Uint16Array(SLOTS);
  for (const [node, { slots }] of run.opening.nodes.entries()) {
    for (const [first, last] of slots) assigned.fill(node + 1, first, last + 1);
  }
  for (const node of nodes) node.assigned = assigned.slice();
  const outages = run.workloads.flatMap(({ outages }) => outages);
  const times = [...run.events.map(({ at }) => at), ...outages.map(([, end]) => end)];
  const world = { run, at, members, nodes, outages, times, cuts: new Set(), lost: 0, past: [], service: run.service };
  for (const event of run.opening.otherwise) apply(world, event);
  return world;
}

const pathsOf = (event) => [
  ...event.ways,
  ...event.from_clients.map((node) => ["clients", node]),
  ...event.to_clients.map((node) => [node, "clients"]),
];

function apply(world, event) {
  const { nodes, cuts, members } = world;
  const self = nodes[event.node];
  const isOwn = event.node === event.about;
  const groupOf = (node) => event.groups.findIndex((group) => group.includes(node));
  switch (event.is) {
    case "down":
      return Object.assign(self, { up: false, how: self.up || self.how === "paused" ? event.how : self.how });
    case "up":
      if (event.how === "resumed") return (self.up = true);
      self.owned.fill(0);
      self.assigned.fill(0);
      return Object.assign(self, { up: true, ok: false, master: null, epoch: 0, flags: new Map(), election: null });
    case "identity":
      return (self.hasRun = true);
    case "membership":
      return (self.membership = event.membership);
    case "activity":
      return (self.activity = event.activity);
    case "migrating":
    case "importing":
      return self.open.add(`${event.is} ${event.slot}`);
    case "not-migrating":
    case "not-importing":
      return self.open.delete(`${event.is.slice(4)} ${event.slot}`);
    case "state":
      return (self.ok = event.ok);
    case "suspect":
    case "fail":
      return self.flags.set(event.about, event.is);
    case "relieved":
    case "cleared":
      return self.flags.delete(event.about);
    case "forgotten":
      return self.flags.delete(event.about);
    case "role":
      return isOwn && (self.master = event.master);
    case "epoch":
      return isOwn && (self.epoch = event.epoch);
    case "slots":
      return event.runs.forEach(([first, last]) => {
        self.owned.fill(event.to === event.node, first, last + 1);
        self.assigned.fill(event.to === null ? 0 : event.to + 1, first, last + 1);
      });
    case "candidate":
    case "election":
    case "expired":
    case "promoted":
      return (self.election = event.is);
    case "partition":
      return members.forEach((a) => members.forEach((b) => groupOf(a) !== groupOf(b) && cuts.add(`${a} ${b}`)));
    case "cut":
      return pathsOf(event).forEach((way) => cuts.add(way.join(" ")));
    case "mend":
      return pathsOf(event).forEach((way) => cuts.delete(way.join(" ")));
    case "key":
      return self.keys.set(event.key, event.value);
    case "heal":
      return cuts.clear();
    case "service":
      return (world.service = { ...event, shards: { ...world.service.shards, ...event.shards } });
    case "lost":
      return (world.lost += event.writes);
  }
}

// Returns the changes to single slots as events. They are stored as series with the differences of their times.
function slotEvents({ slot_changes: series }) {
  return series.flatMap(({ node, is, peer, first, times }) => {
    let at = 0;
    return times.map((gap, index) => {
      const slot = first + index;
      return { at: (at += gap), node, is: is === "owner" ? "slots" : is, slot, runs: [[slot, slot]], to: peer };
    });
  });
}

// Yields the facts just before time `at`, and again after each event with that timestamp. Process
// events and failure reports come before the other events of an instant, which they cause.
export function* replay(run, at) {
  const world = opening(run, at);
  const rank = ({ is }) => ({ fault: 0, impairment: 0, up: 0, down: 0, reported: 1, missing: 3, lost: 3 })[is] ?? 2;
  const events = [...slotEvents(run), ...run.events].filter((event) => event.at <= at);
  for (const event of events.sort((a, b) => a.at - b.at || rank(a) - rank(b))) {
    if (event.at === at) yield world;
    apply(world, event);
    if (event.slot === undefined) world.past.push(event);
  }
  yield world;
}

// Returns true if every slot in a text such as "0–5460, 6000" passes the test.
export const everySlot = (text, test) =>
  text.split(/, | and /).every((range) => {
    const [first, last = first] = range.split(/[-–]/).map(Number);
    for (let slot = first; slot <= last; slot++) if (!test(slot)) return false;
    return true;
  });
