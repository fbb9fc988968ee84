// Node lists and formatting helpers for one run.

const ALL = RUN.nodes.map((_, node) => node);
// `CLUSTER` lists all nodes except standalone servers. `MEMBERS` is the subset that is shown on the
// page.
const CLUSTER = ALL.filter((node) => !RUN.nodes[node].plain);
const MEMBERS = CLUSTER.filter((node) => !RUN.nodes[node].left_out);

const nameOf = (node) => RUN.nodes[node].name;

function list(nodes, word = "and") {
  const names = unique(nodes)
    .sort((a, b) => a - b)
    .map(nameOf);
  if (names.length > NAMED_MAX) return `${names.length} nodes`;
  if (names.length < 2) return names.join("");
  return `${names.slice(0, -1).join(", ")} ${word} ${names.at(-1)}`;
}

// Returns a function that drops the prefix shared by the names of these nodes, but keeps at least
// two characters.
function abbreviator(nodes) {
  const names = nodes.map(nameOf);
  const isCommon = (length) =>
    names.every((name) => name.startsWith(names[0].slice(0, length)) && name.length > length + 1);
  let length = 0;
  while (names.length && isCommon(length + 1)) length += 1;
  return (node) => nameOf(node).slice(length);
}

// Formats a virtual time as a UTC time of day, without clock skew.
const clockAt = (us) => new Date(Date.parse(RUN.start) + us / 1000).toISOString().slice(11, 23);

// Returns the element with this class in the run's container.
const part = (name) => BOX.querySelector(`.${name}`);
