// The stage, which is the main view of the cluster. It has one column per shard. Each column starts
// with a banner that shows the shard's slots and availability, followed by cards for the master and
// its replicas. Each card shows the node's failure flags and the failure reports that it has
// collected.

const STAGE = part("stage");
// If there are more than `COLUMNS_MAX` shards, only the active shards are shown. If there are still
// too many, the stage switches to a dense layout without arrows.
const IS_SIDE_BY_SIDE = document.body.classList.contains("two");
const COLUMNS_MAX = IS_SIDE_BY_SIDE ? 5 : 7;
// Quorums larger than this are shown as a count instead of one box per master.
const QUORUM_BOXES_MAX = 7;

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
const HAS_REPLICAS = SHOWN.some((column) => column.length > 1);
// The maximum number of flagged peers listed on a card. If there are more, the card shows counts
// instead.
const LISTED_MAX = IS_DENSE ? 2 : HAS_REPLICAS ? 3 : 4;
// In presentation mode, there is only room for one peer.
const listedMax = () => (isPresentation() ? 1 : LISTED_MAX);

// The maximum number of keys shown on a card.
const KEYS_MAX = 3;

// The node selected for the side panel, or null to show whichever node is active in the current
// step.
let chosen = null;

const CARDS = new Map();
const BANDS = SHOWN.map((column, at) => {
  const band = element("div", { class: "band" });
  const box = IS_DENSE ? element("div", { class: "shard" }, band) : STAGE;
  if (IS_DENSE) STAGE.append(box);
  else band.style.gridArea = `1 / ${at + 1}`;
  if (!IS_DENSE) STAGE.append(band);
  column.forEach((node, row) => {
    const card = element("button", { "class": "card", "data-node": node });
    // Leave one grid row free below the master to make room for arrows.
    if (!IS_DENSE) card.style.gridArea = `${row ? row + 3 : 2} / ${at + 1}`;
    card.addEventListener("click", () => {
      choose(chosen === node ? null : node);
      if (chosen === node) openMenu(node);
      else closeMenu();
    });
    CARDS.set(node, card);
    box.append(card);
  });
  return band;
});
STAGE.classList.add(IS_DENSE ? "dense" : SHOWN.length > (IS_SIDE_BY_SIDE ? 1 : 3) ? "tight" : "roomy");
STAGE.classList.toggle("deep", HAS_REPLICAS);
// The playground has less vertical space, so it switches to compact cards sooner.
STAGE.classList.toggle("low", !IS_DENSE && SHOWN.some((column) => column.length > (HOST.moved ? 2 : 3)));
STAGE.style.setProperty("--columns", SHOWN.length);
// Notes about the nodes that are not displayed.
const ABSENT = (() => {
  const below = COLUMNS.length - SHOWN.length;
  const leftOut = CLUSTER.length - MEMBERS.length;
  return [
    below && `${below} other ${plural(below, "shard", "shards")}: see the lanes below`,
    leftOut && `${leftOut} other nodes are left out of this page (--nodes shows them)`,
  ].filter(Boolean);
})();
// Put the notes in the side panel, where they do not overlap the arrows. The side-by-side layout
// has no panel, so it shows them on the stage.
if (ABSENT.length) (IS_SIDE_BY_SIDE ? STAGE : BOX.querySelector("aside")).prepend(element("p", { class: "others" }, ABSENT.join("; ")));

const WORDS = { silent: ["no pong:", "…"], suspect: ["PFAIL:", "?"], fail: ["FAIL:", "✕"] };

