// The stage, which is the main view of the cluster. It has one column per shard. Each column starts
// with a banner that shows the shard's slots and availability, followed by cards for the master and
// its replicas.

const STAGE = part("stage");
// If there are more than `COLUMNS_MAX` shards, only the active shards are shown. If there are still
// too many, the stage switches to a dense layout without arrows.
const IS_SIDE_BY_SIDE = document.body.classList.contains("two");
const COLUMNS_MAX = IS_SIDE_BY_SIDE ? 5 : 7;

const SHOWN = (() => {
  if (COLUMNS.length <= COLUMNS_MAX) return COLUMNS;
  const actionKinds = ["down", "up", "candidate", "promoted", "migrated", "yields"];
  const isAction = (event) => actionKinds.includes(event.is) || (event.is === "slots" && event.node === event.to);
  const isQuorumFail = (event) => event.is === "fail" && event.reporters.length > 0;
  const busy = new Set(
    EVENTS.flatMap((event) => {
      if (isQuorumFail(event)) return [event.node, event.about];
      return isAction(event) ? [event.node] : [];
    }),
  );
  const columns = COLUMNS.filter((column) => column.some((node) => busy.has(node)));
  return columns.length ? columns : COLUMNS;
})();
const IS_DENSE = SHOWN.length > COLUMNS_MAX;
const ROWS_OF_CARDS = Math.max(1, ...SHOWN.map(({ length }) => length));

const columnOf = (node) => COLUMNS.find((column) => column.includes(node));

// The node selected for the side panel, or null to show whichever node is active in the current
// step.
let chosen = null;

const CARDS = new Map();
const BANDS = SHOWN.map((column, at) => {
  const band = element("div", { class: "band" });
  // In the grid layout, the shard is only a background, so that the rows of all shards line up.
  const shard = element("div", { class: "shard" });
  const box = IS_DENSE ? shard : STAGE;
  STAGE.append(shard);
  box.append(band);
  if (!IS_DENSE) shard.style.gridArea = `1 / ${at + 1} / -1`;
  band.style.gridArea = `1 / ${at + 1}`;
  column.forEach((node, row) => {
    const card = element("button", { "class": "card", "data-node": node });
    // Leave one grid row free below the master to make room for arrows.
    card.style.gridArea = `${row ? row + 3 : 2} / ${at + 1}`;
    card.addEventListener("click", () => {
      choose(chosen === node ? null : node);
      if (chosen !== node) closeMenu();
      else if (HOST.actions) openMenu(node);
      else showDetails(true);
    });
    CARDS.set(node, card);
    box.append(card);
  });
  return band;
});
STAGE.classList.toggle("dense", IS_DENSE);
// Without replicas, the gap for arrows also has to hold the label of a wall.
const REPLICA_ROWS = ROWS_OF_CARDS > 1 ? `repeat(${ROWS_OF_CARDS - 1}, minmax(0, var(--card)))` : "1.2rem";
if (!IS_DENSE) STAGE.style.gridTemplateRows = `auto minmax(0, var(--card)) var(--channel) ${REPLICA_ROWS}`;
STAGE.style.setProperty("--columns", SHOWN.length);
// Notes about the nodes that are not displayed.
const ABSENT = (() => {
  const below = COLUMNS.length - SHOWN.length;
  const leftOut = CLUSTER.length - MEMBERS.length;
  return [
    below &&
      `${below} other ${plural(below, "shard", "shards")} without a failover ${plural(below, "is", "are")} not drawn`,
    leftOut && `${leftOut} other nodes are left out of this page (--nodes shows them)`,
  ].filter(Boolean);
})();
if (ABSENT.length) {
  const note = element("p", { class: "others" }, ABSENT.join("; "));
  if (!IS_DENSE) note.style.gridRow = Math.max(2, ROWS_OF_CARDS) + 3;
  STAGE.append(note);
}

// Returns true if the columns are too narrow for the full text of their banners.
const isNarrow = () => STAGE.clientWidth < SHOWN.length * (isPresentation() ? 20 : 14) * rem();

function drawBand(state, at, { is, label, runs }) {
  const lost = SHOWN[at].reduce((sum, node) => sum + state.nodes[node].lost, 0);
  BANDS[at].className = `band ${isOutage(is) ? "out" : (is ?? "")}`;
  const [word, slots] = runs.length ? slotsParts(runs) : ["", "no slots"];
  BANDS[at].replaceChildren(
    span("slots", optional(word), slots),
    " ",
    lost ? span("lost", `${lost.toLocaleString("en")} ${plural(lost, "write", "writes")} lost`) : "",
    " ",
    element("b", {}, label),
  );
}

// Draws a dashed line between adjacent columns that are in different partitions.
function drawWalls(state) {
  STAGE.querySelectorAll(".wall").forEach((wall) => wall.remove());
  if (!state.cut.size || IS_DENSE) return;
  const part = state.parts();
  const partOf = (column) => (column.every((node) => part[node] === part[column[0]]) ? part[column[0]] : null);
  SHOWN.slice(1).forEach((column, at) => {
    const [left, right] = [partOf(SHOWN[at]), partOf(column)];
    if (left === null || right === null || left === right) return;
    const wall = element("div", { class: "wall" }, element("b", {}, "cut"));
    wall.style.gridArea = `1 / ${at + 1} / -1`;
    STAGE.append(wall);
  });
}

// Returns the font size at which the shards of the dense layout roughly fill the stage.
function denseFontSize() {
  // The area of a shard in square ems, with some slack for rows that are not full.
  const area = 1.3 * 10 * (2 + 3 * ROWS_OF_CARDS);
  const size = Math.sqrt((STAGE.offsetWidth * STAGE.offsetHeight) / (SHOWN.length * area));
  return `clamp(0.85rem, ${size}px, 1.3rem)`;
}

function drawStage(state, step) {
  if (IS_DENSE) STAGE.style.fontSize = denseFontSize();
  STAGE.classList.toggle("narrow", isNarrow());
  SHOWN.forEach((column, at) => drawBand(state, at, bannerOf(state, column)));
  drawCards(state, step);
  drawWalls(state);
}
