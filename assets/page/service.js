// Works out which masters own the slots of each shard, and whether they serve clients.

// The stage columns. Each one holds a master and its replicas, based on their initial roles.
const COLUMNS = (() => {
  const masterOf = (node) => RUN.opening.nodes[node].master;
  const masters = MEMBERS.filter((node) => masterOf(node) === null);
  return masters.map((master) => [master, ...MEMBERS.filter((node) => masterOf(node) === master)]);
})();

// Returns the masters that own slots in their own view.
const claimants = (state) => MEMBERS.filter((node) => state.isMaster(node) && state.ownSlots(node).length);

// Returns true if the first master's claim to a slot prevails. Clients can only be served by a
// running master, and among equals the higher config epoch wins.
function prevails(state, one, other) {
  const [isUp, isOtherUp] = [one, other].map((node) => state.nodes[node].up);
  return isUp === isOtherUp ? state.own(one).epoch > state.own(other).epoch : isUp;
}

// Returns the master that has taken over a node's slots, if any. If neither knows the other, they
// belong to different clusters.
function successorOf(state, node, masters) {
  const runs = state.ownSlots(node);
  return masters.find((other) => {
    const { slots, peers } = state.nodes[other];
    const claimsAll = runs.every(([first, last]) => slots.owners[first] === other && slots.owners[last] === other);
    if (!claimsAll || !prevails(state, other, node)) return false;
    return peers.of(node).known || state.nodes[node].peers.of(other).known;
  });
}

const serviceOf = ({ up, ok }) => (!up ? "no reply" : ok ? "served" : "refused");
const isOutage = (is) => is === "refused" || is === "no reply";

// Returns `{ is, owners }` for each column. `is` is the worst availability among the column's slot
// owners: "served", "refused" or "no reply". It is null if the column has no slots.
function services(state) {
  const masters = claimants(state);
  const current = new Set(masters.filter((node) => successorOf(state, node, masters) === undefined));
  return COLUMNS.map((column) => {
    const owners = column.filter((node) => current.has(node));
    const all = owners.map((node) => serviceOf(state.nodes[node]));
    return { is: all.find(isOutage) ?? all[0] ?? null, owners };
  });
}

// Returns the slots that these masters own, as merged ranges.
function slotsOwnedBy(state, masters) {
  const merged = [];
  for (const [first, last] of masters.flatMap((node) => state.ownSlots(node)).sort((a, b) => a[0] - b[0])) {
    const previous = merged.at(-1);
    if (previous && first <= previous[1] + 1) previous[1] = Math.max(previous[1], last);
    else merged.push([first, last]);
  }
  return merged;
}
