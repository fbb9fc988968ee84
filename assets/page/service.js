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

// Returns the masters whose claims prevail over some of a node's slots. If neither of two masters
// knows the other, they belong to different clusters.
function successorsOf(state, node, masters) {
  const runs = state.ownSlots(node);
  const knows = (node, about) => state.peer({ node, about }).known;
  return masters.filter(
    (other) =>
      prevails(state, other, node) &&
      overlap(state.ownSlots(other), runs) &&
      (knows(other, node) || knows(node, other)),
  );
}

const serviceOf = ({ up, ok }) => (!up ? "no reply" : ok ? "served" : "refused");
const isOutage = (is) => is === "refused" || is === "no reply";

// Returns `{ node, runs, is }` for each master that is responsible for slots. `is` is their
// availability: "served", "refused" or "no reply".
function slotOwners(state) {
  const masters = claimants(state);
  const owners = masters.map((node) => {
    const taken = successorsOf(state, node, masters).flatMap((other) => state.ownSlots(other));
    const own = state.ownSlots(node);
    const runs = taken.length ? new SlotMap().with(own, node).with(taken, null).of(node) : own;
    return { node, runs, is: serviceOf(state.nodes[node]) };
  });
  return owners.filter(({ runs }) => runs.length);
}

// Returns the slots of these owners as merged ranges.
function slotsOf(owners) {
  const merged = [];
  for (const [first, last] of owners.flatMap(({ runs }) => runs).sort((a, b) => a[0] - b[0])) {
    const previous = merged.at(-1);
    if (previous && first <= previous[1] + 1) previous[1] = Math.max(previous[1], last);
    else merged.push([first, last]);
  }
  return merged;
}

// Returns `{ is, runs }` for each column: the worst availability among its owners, and the slots
// that have it. `is` is null if the column has no slots.
function services(state) {
  const byNode = new Map(slotOwners(state).map((owner) => [owner.node, owner]));
  return COLUMNS.map((column) => {
    const owners = column.flatMap((node) => byNode.get(node) ?? []);
    const is = (owners.find(({ is }) => isOutage(is)) ?? owners[0])?.is ?? null;
    return { is, runs: slotsOf(owners.filter((owner) => owner.is === is)) };
  });
}
