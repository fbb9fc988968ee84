// Draws the messages, slot moves and role changes of a step as arrows between cards. Arrows are
// routed through the gap between the masters and the replicas (the "channel") so that they never
// cover a card. The arrow for an undelivered message ends in a cross.

const ARROWS = svgElement("svg", { "class": "arrows", "aria-hidden": "true" });
if (!IS_DENSE) STAGE.append(ARROWS);

// Returns the receivers of a vote request or a vote that are cut off from the sender. Deliveries
// are not recorded for real servers, but the state of the network is.
function cutReceivers({ is, events: [{ node, to, voters }] }, state) {
  const receivers = is === "election" ? voters : is === "vote" ? [to] : [];
  return receivers.filter((receiver) => state.isCut(node, receiver));
}

// Returns the arrow for a step as `{ from, to, missed, text, kind }`, or null if it has none.
// `missed` lists the nodes that do not receive the message in time.
function messageOf(step, state) {
  const [event] = step.events;
  const events = step.events.filter(({ is }) => is === step.is);
  const all = (field) => unique(events.flatMap((event) => event[field] ?? []));
  const about = all("about")
    .sort((a, b) => a - b)
    .map(nameOf)
    .join(" ");
  const missed = RUN.real ? cutReceivers(step, state) : all("missed");
  const wasHeld = event.sent === undefined ? "" : ` · ${duration(event.at - event.sent)} late`;
  switch (step.is) {
    case "suspect": {
      // Only draw a blocked ping or pong if the suspected node is still running.
      const direction = events.filter(({ broken, about }) => broken && state.nodes[about].up);
      if (!direction.length) return null;
      const [pingers, responders] = ["node", "about"].map((end) => unique(direction.map((event) => event[end])));
      return direction[0].broken === "ping"
        ? { from: pingers, to: [], missed: responders, text: "ping", kind: "none" }
        : { from: responders, to: [], missed: pingers, text: "pong", kind: "none" };
    }
    case "reported":
      return { from: all("by"), to: all("node"), missed, text: `PFAIL ${about}${wasHeld}`, kind: "suspect" };
    case "unheard":
      return { from: all("by"), to: [], missed: all("node"), text: `PFAIL ${about}`, kind: "suspect" };
    case "fail": {
      const [from, to] = event.by === null ? [[event.node], []] : [[event.by], all("node")];
      return { from, to, missed, text: `FAIL ${about}${wasHeld}`, kind: "fail" };
    }
    case "election": {
      const voters = event.voters.filter((to) => to !== event.node && state.nodes[to].up);
      const to = voters.filter((voter) => !missed.includes(voter));
      return { from: [event.node], to, missed, text: "vote request", kind: "vote" };
    }
    case "vote": {
      const to = all("to").filter((to) => !missed.includes(to));
      return { from: all("node"), to, missed, text: "vote", kind: "vote" };
    }
    case "denied":
      return { from: all("node"), to: all("to"), missed, text: "refused", kind: "none" };
    case "slots": {
      const moved = events.flatMap(({ runs }) => runs);
      const text = slotsText(new SlotMap().with(moved, event.node).of(event.node));
      return { from: all("from"), to: [event.node], missed, text, kind: "none" };
    }
    case "moves-at-once":
      return event.begins ? { from: [event.from], to: [event.to], missed, text: "keys", kind: "none" } : null;
    case "migrated":
      return { from: [event.node], to: [event.to], missed, text: "replicates", kind: "none" };
    case "role":
      return { from: [event.node], to: [event.master], missed, text: "replicates", kind: "none" };
    default:
      return null;
  }
}

// Returns the point and side at which an arrow attaches to a node's card. If the node has no card,
// the arrow attaches to the right edge of the stage.
function port(node, shift, channel) {
  const card = CARDS.get(node);
  if (!card) return { x: STAGE.clientWidth - 4, y: channel, side: 0, end: STAGE.clientWidth + 8 };
  const row = columnOf(node).indexOf(node);
  const x = card.offsetLeft + card.offsetWidth * (0.5 + shift);
  if (row === 0) return { x, y: card.offsetTop + card.offsetHeight, side: -1 };
  if (row === 1) return { x, y: card.offsetTop, side: 1 };
  // Arrows to replicas in lower rows go through the gap to the left of the column.
  return {
    x: card.offsetLeft - Math.min(0.85 * rem(), 0.06 * card.offsetWidth),
    y: card.offsetTop + card.offsetHeight / 2,
    side: 0,
    end: card.offsetLeft,
  };
}

// Returns the SVG path from an arrow's attachment point to the gap between the masters and the
// replicas.
const toChannel = ({ x, y, end }, channel) =>
  end === undefined ? `M${x} ${y}V${channel}` : `M${end} ${y}H${x}V${channel}`;
