// Draws the timeline. It has one lane per node that shows the node's failure flags, and further
// lanes that show client availability. Messages are drawn as arrows.

const TIMELINE = part("lanes");
part("timeline").classList.toggle("many", MEMBERS.length > 8);
const positionAt = ({ at, count }) => positionOfCount(INDEX, at, count);
const pointAt = (at) => ({ at, count: countAt(at) });

// One lane per workload, showing its outages and its lost writes.
const WORKLOAD_LANES = RUN.workloads.map(({ name, outages, lost }) => {
  const change = (at, is) => ({ ...pointAt(Math.max(at, RUN.zero)), is, text: is === "served" ? "" : "outage" });
  const changes = outages.flatMap(([from, to]) => [change(from, "down"), change(to, "served")]);
  return { name, history: [{ at: RUN.zero, count: 0, is: "served", text: "" }, ...changes], lost };
});

const shortened = (name) => (name.length > 9 ? `${name.slice(0, 8)}…` : name);

// The timeline's dimensions in pixels, recomputed on every resize.
let layout = null;

function measure() {
  const unit = rem();
  const count = Math.max(1, MEMBERS.length);
  const lane = Math.min(2, getComputedStyle(TIMELINE).getPropertyValue("--lanes") / count) * unit;
  const left = (WORKLOAD_LANES.length ? 4.2 : 3.2) * unit;
  const top = (lane ? 1.9 : 1.6) * unit;
  const service = ((lane ? 1.1 : 0.8) * unit) / Math.max(2, COLUMNS.length);
  const clients = top + (lane ? count * lane + 0.3 * unit : 0);
  const workloadTop = clients + COLUMNS.length * service + 0.15 * unit;
  const bottom = workloadTop + WORKLOAD_LANES.length * unit;
  const [width, height] = [TIMELINE.clientWidth - left - 2, bottom + (lane ? 1.3 : 0.3) * unit];
  return { unit, lane, left, width, top, service, clients, workloadTop, bottom, height };
}

const across = (position) => layout.left + position * layout.width;
const laneTop = (node) => layout.top + MEMBERS.indexOf(node) * layout.lane;

// The font size for lanes, in rem.
const SMALL = 0.8;

// Returns an array with a single text element, or an empty array if the text does not fit.
function label(text, { x, y, space, ...attributes }) {
  const fits = text.length * 0.56 * SMALL * layout.unit < space;
  return fits ? [svgElement("text", { x, y, "font-size": `${SMALL}rem`, ...attributes }, text)] : [];
}

// Returns the shapes for one segment of a lane. Outages are striped so that they can be recognised
// without relying on colour.
function bar({ is, text }, x, y, width, height) {
  const rect = svgElement("rect", { class: `bar ${is}`, x, y, width, height });
  if (!isOutage(is)) return [rect];
  const stripes = svgElement("path", {
    "class": "stripes",
    "d": `M${x} ${y + height / 2}h${width}`,
    "stroke-width": height,
  });
  [rect, stripes].forEach((shape) => shape.append(svgElement("title", {}, capitalise(text))));
  return [rect, stripes];
}

// Returns the segments of a lane. Each one extends to the start of the next.
function bars(history, top, height, { withText = true } = {}) {
  return history.flatMap((change, at) => {
    const from = across(at ? positionAt(change) : 0);
    const to = at + 1 < history.length ? across(positionAt(history[at + 1])) : across(1);
    if (to - from < 0.3) return [];
    const drawn = bar(change, from, top, to - from, height);
    if (!withText) return drawn;
    const text = label(change.text, {
      x: from + 5,
      y: top + height / 2,
      space: to - from - 8,
      class: `on-${change.is}`,
    });
    return [...drawn, ...text];
  });
}

// The shapes that are hidden until the clock reaches them, or until they have been seen.
let laterShapes = [];

// Finds the event that caused a batch of writes to be lost. The batch is only shown as lost once
// playback reaches that event.
const lossOf = (last, writes) => {
  const losses = EVENTS.filter(({ is, at }) => is === "lost" && at >= last);
  return losses.find((event) => event.writes === writes) ?? losses[0];
};

