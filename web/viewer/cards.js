// The contents of a node's card: its role, its failure flags with their quorums, its election, its
// links and its keys. A card that is too small for all of them uses a shorter form.

// Quorums larger than this are shown as a count instead of one box per master.
const QUORUM_BOXES_MAX = 7;
// The maximum number of flagged peers listed on a card. If there are more, the card shows counts.
const LISTED_MAX = IS_DENSE ? 2 : 4;
// The maximum number of keys shown on a card.
const KEYS_MAX = 3;

// The forms of a card, from the longest to the shortest. `style` lists CSS classes, `listed` limits
// the peers that are named, and `groups` limits the kinds of details. Only the complete form
// repeats the cluster state, which the banners show for the masters.
const FORMS = [
  { style: "", isComplete: true },
  { style: "" },
  { style: "terse" },
  { style: "terse", listed: 1 },
  { style: "terse inline", listed: 1 },
  { style: "terse inline", listed: 1, groups: 3 },
  { style: "terse inline tiny", listed: 1, groups: 3 },
  { style: "terse inline", listed: 1, groups: 1 },
  { style: "terse inline tiny", listed: 1, groups: 1 },
  { style: "terse inline bare", listed: 0, groups: 1 },
  { style: "terse inline bare tiny", listed: 0, groups: 1 },
];

const WORDS = { silent: ["no pong:", "…"], suspect: ["PFAIL:", "?"], fail: ["FAIL:", "✕"] };

const span = (name, ...children) => element("span", { class: name }, ...children);
// Text that the shorter forms omit.
const optional = (text) => span("word", text);

// Shows progress towards a quorum as one box per required master, or as a count if the quorum is
// large.
function quorumBoxes(kind, needed, taken, inFlight = []) {
  const count = taken.length + inFlight.length;
  if (IS_DENSE || needed > QUORUM_BOXES_MAX) {
    // Once the quorum is exceeded, show only the total to avoid text like "98 of 51".
    return span("count", count <= needed ? `${count} of ${needed}` : `by ${count}`);
  }
  const quorumBox = (state) => (node) => span(`quorum-box ${kind} ${state}`, element("i", {}, nameOf(node)));
  return span(
    "quorum",
    ...taken.map(quorumBox("taken")),
    ...inFlight.map(quorumBox("coming")),
    ...Array.from({ length: Math.max(0, needed - count) }, () => span(`quorum-box ${kind}`)),
    count < needed ? span("tally", `${count}/${needed}`) : "",
  );
}

// Returns the badge for an unresponsive or flagged peer, including progress towards the quorum.
function peerBadge(state, node, about) {
  const { health, quorum, needed, since } = state.peer({ node, about });
  const [word, sign] = WORDS[health];
  const chip = span(`chip ${health}`, optional(`${word} `), `${nameOf(about)} ${sign}`);
  if (health === "silent") {
    const fraction = Math.min(1, (state.time - since) / (RUN.nodes[node].timeout * 1000));
    chip.style.setProperty("--share", `${Math.round(100 * fraction)}%`);
  }
  const reporters = health === "suspect" ? state.reportersOf(node, about) : quorum;
  // Real servers do not expose their failure reports.
  const isCounted = !RUN.real && (health === "suspect" || quorum.length > 0);
  return span("peer-status", chip, isCounted ? quorumBoxes("report", needed ?? state.needed(node), reporters) : "");
}

// Returns a badge for each unresponsive or flagged peer, or counts if there are more than `listed`.
// If `listed` is 0, only the most severe flag is shown.
function flagBadges(state, node, listed) {
  const peers = state.unhealthyPeers(node);
  if (peers.length <= listed) return peers.map((about) => peerBadge(state, node, about));
  const badges = Object.entries(WORDS)
    .toReversed()
    .flatMap(([health, [word, sign]]) => {
      const some = peers.filter((about) => state.peer({ node, about }).health === health);
      const subject = some.length === 1 ? [nameOf(some[0])] : [`${some.length}`, optional(" nodes")];
      return some.length ? [span(`chip ${health}`, optional(`${word} `), ...subject, ` ${sign}`)] : [];
    });
  return listed ? badges : badges.slice(0, 1);
}

