// Draws the timeline. It has one lane per node that shows the node's failure flags, and further
// lanes that show client availability. Messages are drawn as arrows, and milestones are labelled.

const TIMELINE = part("lanes");
const rem = () => parseFloat(getComputedStyle(document.documentElement).fontSize);
const positionAt = ({ at, count }) => positionOfCount(INDEX, at, count);
const pointAt = (at) => ({ at, count: countAt(at) });

// One lane per workload, showing its outages and its lost writes.
const WORKLOAD_LANES = RUN.workloads.map(({ name, outages, lost }) => {
  const change = (at, is) => ({ ...pointAt(Math.max(at, RUN.zero)), is, text: is === "served" ? "" : "outage" });
  const changes = outages.flatMap(([from, to]) => [change(from, "no reply"), change(to, "served")]);
  return { name, history: [{ at: RUN.zero, count: 0, is: "served", text: "" }, ...changes], lost };
});

const shortened = (name) => (name.length > 9 ? `${name.slice(0, 8)}…` : name);

// The timeline's dimensions in pixels, recomputed on every resize.
let layout = null;

function measure(rows) {
  const unit = rem();
  // The body only uses flexbox in the single-column phone layout.
  const isNarrow = getComputedStyle(document.body).display === "flex";
  const count = Math.max(1, MEMBERS.length);
  const lane = Math.min(3.2 * unit, ((isNarrow ? 18 : IS_SIDE_BY_SIDE ? 5 : isPresentation() ? 7 : 10.8) * unit) / count);
  const left = (isNarrow ? 3.2 : 4.6) * unit;
  const width = TIMELINE.clientWidth - left - 2;
  const top = rows * 1.35 * unit;
  const service = Math.min(0.5 * unit, ((IS_SIDE_BY_SIDE ? 1.2 : 3) * unit) / COLUMNS.length);
  const clients = top + count * lane + 0.5 * unit;
  const workloadTop = clients + COLUMNS.length * service + 0.2 * unit;
  const bottom = workloadTop + WORKLOAD_LANES.length * unit;
  return {
    unit,
    isNarrow,
    lane,
    left,
    width,
    top,
    service,
    clients,
    workloadTop,
    bottom,
    height: bottom + 1.7 * unit,
  };
}

const across = (position) => layout.left + position * layout.width;
const laneTop = (node) => layout.top + MEMBERS.indexOf(node) * layout.lane;

// The font size for workload lanes, in rem.
const SMALL = 0.75;

// Returns an array with a single text element, or an empty array if the text does not fit.
function label(text, { x, y, space, size = layout.isNarrow || IS_SIDE_BY_SIDE ? SMALL : 1.05, ...attributes }) {
  const fits = text.length * 0.56 * size * layout.unit < space;
  return fits ? [svgElement("text", { x, y, "font-size": `${size}rem`, ...attributes }, text)] : [];
}

// Returns the shapes for one segment of a lane. Outages are striped so that they can be recognised
// without relying on colour.
function bar(is, x, y, width, height) {
  const name = is.replace(" ", "-");
  const rect = svgElement("rect", { class: `bar ${name}`, x, y, width, height });
  if (!isOutage(is)) return [rect];
  const stripes = svgElement("path", { "class": "stripes", "d": `M${x} ${y + height / 2}h${width}`, "stroke-width": height });
  [rect, stripes].forEach((shape) => shape.append(svgElement("title", {}, `Outage: ${is}`)));
  return [rect, stripes];
}

// Returns the segments of a lane. Each one extends to the start of the next.
function bars(history, top, height, { withText = true, size } = {}) {
  return history.flatMap((change, at) => {
    const from = across(at ? positionAt(change) : 0);
    const to = at + 1 < history.length ? across(positionAt(history[at + 1])) : across(1);
    if (to - from < 0.3) return [];
    const drawn = bar(change.is, from, top, to - from, height);
    if (!withText) return drawn;
    const text = label(change.text, {
      x: from + 5,
      y: top + height / 2,
      space: to - from - 8,
      size,
      class: `on-${change.is.replace(" ", "-")}`,
    });
    return [...drawn, ...text];
  });
}

