// The failure detection matrix. Each row shows one node's view of its peers. In a large cluster,
// nodes with identical views share a row.

const MATRIX = part("matrix");
// Above this many nodes, rows are grouped and columns are limited to nodes that are flagged during
// the run.
const MATRIX_MAX = 12;
const IS_GROUPED = MEMBERS.length > MATRIX_MAX;

const SUBJECTS = (() => {
  if (!IS_GROUPED) return MEMBERS;
  const suspected = new Set(EVENTS.filter(({ is }) => is === "suspect" || is === "fail").map(({ about }) => about));
  return MEMBERS.filter((node) => suspected.has(node)).slice(0, MATRIX_MAX);
})();

const CELL_LABELS = {
  well: ["", "has no failure flag for"],
  silent: ["…", "is waiting for a pong from"],
  suspect: ["?", "has PFAIL set for"],
  fail: ["✕", "has FAIL set for"],
  unknown: ["–", "does not know"],
};

const IS_WIDE = SUBJECTS.length > 6;
const columnName = IS_WIDE ? abbreviator(SUBJECTS) : nameOf;
const columnHead = (about) =>
  element("th", { "scope": "col", "title": nameOf(about), "aria-label": nameOf(about) }, columnName(about));

const ROWS = element("tbody");
MATRIX.append(
  element(
    "table",
    { class: `${IS_WIDE ? "small" : ""} ${IS_GROUPED ? "grouped" : ""}` },
    element("thead", {}, element("tr", {}, element("td"), ...SUBJECTS.map(columnHead))),
    ROWS,
  ),
);

// Creates an empty row that represents `nodes`.
function newRow(nodes) {
  const names = nodes.length > 1 ? `${nodes.length} nodes` : nameOf(nodes[0]);
  const cells = SUBJECTS.map(() => element("td"));
  const row = element("tr", { title: nodes.map(nameOf).join(" ") }, element("th", { scope: "row" }, names), ...cells);
  row.addEventListener("click", () => choose(nodes[0]));
  return { row, cells };
}

// Returns the CSS classes for a cell: the peer's status, plus `unheard` if traffic from the peer is
// blocked.
function cellOf(state, node, about) {
  const nodeState = state.nodes[node];
  const { known, health } = nodeState.peers.of(about);
  const is = !nodeState.up ? "gone" : node === about ? "self" : known ? health : "unknown";
  return `${is}${nodeState.up && state.isCut(about, node) ? " unheard" : ""}`;
}

function fillCell(cell, kind, names, about) {
  const [sign, verb] = CELL_LABELS[kind.split(" ")[0]] ?? ["", ""];
  const description =
    verb && `${names} ${verb} ${nameOf(about)}${kind.endsWith("unheard") ? " (traffic from it is blocked)" : ""}`;
  if (cell.className === kind && cell.title === description) return;
  cell.className = kind;
  cell.textContent = sign;
  cell.title = description;
  // Without a label, a screen reader would only announce "question mark".
  if (description) cell.setAttribute("aria-label", description);
  else cell.removeAttribute("aria-label");
}

// In a small cluster, every node has a permanent row.
const OWN_ROWS = IS_GROUPED ? [] : MEMBERS.map((node) => ({ node, ...newRow([node]) }));
ROWS.append(...OWN_ROWS.map(({ row }) => row));

// Returns the sort weight of a row. PFAIL ranks highest, followed by FAIL and then unanswered
// pings.
const weight = (kinds) =>
  kinds.reduce((sum, kind) => sum + ({ fail: 100, suspect: 1000, silent: 10, gone: 1 }[kind.split(" ")[0]] ?? 0), 0);

// Groups nodes with identical views. The selected node gets its own row at the top.
function groups(state) {
  const all = new Map();
  for (const node of MEMBERS) {
    const kinds = SUBJECTS.map((about) => cellOf(state, node, about));
    // Treat the `self` cell as healthy, or no two nodes could share a row.
    const key = node === chosen ? "chosen" : kinds.map((kind) => (kind === "self" ? "well" : kind)).join();
    if (!all.has(key)) all.set(key, { nodes: [], kinds: key === "chosen" ? kinds : key.split(",") });
    all.get(key).nodes.push(node);
  }
  const first = all.get("chosen");
  all.delete("chosen");
  const sorted = [...all.values()].sort((a, b) => weight(b.kinds) - weight(a.kinds));
  return first ? [first, ...sorted] : sorted;
}

function drawMatrix(state) {
  if (!IS_GROUPED) {
    for (const { node, cells } of OWN_ROWS)
      SUBJECTS.forEach((about, at) => fillCell(cells[at], cellOf(state, node, about), nameOf(node), about));
    return;
  }
  ROWS.replaceChildren(
    ...groups(state).map(({ nodes, kinds }) => {
      const { row, cells } = newRow(nodes);
      const names = plural(nodes.length, nameOf(nodes[0]), `${nodes.length} nodes`);
      SUBJECTS.forEach((about, at) => fillCell(cells[at], kinds[at], names, about));
      return row;
    }),
  );
}
