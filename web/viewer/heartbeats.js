// Visualises heartbeats. Each card has one ring per peer, which fills up towards the node timeout
// and resets when a packet arrives. Pings and pongs are animated as dots that travel between rings.

// The maximum number of rings that fit on a card.
const RINGS_MAX = 11;
const HAS_RINGS = !IS_DENSE && !IS_SIDE_BY_SIDE && MEMBERS.length <= RINGS_MAX + 1;
// The minimum duration of a message's animation, in milliseconds. Real latency is too short to see.
const MIN_FLIGHT_MS = 450;

// The ring elements, indexed by node and then by peer.
const RINGS = new Map();
const ringOf = (node, about) => RINGS.get(node)?.get(about);
if (HAS_RINGS) {
  const abbreviate = abbreviator(MEMBERS);
  const ring = (about) => {
    // A small ring has room for two characters.
    const short = abbreviate(about).length > 2 ? "" : abbreviate(about);
    return element("span", { "class": "ring", "data-short": short }, element("span", {}, nameOf(about)));
  };
  for (const node of CARDS.keys()) {
    RINGS.set(node, new Map(MEMBERS.filter((about) => about !== node).map((about) => [about, ring(about)])));
  }
}

// The container element for each card's rings. The rings are hidden from screen readers because the
// badges have the same information.
const ringsOf = new Map(
  [...RINGS].map(([node, rings]) => [
    node,
    element("span", { "class": "rings", "aria-hidden": "true" }, ...rings.values()),
  ]),
);

// The heartbeats loaded so far: receive times for each pair of nodes, and all packets ordered by
// send time.
let heartbeats = { from: 0, heard: new Map(), flights: [] };

function setHeartbeats({ from, beats, answers, unheard }) {
  const heard = new Map();
  const read = [...beats, ...answers].sort((a, b) => a[0] - b[0]);
  for (const [at, to, by] of read) {
    const pair = `${to} ${by}`;
    if (!heard.has(pair)) heard.set(pair, []);
    heard.get(pair).push(at);
  }
  const flights = [
    ...beats.map(([at, to, by, sent]) => ({ sent, at, to, by, is: "ping" })),
    ...answers.map(([at, to, by, sent]) => ({ sent, at, to, by, is: "answer" })),
    ...unheard.map(([sent, to, by]) => ({ sent, at: null, to, by, is: "unheard" })),
  ];
  heartbeats = { from, heard, flights: flights.sort((a, b) => a.sent - b.sent) };
}

// Returns the time at which a node last received a heartbeat from a peer, or null if no heartbeats
// are loaded.
function silentSince(node, about, now) {
  if (!heartbeats.flights.length) return null;
  const times = heartbeats.heard.get(`${node} ${about}`) ?? [];
  return times[firstWhere(times, (at) => at > now) - 1] ?? heartbeats.from;
}

// Animations are drawn on a canvas overlay because repainting the cards on every frame is too slow.
const CANVAS = element("canvas", { "class": "overlay", "aria-hidden": "true" });
if (HAS_RINGS) STAGE.append(CANVAS);
const CONTEXT = CANVAS.getContext("2d");
let colours = {};

// Ring positions are cached between full redraws because layout queries are expensive.
let positions = new Map();

// Returns the centre of an element in stage coordinates.
function middle(of) {
  const [box, stage] = [of.getBoundingClientRect(), STAGE.getBoundingClientRect()];
  return [box.left + box.width / 2 - stage.left, box.top + box.height / 2 - stage.top];
}

// Returns the centre and radius of a ring. A node that is down has no rings, so this returns the
// centre of its card and a radius of 0.
function ringPosition(node, about) {
  const ring = ringOf(node, about);
  if (!positions.has(ring)) {
    const [x, y] = middle(ring.isConnected ? ring : CARDS.get(node));
    positions.set(ring, { x, y, radius: ring.getBoundingClientRect().width / 2 });
  }
  return positions.get(ring);
}