// Highlights the periods whose acknowledged writes were later lost.
function drawLost({ lost }, top, height) {
  return lost.flatMap(([first, last, writes]) => {
    const [from, to] = [first, last].map((at) => across(positionAt(pointAt(Math.max(at, RUN.zero)))));
    const width = Math.max(4, to - from);
    const count = `${writes.toLocaleString("en")} lost`;
    const rect = svgElement(
      "rect",
      { class: "bar lost", x: from, y: top, width, height },
      svgElement("title", {}, `${count}: acknowledged with OK, but later discarded`),
    );
    const shapes = [rect, ...label(count, { x: from + 5, y: top + height / 2, space: width - 8, class: "on-lost" })];
    const loss = lossOf(last, writes);
    if (loss) shapes.forEach((shape) => (shape.dataset.lost = positionAt(pointAt(loss.at)) - 1e-6));
    return shapes;
  });
}

const laneName = (text, y, attributes) => label(text, { x: 0, y, space: Infinity, class: "lane", ...attributes });

function drawLanes() {
  const { lane, unit } = layout;
  if (!lane) return [];
  const every = Math.ceil((0.74 * unit) / lane);
  return MEMBERS.flatMap((node, at) => [
    ...(at % every ? [] : laneName(nameOf(node), laneTop(node) + lane / 2, { "data-node": node })),
    ...bars(LANES.get(node), laneTop(node), lane - Math.min(2, 0.15 * lane), { withText: lane >= 0.95 * unit }),
  ]);
}

// The failure reports that counted towards a quorum.
const COUNTED = (() => {
  const latest = new Map();
  const counted = new Set();
  for (const event of EVENTS) {
    const key = (by) => `${event.node} ${event.about} ${by}`;
    if (event.is === "reported") latest.set(key(event.by), event);
    if (event.is === "fail") event.reporters.forEach((by) => counted.add(latest.get(key(by))));
  }
  return counted;
})();

// Returns the messages of an event as `{ from, to, isLost }`.
function messagesOf(event) {
  const { node, by, to } = event;
  const lost = (event.missed ?? []).map((to) => ({ from: node, to, isLost: true }));
  switch (event.is) {
    case "reported":
      // To avoid clutter in larger clusters, only draw the reports that counted towards a quorum.
      return CLUSTER.length <= SUSPECTS_MAX || COUNTED.has(event) ? [{ from: by, to: node }] : [];
    case "unheard":
      return [{ from: by, to: node, isLost: true }];
    case "fail":
      return by === null ? lost : [{ from: by, to: node }];
    case "vote":
      // The delivery of a real server's vote is not recorded.
      if (RUN.real) return [];
      return lost.length ? lost : [{ from: node, to }];
    case "slots":
      return event.from === null ? [] : [{ from: event.from, to: node }];
    case "election":
      return lost;
    default:
      return [];
  }
}

// Draws messages as arrows between lanes. The arrow is slanted if the message was delayed, and ends
// in a cross if the message was not delivered.
function drawMessageArrows() {
  if (CLUSTER.length > UNGROUPED_MAX || !layout.lane) return [];
  return STEPS.flatMap((step) =>
    step.events
      .filter(({ is }) => is === step.is)
      .flatMap((event) => messagesOf(event).map((message) => drawMessageArrow(event, message))),
  );
}

function drawMessageArrow({ is, at, sent }, { from, to, isLost }) {
  const x = across(positionAt(pointAt(at)));
  const begin = sent === undefined ? x : across(positionAt(pointAt(Math.max(sent, RUN.zero))));
  const [start, end] = [from, to].map((node) => laneTop(node) + layout.lane / 2);
  const direction = Math.sign(end - start);
  const stop = isLost ? end - direction * 0.5 * layout.lane : end - direction * 5;
  const head = isLost
    ? `M${x - 3} ${stop - 3}l6 6M${x - 3} ${stop + 3}l6 -6`
    : `M${x} ${end}l-2.5 ${-direction * 5}h5z`;
  return svgElement(
    "g",
    { class: `arrow ${is}` },
    svgElement("path", { d: `M${begin} ${start}L${x} ${stop}${head}` }),
    svgElement("circle", { cx: begin, cy: start, r: 1.8 }),
  );
}

