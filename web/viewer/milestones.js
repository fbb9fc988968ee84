// Names the milestones above the timeline. The names share one row and move aside for each other,
// with a line from each name to its milestone. If they do not all fit, the row shows the names
// around the current moment, so every milestone is named when it matters.

// In a row that cannot hold all names, a name may be this many rem away from its milestone.
const SHIFT_MAX = 5;

// The names as `{ button, width, position, x }`, in time order.
let milestoneNames = [];
// Identifies the current arrangement, which only changes when the clock passes a milestone.
let arrangement = null;

// Creates a button for each milestone that jumps to its step.
function createNames(milestones) {
  const buttons = milestones.map(({ text, step }) => {
    const button = element("button", { title: `Jump to: ${text}` }, text);
    button.addEventListener("click", () =>
      step === undefined ? goToDifference() : goToStop(stopOf(INDEX, STEPS[step])),
    );
    return button;
  });
  part("names").replaceChildren(...buttons);
  milestoneNames = milestones.map(({ position }, at) => ({
    button: buttons[at],
    width: buttons[at].offsetWidth + 2,
    position,
    x: across(position),
  }));
  arrangement = null;
}

// Returns the left edge of each name, or null if they do not fit. Names that would overlap form a
// block, which is centred on its milestones.
function spread(names) {
  const end = across(1);
  const blocks = [];
  for (const { x, width } of names) {
    let block = { widths: [width], width, left: x - width / 2 };
    const start = ({ left, width }) => Math.max(0, Math.min(left, end - width));
    while (blocks.length && start(blocks.at(-1)) + blocks.at(-1).width > start(block)) {
      const before = blocks.pop();
      const widths = [...before.widths, ...block.widths];
      const sum = before.left * before.widths.length + (block.left - before.width) * block.widths.length;
      block = { widths, width: before.width + block.width, left: sum / widths.length };
    }
    if (block.width > end) return null;
    blocks.push({ ...block, start: start(block) });
  }
  return blocks.flatMap(({ start, widths }) => widths.map((width) => (start += width) - width));
}

// Returns as many of the names around `names[current]` as fit.
function namesAround(names, current) {
  if (spread(names)) return names;
  const fits = (some) =>
    spread(some)?.every((left, at) => Math.abs(left + some[at].width / 2 - some[at].x) <= SHIFT_MAX * layout.unit);
  let [from, to] = [current, current + 1];
  for (let size = 0; size < to - from;) {
    size = to - from;
    if (to < names.length && fits(names.slice(from, to + 1))) to += 1;
    if (from > 0 && fits(names.slice(from - 1, to))) from -= 1;
  }
  return names.slice(from, to);
}

// Arranges the names for the given position. Milestones beyond `seen` stay hidden.
function placeNames(position, seen) {
  const countUpTo = (limit) => firstWhere(milestoneNames, (name) => name.position > limit + 1e-6);
  const [passed, known] = [position, seen].map(countUpTo);
  if (arrangement === `${passed} ${known}`) return;
  arrangement = `${passed} ${known}`;
  const shown = namesAround(milestoneNames.slice(0, known), Math.max(0, passed - 1));
  const lefts = spread(shown) ?? [0];
  for (const name of milestoneNames) name.button.hidden = !shown.includes(name);
  const [top, bottom] = [1.2 * layout.unit, layout.top];
  const leaders = shown.map(({ button, width, x }, at) => {
    button.style.left = `${lefts[at]}px`;
    const margin = Math.min(width / 2, layout.unit);
    const from = Math.max(lefts[at] + margin, Math.min(x, lefts[at] + width - margin));
    return svgElement("path", { d: `M${from} ${top}C${from} ${bottom} ${x} ${top} ${x} ${bottom}` });
  });
  part("leaders").replaceChildren(...leaders);
}

// Returns a vertical line for each milestone, and labels for the time that elapses between them.
function drawMilestones(milestones) {
  const { unit, top, bottom, lane } = layout;
  const lines = milestones.map(({ position, is }) =>
    svgElement("path", { class: `milestone ${is ?? ""}`, d: `M${across(position)} ${top}V${bottom + 3}` }),
  );
  const pauses = milestones.slice(1).flatMap((milestone, at) => {
    const [from, to] = [milestones[at], milestone].map(({ position }) => across(position));
    const time = duration(milestone.at - milestones[at].at);
    // The label gives away when the next milestone comes, so it waits until that has been seen.
    const middle = {
      "x": (from + to) / 2,
      "y": bottom + 0.7 * unit,
      "space": to - from,
      "text-anchor": "middle",
      "data-seen": milestone.position,
    };
    const phase = { "first PFAIL": "waiting", "marked FAIL": "gossip" }[milestone.text];
    const inWords = phase ? label(`${time} ${phase}`, middle) : [];
    return inWords.length ? inWords : label(time, middle);
  });
  const folds = AXIS.folds.map((step) => {
    const x = across((AXIS.positions[step - 1] + AXIS.positions[step]) / 2);
    return svgElement("path", {
      class: "fold",
      d: `M${x - 3} ${top}L${x - 7} ${bottom}M${x + 5} ${top}L${x + 1} ${bottom}`,
    });
  });
  return [...folds, ...lines, ...(lane ? pauses : [])];
}