// Clears the canvas. Also refreshes its size and colours if the layout cache has been reset.
function clearCanvas() {
  const scale = devicePixelRatio;
  if (!positions.size) {
    [CANVAS.width, CANVAS.height] = [STAGE.clientWidth * scale, STAGE.clientHeight * scale];
    const style = getComputedStyle(document.documentElement);
    colours = Object.fromEntries(
      ["paper", "ok", "accent", "pfail-ink"].map((name) => [name, style.getPropertyValue(`--${name}`)]),
    );
  }
  CONTEXT.setTransform(scale, 0, 0, scale, 0, 0);
  CONTEXT.clearRect(0, 0, CANVAS.width, CANVAS.height);
}

function drawArc({ x, y, radius }, fraction, colour, width) {
  if (!radius || fraction <= 0) return;
  CONTEXT.beginPath();
  CONTEXT.strokeStyle = colour;
  CONTEXT.lineWidth = width * radius;
  CONTEXT.arc(x, y, radius * (1 - width / 2), -Math.PI / 2, (2 * Math.min(1, fraction) - 0.5) * Math.PI);
  CONTEXT.stroke();
}

// The messages currently being animated. Times are wall-clock milliseconds.
let flying = [];

function drawFlying() {
  const now = performance.now();
  const radius = 0.28 * rem();
  flying = isPlaying() ? flying.filter(({ began, durationMs }) => now < began + durationMs) : [];
  for (const { from, to, began, durationMs, is } of flying) {
    const fraction = (now - began) / durationMs;
    // Undelivered pings fade out before they reach the receiver.
    const progress = is === "unheard" ? 0.7 * fraction : fraction;
    CONTEXT.globalAlpha = is === "unheard" ? 1 - fraction : 1;
    CONTEXT.beginPath();
    CONTEXT.arc(from.x + progress * (to.x - from.x), from.y + progress * (to.y - from.y), radius, 0, 2 * Math.PI);
    CONTEXT.fillStyle = colours[{ ping: "accent", answer: "paper", unheard: "pfail-ink" }[is]];
    CONTEXT.fill();
    CONTEXT.lineWidth = 2;
    CONTEXT.strokeStyle = colours[is === "unheard" ? "pfail-ink" : "accent"];
    CONTEXT.stroke();
  }
  CONTEXT.globalAlpha = 1;
}

// Draws the rings and the messages in flight. `hasChanged` is true if the cards were redrawn.
function drawRings(state, hasChanged) {
  if (!HAS_RINGS) return;
  if (hasChanged) {
    positions = new Map();
    // Change all classes before the first measurement, so that the layout is computed only once.
    for (const [node, rings] of RINGS) {
      for (const [about, ring] of rings) {
        const { known, health } = state.peer({ node, about });
        ring.className = `ring ${known ? health : "unknown"}`;
      }
    }
  }
  clearCanvas();
  for (const [node, rings] of RINGS) {
    const nodeState = state.nodes[node];
    if (!nodeState.up) continue;
    const timeout = RUN.nodes[node].timeout * 1000;
    for (const about of rings.keys()) {
      const { health, since } = nodeState.peers.of(about);
      const position = ringPosition(node, about);
      if (health === "silent") drawArc(position, (state.time - since) / timeout, colours["pfail-ink"], 0.2);
      const heard = health === "well" ? silentSince(node, about, state.time) : null;
      if (heard !== null) drawArc(position, (state.time - heard) / timeout, colours.ok, 0.13);
    }
  }
  drawFlying();
}

// Starts animating the messages sent between `from` and `to`. `rate` is in virtual microseconds per
// real millisecond.
function fly(from, to, rate) {
  if (reducedMotion.matches || !HAS_RINGS) return;
  const { flights } = heartbeats;
  const began = performance.now();
  for (let at = firstWhere(flights, ({ sent }) => sent > from); at < flights.length && flights[at].sent <= to; at++) {
    const { sent, at: read, to: reader, by, is } = flights[at];
    if (!ringOf(by, reader) || !ringOf(reader, by)) continue;
    const durationMs = Math.max(MIN_FLIGHT_MS, read === null ? 0 : (read - sent) / rate);
    flying.push({ from: ringPosition(by, reader), to: ringPosition(reader, by), began, durationMs, is });
  }
}