// Draws the static parts of the timeline. `marked` is an optional extra milestone.
function drawTimeline(marked) {
  layout = measure();
  const milestones = [...MILESTONES, ...(marked ? [{ ...pointAt(marked.at), ...marked }] : [])]
    .map((milestone) => ({ ...milestone, position: positionAt(milestone) }))
    .sort((a, b) => a.position - b.position);
  const { left, top, bottom, height, clients, workloadTop, service, unit } = layout;
  TIMELINE.setAttribute("height", height);
  document.documentElement.style.setProperty("--left", `${left}px`);
  const lanes = drawLanes();
  const [shapes, texts] = [
    lanes.filter(({ tagName }) => tagName !== "text"),
    lanes.filter(({ tagName }) => tagName === "text"),
  ];
  TIMELINE.replaceChildren(
    ...shapes,
    ...laneName("slots", clients + (COLUMNS.length * service) / 2),
    ...SERVICE.flatMap((history, at) =>
      bars(history, clients + at * service, service - (service > 3 ? 1 : 0), { withText: false }),
    ),
    ...WORKLOAD_LANES.flatMap(({ name, history, lost }, at) => [
      ...laneName(shortened(name), workloadTop + (at + 0.45) * unit),
      ...bars(history, workloadTop + at * unit, 0.9 * unit),
      ...drawLost({ lost }, workloadTop + at * unit, 0.9 * unit),
    ]),
    ...drawMessageArrows(),
    ...drawMilestones(milestones),
    ...texts,
  );
  laterShapes = [...TIMELINE.querySelectorAll("[data-lost], [data-seen]")];
  part("veil").style.cssText = `--top:${top}px;--bottom:${bottom}px`;
  createNames(milestones);
}

// Moves the cursor and hides everything beyond `seen`, the furthest position reached so far. The
// cursor and the mask are overlays, so the lanes do not need to be repainted on every frame.
function drawNow(position, seen) {
  const [x, edge] = [position, seen < 1 ? seen : 2].map((position) => `translateX(${across(position)}px)`);
  part("present").style.transform = x;
  part("future").style.transform = x;
  part("unseen").style.transform = edge;
  placeNames(position, seen);
  for (const { style, dataset } of laterShapes) {
    style.visibility = Number(dataset.lost) > position || Number(dataset.seen) > seen + 1e-6 ? "hidden" : "";
  }
}

// Highlights the lane of the selected node.
const markLane = (node) =>
  TIMELINE.querySelectorAll(".lane").forEach((name) =>
    name.classList.toggle("chosen", Number(name.dataset.node) === node),
  );

// A tooltip with the name and status of the node under the pointer, since thin lanes have no label.
const TAG = part("lane-tooltip");
TIMELINE.addEventListener("pointermove", ({ clientX, clientY }) => {
  const { left, top } = TIMELINE.getBoundingClientRect();
  const node = MEMBERS[Math.floor((clientY - top - layout.top) / layout.lane)];
  TAG.hidden = node === undefined;
  if (TAG.hidden) return;
  const { text } = laneStatus(state, node);
  TAG.value = `${nameOf(node)} ${text}`;
  TAG.style.left = `${Math.min(clientX - left + 14, TIMELINE.clientWidth - TAG.offsetWidth)}px`;
  TAG.style.top = `${laneTop(node) - TAG.offsetHeight - 4}px`;
});
TIMELINE.addEventListener("pointerleave", () => (TAG.hidden = true));

// Returns the pointer's position on the axis, from 0 to 1.
function pointerPosition(event) {
  const x = event.clientX - TIMELINE.getBoundingClientRect().left;
  return Math.max(0, Math.min(1, (x - layout.left) / layout.width));
}