// The shapes that mark lost writes.
let lostShapes = [];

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
    const shapes = [rect, ...label(count, { x: from + 5, y: top + height / 2, space: width - 8, size: SMALL, class: "on-lost" })];
    const loss = lossOf(last, writes);
    if (loss) shapes.forEach((shape) => (shape.dataset.lost = positionAt(pointAt(loss.at)) - 1e-6));
    return shapes;
  });
}

function drawLanes() {
  const { lane, unit } = layout;
  const isLegible = lane > (IS_SIDE_BY_SIDE ? 0.8 : 0.9) * unit;
  const every = Math.ceil(((IS_SIDE_BY_SIDE ? 0.9 : 1.15) * unit) / lane);
  return MEMBERS.flatMap((node, at) => {
    const top = laneTop(node);
    const name =
      at % every
        ? []
        : [
            svgElement(
              "text",
              { "class": "lane", "x": 0, "y": top + lane / 2, "data-node": node },
              nameOf(node),
            ),
          ];
    return [...name, ...bars(LANES.get(node), top, lane - Math.min(3, 0.2 * lane), { withText: isLegible })];
  });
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
  if (CLUSTER.length > UNGROUPED_MAX) return [];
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
  const head = isLost ? `M${x - 4} ${stop - 4}l8 8M${x - 4} ${stop + 4}l8 -8` : `M${x} ${end}l-4 ${-direction * 7}h8z`;
  return svgElement(
    "g",
    { class: `arrow ${is}` },
    svgElement("path", { d: `M${begin} ${start}L${x} ${stop}${head}` }),
    svgElement("circle", { cx: begin, cy: start, r: 3 }),
  );
}

// The maximum number of rows for milestone labels.
const ROWS_MAX = IS_SIDE_BY_SIDE ? 2 : 3;

// Assigns milestone labels to rows, numbered from the bottom. If two labels overlap, the earlier
// one goes on top so that the other's line does not cross it. Labels that do not fit are dropped.
function stackNames(milestones, size) {
  const { unit } = layout;
  const end = across(1);
  const stacked = [];
  let isComplete = true;
  const widthOf = ({ text }) => text.length * 0.56 * size * unit + 8;
  const placed = milestones.map((milestone) => ({ ...milestone, x: across(positionAt(milestone)) }));
  // Skip labels that duplicate an adjacent one.
  const isDistinct = (milestone, at) =>
    milestone.text !== placed[at - 1]?.text || milestone.x - placed[at - 1].x > widthOf(milestone);
  for (const milestone of placed.filter(isDistinct).toReversed()) {
    const { x } = milestone;
    const width = widthOf(milestone);
    const left = Math.min(x + 4, end - width);
    const inTheWay = stacked.filter((later) => left + width > Math.min(later.x, later.left));
    const row = Math.max(-1, ...inTheWay.map((later) => later.row)) + 1;
    if (row < ROWS_MAX) stacked.unshift({ ...milestone, left, row });
    else isComplete = false;
  }
  return { stacked, isComplete };
}

// Returns the y coordinate of a row of labels.
const nameLevel = (row) => layout.top - (row + 0.55) * 1.35 * layout.unit;

// Draws the milestone labels as buttons that jump to their step.
function drawNames(shown, size) {
  part("names").replaceChildren(
    ...shown.map(({ x, left, row, text, step }) => {
      const name = element("button", { title: `Jump to: ${text}` }, text);
      name.dataset.position = (x - layout.left) / layout.width - 1e-6;
      name.style.cssText = `left:${left}px;top:${nameLevel(row)}px;font-size:${size}rem`;
      name.addEventListener("click", () => (step === undefined ? goToDifference() : goToStop(stopOf(INDEX, STEPS[step]))));
      return name;
    }),
  );
}