// Shows progress towards a quorum as one box per required master, or as a count if the quorum is
// large.
function quorumBoxes(kind, needed, taken, inFlight = []) {
  if (IS_DENSE || needed > QUORUM_BOXES_MAX) {
    const count = taken.length + inFlight.length;
    const isMore = count > needed;
    // Once the quorum is exceeded, show only the total to avoid text like "98 of 51".
    const text = !isMore ? `${count} of ${needed}` : kind === "vote" ? `by ${count}` : `${count} masters`;
    return [element("span", { class: "count" }, text)];
  }
  const free = Math.max(0, needed - taken.length - inFlight.length);
  const quorumBox = (state) => (node) =>
    element("span", { class: `quorum-box ${kind} ${state}` }, element("i", {}, nameOf(node)));
  return [
    ...taken.map(quorumBox("taken")),
    ...inFlight.map(quorumBox("coming")),
    ...Array.from({ length: free }, () => element("span", { class: `quorum-box ${kind}` })),
  ];
}

// Returns the badge for an unresponsive or flagged peer, including progress towards the quorum.
function peerBadge(state, node, about) {
  const { health, quorum, since } = state.nodes[node].peers.of(about);
  const [word, sign] = WORDS[health];
  const chip = element(
    "span",
    { class: `chip ${health}` },
    element("span", { class: "word" }, `${word} `),
    nameOf(about),
    ` ${sign}`,
  );
  if (health === "silent") {
    const fraction = Math.min(1, (state.time - since) / (RUN.nodes[node].timeout * 1000));
    chip.style.setProperty("--share", `${Math.round(100 * fraction)}%`);
  }
  // Real servers do not expose their failure reports.
  const reporters = health === "suspect" ? state.reportersOf(node, about) : quorum;
  const isCounted = !RUN.real && (health === "suspect" || quorum.length > 0);
  const counted = isCounted ? quorumBoxes("report", state.needed(node), reporters) : [];
  return element("span", { class: "peer-status" }, chip, ...counted);
}

// Returns badges that count the peers that are unresponsive, PFAIL and FAIL.
function summary(state, node, unhealthyPeers) {
  const counts = Object.keys(WORDS).map((health) => unhealthyPeers.filter((about) => state.peer({ node, about }).health === health).length);
  // Drop the word "nodes" when space is tight.
  const isShort = IS_DENSE || (isPresentation() && SHOWN.length > 3 && counts.filter(Boolean).length > 1);
  return Object.entries(WORDS).flatMap(([health, [word, sign]], at) => {
    const count = counts[at];
    const text = isShort ? `${count} ${sign}` : `${count} ${plural(count, "node", "nodes")} ${sign}`;
    return count ? [element("span", { class: `chip ${health}` }, element("span", { class: "word" }, `${word} `), text)] : [];
  });
}

function election(state, node) {
  const nodeState = state.election(node);
  if (!nodeState) return [];
  if (nodeState.phase === "waits") {
    const left = Math.max(0, nodeState.until - state.time);
    const prefix = STAGE.classList.contains("roomy") ? "election in" : "waits";
    const text = isPresentation() ? `waits ${seconds(left / 1000)}` : left ? `${prefix} ${duration(left)}` : "election now";
    return [
      element(
        "span",
        { class: "peer-status" },
        element("span", { class: "chip waits" }, text),
      ),
    ];
  }
  const coming = [...nodeState.given].filter((voter) => !nodeState.got.has(voter));
  const chip = element("span", { class: "chip vote" }, nodeState.phase === "won" ? "elected" : "votes");
  return [
    element("span", { class: "peer-status" }, chip, ...quorumBoxes("vote", state.needed(node), [...nodeState.got], coming)),
  ];
}

// Returns a label for a node that is isolated in one or both directions, or an empty string.
function isolation(state, node) {
  const others = MEMBERS.filter((other) => other !== node && state.nodes[other].up);
  if (!state.cut.size || !others.length) return "";
  const hears = others.some((other) => !state.isCut(other, node));
  const isHeard = others.some((other) => !state.isCut(node, other));
  if (!hears && !isHeard) return "isolated";
  if (!hears) return "inbound blocked";
  return isHeard ? "" : "outbound blocked";
}