function electionBadges(state, node) {
  const election = state.election(node);
  if (!election) return [];
  const { phase, until, given, got } = election;
  if (phase === "waits") {
    const left = until - state.time;
    return [
      span(
        "chip waits",
        ...(left > 0 ? [optional("election "), `in ${duration(left)}`] : ["election", optional(" due")]),
      ),
    ];
  }
  const coming = [...given].filter((voter) => !got.has(voter));
  const chip = span("chip vote", phase === "won" ? "elected" : "votes");
  return [span("peer-status", chip, quorumBoxes("vote", state.needed(node), [...got], coming))];
}

// Returns a label for a node's cut links, or an empty string. `parts` is the partition of each
// node.
function linkLabel(state, node, parts) {
  const others = running(state).filter((other) => other !== node);
  if (!others.length) return "";
  const hears = others.some((other) => !state.isCut(other, node));
  const isHeard = others.some((other) => !state.isCut(node, other));
  if (!hears && !isHeard) return "isolated";
  if (!hears || !isHeard) return `${hears ? "outbound" : "inbound"} blocked`;
  const cut = others.filter((other) => state.isCut(node, other) || state.isCut(other, node));
  const inside = cut.filter((other) => parts[other] === parts[node]);
  if (inside.length) return inside.length > 1 ? `${inside.length} links cut` : `cut: ${nameOf(inside[0])}`;
  // A wall or the label "isolated" shows most partitions, but not one that divides a shard.
  const isGroup = (other) => MEMBERS.some((third) => third !== other && parts[third] === parts[other]);
  const dividesShard = columnOf(node).some((other) => parts[other] !== parts[node] && isGroup(other));
  return dividesShard ? `side ${parts[node] + 1}` : "";
}

// Returns a badge for each tracked key and its value. Badges on replicas are paler because they are
// copies.
function keyBadges(state, node) {
  const { keys } = state.nodes[node];
  if (!keys.size || IS_DENSE) return [];
  const badge = ([key, value]) => span("key", element("b", {}, key), " ", value);
  return [span(`keys ${state.isMaster(node) ? "" : "copy"}`, ...[...keys].slice(0, KEYS_MAX).map(badge))];
}

// Returns the details for a running node's card, most important first.
function cardDetails(state, node, parts, { listed = LISTED_MAX, groups, isComplete }) {
  const link = parts && linkLabel(state, node, parts);
  const all = [
    electionBadges(state, node),
    flagBadges(state, node, listed),
    link ? [span("tag", link)] : [],
    keyBadges(state, node),
    isComplete && !state.nodes[node].ok ? [span("tag refusing", "refuses clients")] : [],
  ];
  return all
    .filter(({ length }) => length)
    .slice(0, groups)
    .flat();
}

function drawCard(state, node, { isActing, parts, form }) {
  const card = CARDS.get(node);
  const { up, how, isStarting } = state.nodes[node];
  const { master, epoch } = state.own(node);
  const kind = !up ? "gone" : isStarting ? "starting" : master === null ? "master" : "replica";
  const column = columnOf(node);
  // The column implies the master only until a failover. The name can be omitted within a shard.
  const of = kind === "replica" && master !== column[0] ? ` of ${nameOf(master)}` : "";
  const role = span("role", up ? kind : downLabel(how), column.includes(master) ? optional(of) : of);
  card.className = `card ${kind} ${form.style} ${isActing ? "acting" : ""}`;
  card.setAttribute("aria-pressed", chosen === node);
  const epochLabel = up && !isStarting && !IS_DENSE ? element("small", {}, `epoch ${epoch}`) : "";
  const name = span("name", element("b", {}, nameOf(node)), " ", role, epochLabel);
  const facts = span("facts", name, ...(up ? cardDetails(state, node, parts, form) : []));
  card.replaceChildren(span("content", facts, (up && ringsOf.get(node)) || ""));
}

function overflows(node) {
  const { scrollWidth, scrollHeight, clientWidth, clientHeight } = CARDS.get(node).querySelector(".facts");
  return scrollHeight > clientHeight + 1 || scrollWidth > clientWidth + 1;
}

// Draws every card in the longest form that fits. All cards are measured together, so the browser
// computes the layout only once per form.
function drawCards(state, step) {
  const acting = new Set(step?.nodes);
  const parts = state.cut.size ? state.parts() : null;
  // Presentation mode shrinks its text only as a last resort.
  const forms = FORMS.filter(({ style }) => !isPresentation() || !style.includes("tiny") || style.includes("bare"));
  let nodes = [...CARDS.keys()];
  for (const form of forms) {
    for (const node of nodes) drawCard(state, node, { isActing: acting.has(node), parts, form });
    nodes = IS_DENSE ? [] : nodes.filter(overflows);
  }
}