// Draws a vertical line for each milestone and the time elapsed between them.
function drawMilestones(shown) {
  const { unit, top, bottom } = layout;
  const drawn = shown.map(({ x, row, is }) =>
    svgElement("path", { class: `milestone ${is ?? ""}`, d: `M${x} ${nameLevel(row) - 0.5 * unit}V${bottom + 4}` }),
  );
  shown.slice(1).forEach((milestone, at) => {
    const before = shown[at];
    const time = duration(milestone.at - before.at);
    const middle = {
      "x": (before.x + milestone.x) / 2,
      "y": bottom + unit,
      "space": milestone.x - before.x,
      "text-anchor": "middle",
      "class": "pause",
    };
    // Only label the phase if the interval contains no hidden milestones.
    const isNext = !MILESTONES.some(({ at }) => at > before.at && at < milestone.at);
    const phase = isNext && { "first PFAIL": "waiting", "marked FAIL": "gossip" }[milestone.text];
    const inWords = phase ? label(`${time} ${phase}`, middle) : [];
    drawn.push(...(inWords.length ? inWords : label(time, middle)));
  });
  const folds = AXIS.folds.map((step) => {
    const x = across((AXIS.positions[step - 1] + AXIS.positions[step]) / 2);
    return svgElement("path", {
      class: "fold",
      d: `M${x - 3} ${top}L${x - 7} ${bottom}M${x + 5} ${top}L${x + 1} ${bottom}`,
    });
  });
  return [...folds, ...drawn];
}

// Draws the static parts of the timeline. `marked` is an optional extra milestone.
function drawTimeline(marked) {
  layout = measure(1);
  const size = layout.isNarrow ? 0.8 : IS_SIDE_BY_SIDE ? 1 : 1.25;
  const milestones = [...MILESTONES, ...(marked ? [{ ...pointAt(marked.at), ...marked }] : [])];
  milestones.sort((a, b) => a.at - b.at || a.count - b.count);
  let names = stackNames(milestones, size);
  // If the labels do not all fit, drop "election" first because the vote arrows already show it.
  if (!names.isComplete)
    names = stackNames(
      milestones.filter(({ text }) => text !== "election"),
      size,
    );
  const shown = names.stacked;
  layout = measure(Math.max(0, ...shown.map(({ row }) => row)) + 1);
  const { left, width, top, bottom, height, clients, workloadTop, service, unit } = layout;
  TIMELINE.setAttribute("height", height);
  document.documentElement.style.setProperty("--left", `${left}px`);
  const lanes = drawLanes();
  const [shapes, texts] = [
    lanes.filter(({ tagName }) => tagName !== "text"),
    lanes.filter(({ tagName }) => tagName === "text"),
  ];
  TIMELINE.replaceChildren(
    ...shapes,
    svgElement("text", { class: "lane", x: 0, y: clients + (COLUMNS.length * service) / 2 }, "clients"),
    ...SERVICE.flatMap((history, at) =>
      bars(history, clients + at * service, service - (service > 4 ? 2 : 0), { withText: false }),
    ),
    ...WORKLOAD_LANES.flatMap(({ name, history, lost }, at) => [
      svgElement("text", { class: "workload", x: 0, y: workloadTop + (at + 0.4) * unit }, shortened(name)),
      ...bars(history, workloadTop + at * unit, 0.8 * unit, { size: SMALL }),
      ...drawLost({ lost }, workloadTop + at * unit, 0.8 * unit),
    ]),
    ...drawMessageArrows(),
    ...drawMilestones(shown),
    ...texts,
  );
  lostShapes = [...TIMELINE.querySelectorAll("[data-lost]")];
  part("future").style.cssText = `top:${top}px;height:${bottom - top}px;width:${left + width}px`;
  part("present").style.cssText = `top:${top - 0.2 * unit}px;height:${height - top + 0.2 * unit}px`;
  drawNames(shown, size);
}

// Moves the cursor and hides everything beyond `seen`, the furthest position reached so far. The
// cursor and the mask are overlays, so the lanes do not need to be repainted on every frame.
function drawNow(position, seen) {
  const [x, edge] = [position, seen < 1 ? seen : 2].map((position) => `translateX(${across(position)}px)`);
  part("present").style.transform = x;
  part("future").style.transform = x;
  part("unseen").style.transform = edge;
  for (const name of part("names").children) name.hidden = Number(name.dataset.position) > seen;
  for (const shape of lostShapes) shape.style.visibility = Number(shape.dataset.lost) > position ? "hidden" : "";
}

// Highlights the lane of the selected node.
const markLane = (node) => TIMELINE.querySelectorAll(".lane").forEach((name) => name.classList.toggle("chosen", Number(name.dataset.node) === node));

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