// Returns the details for a running node's card, most important first. Presentation mode shows only
// the first group.
function cardDetails(state, node, unhealthyPeers) {
  const nodeState = state.nodes[node];
  const badges = unhealthyPeers.length > listedMax() ? summary(state, node, unhealthyPeers) : unhealthyPeers.map((about) => peerBadge(state, node, about));
  const all = [election(state, node), badges, keyBadges(nodeState, state.own(node).master)].filter(({ length }) => length);
  return (isPresentation() ? all.slice(0, 1) : all).flat();
}

function drawCard(state, node, isActing) {
  const card = CARDS.get(node);
  const nodeState = state.nodes[node];
  const { master, epoch } = state.own(node);
  const home = COLUMNS.find((column) => column.includes(node));
  const role =
    master === null ? "master" : home.includes(master) ? "replica" : `replica of ${nameOf(master)}`;
  const tag = nodeState.up ? isolation(state, node) : "";
  card.className = `card ${nodeState.up ? (master === null ? "master" : "replica") : "gone"}`;
  card.classList.toggle("acting", isActing);
  card.setAttribute("aria-pressed", chosen === node);
  const unhealthyPeers = nodeState.up ? state.unhealthyPeers(node) : [];
  card.classList.toggle("busy", unhealthyPeers.length > 1);
  card.classList.toggle("electing", Boolean(nodeState.up && nodeState.election));
  const content = element(
    "span",
    { class: "content" },
    element(
      "span",
      { class: "name" },
      element("b", {}, nameOf(node)),
      " ",
      element("span", { class: "role" }, nodeState.up ? role : downLabel(nodeState.how)),
      nodeState.up && !IS_DENSE ? element("small", {}, `epoch ${epoch}`) : "",
      tag ? element("span", { class: "tag" }, tag) : "",
    ),
    ...(nodeState.up ? cardDetails(state, node, unhealthyPeers) : []),
  );
  card.replaceChildren(content, ...(nodeState.up && RINGS.has(node) ? [ringsOf.get(node)] : []));
}

// Returns a badge for each tracked key and its value. Badges on replicas are paler because they are
// copies.
function keyBadges({ keys }, master) {
  if (!keys.size || IS_DENSE) return [];
  const badge = ([key, value]) => element("span", { class: "key" }, element("b", {}, key), " ", value);
  return [element("span", { class: `keys ${master === null ? "" : "copy"}` }, ...[...keys].slice(0, KEYS_MAX).map(badge))];
}

function drawBand(state, at, { is, owners }) {
  const lost = SHOWN[at].reduce((sum, node) => sum + state.nodes[node].lost, 0);
  BANDS[at].className = `band ${is !== null && isOutage(is) ? "out" : ""}`;
  const [word, slots] = is === null ? ["", "no slots"] : slotsParts(slotsOwnedBy(state, owners));
  BANDS[at].replaceChildren(
    element("span", {}, element("span", { class: "word" }, word), slots),
    " ",
    element("b", {}, is ?? ""),
    " ",
    lost ? element("span", { class: "lost" }, `${lost.toLocaleString("en")} ${plural(lost, "write", "writes")} lost`) : "",
  );
}

// Draws a dashed line between adjacent columns that are in different partitions.
function drawWalls(state) {
  STAGE.querySelectorAll(".wall").forEach((wall) => wall.remove());
  if (!state.cut.size || IS_DENSE) return;
  const part = state.parts();
  const partOf = (column) =>
    column.every((node) => part[node] === part[column[0]]) ? part[column[0]] : null;
  SHOWN.slice(1).forEach((column, at) => {
    const [left, right] = [partOf(SHOWN[at]), partOf(column)];
    if (left === null || right === null || left === right) return;
    const wall = element("div", { class: "wall" }, element("b", {}, "cut"));
    wall.style.gridArea = `1 / ${at + 1} / -1`;
    STAGE.append(wall);
  });
}

function drawStage(state, step) {
  const acting = step ? new Set(step.nodes) : new Set();
  CARDS.forEach((_, node) => drawCard(state, node, acting.has(node)));
  const all = services(state);
  SHOWN.forEach((column, at) => drawBand(state, at, all[COLUMNS.indexOf(column)]));
  drawWalls(state);
}