const fromChannel = ({ x, y, end }, channel) => `M${x} ${channel}V${y}${end === undefined ? "" : `H${end}`}`;

function arrowHead({ x, y, side, end }) {
  const size = 0.4 * rem();
  if (side === 0) return `M${end} ${y}l${-size} ${-size}v${2 * size}z`;
  return `M${x} ${y}l${-size} ${-side * 1.6 * size}h${2 * size}z`;
}

// Returns the x coordinate where the arrow for an undelivered message ends. The arrow stops at the
// first partition line, or at the receiver's column if there is none.
function deadEnd(start, { x }) {
  const walls = [...STAGE.querySelectorAll(".wall")].map((wall) => wall.offsetLeft);
  const between = walls.filter((wall) => (wall - start.x) * (wall - x) < 0);
  const [first] = between.sort((a, b) => Math.abs(a - start.x) - Math.abs(b - start.x));
  const direction = Math.sign(x - start.x);
  return first === undefined ? x : first - direction * 16;
}

const cross = (x, y) => `M${x - 6} ${y - 6}l12 12M${x - 6} ${y + 6}l12 -12`;

// Returns the y coordinate of the gap between the masters and the replicas.
function channelLevel() {
  const masters = SHOWN.map(([master]) => CARDS.get(master));
  const top = Math.max(...masters.map((card) => card.offsetTop + card.offsetHeight));
  const below = SHOWN.flatMap((column) => column.slice(1, 2)).map((node) => CARDS.get(node).offsetTop);
  return below.length ? (top + Math.min(...below)) / 2 : top + 1.1 * rem();
}

// Adds a label on top of the arrow, centred at `middle`. If it would hide one of the arrow's
// `tips`, it moves beside them.
function addLabel(group, text, middle, y, tips) {
  const label = svgElement("text", { y, "text-anchor": "middle", "dominant-baseline": "central" }, text);
  group.append(label);
  const { width, height } = label.getBBox();
  const reach = width / 2 + 20;
  const isFree = (x) =>
    x >= reach - 10 && x <= STAGE.clientWidth - reach + 10 && tips.every((tip) => Math.abs(tip - x) >= reach - 1);
  const places = [middle, ...tips.flatMap((tip) => [tip - reach, tip + reach])].filter(isFree);
  const [x = middle] = places.sort((a, b) => Math.abs(a - middle) - Math.abs(b - middle));
  // Keep the label inside the stage.
  const left = Math.max(0, Math.min(STAGE.clientWidth - width - 20, x - width / 2 - 10));
  label.setAttribute("x", left + width / 2 + 10);
  label.before(
    svgElement("rect", { x: left, y: y - height / 2 - 2, width: width + 20, height: height + 4, rx: height / 2 + 2 }),
  );
}

function drawMessages(state, step) {
  if (IS_DENSE) return;
  ARROWS.replaceChildren();
  const message = step && messageOf(step, state);
  if (!message?.from.length || !SHOWN.length) return;
  const { from, to, missed, text, kind } = message;
  const channel = channelLevel();
  // Nodes that have no card share a single arrow endpoint.
  const endpoints = (nodes) => unique(nodes.map((node) => (CARDS.has(node) ? node : null)));
  const senders = endpoints(from);
  const isOther = (node) => !senders.includes(node);
  const starts = senders.map((node) => port(node, 0.12, channel));
  const ends = endpoints(to)
    .filter(isOther)
    .map((node) => port(node, -0.12, channel));
  const [start] = starts;
  const dead = endpoints(missed)
    .filter(isOther)
    .map((node) => deadEnd(start, port(node, -0.12, channel)));
  if (!ends.length && !dead.length) return;
  const reached = [...starts, ...ends].map(({ x }) => x);
  const [left, right] = [Math.min(...reached), Math.max(...reached)];
  const [first, last] = [Math.min(start.x, ...dead), Math.max(start.x, ...dead)];
  const group = svgElement("g", { class: `message ${kind}` });
  const line = (name, d) => group.append(svgElement("path", { class: name, d }));
  line("line", starts.map((port) => toChannel(port, channel)).join(""));
  if (ends.length) {
    line("line", `M${left} ${channel}H${right}${ends.map((end) => fromChannel(end, channel)).join("")}`);
    line("head", ends.map(arrowHead).join(""));
  }
  if (dead.length) {
    line("line held", `M${first} ${channel}H${last}`);
    line(
      "cross",
      unique(dead)
        .map((x) => cross(x, channel))
        .join(""),
    );
  }
  ARROWS.append(group);
  const middle = ends.length ? (left + right) / 2 : (start.x + dead[0]) / 2;
  addLabel(group, text, middle, channel, [...ends.map(({ x }) => x), ...dead]);
}
