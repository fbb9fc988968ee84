// Draws the results of the timeout experiment as a chart and as a table. Both take the points that
// the engine returns, in ascending order of timeout.

const TradeoffChart = (() => {
  // The axes have a minimum extent, so that curves for different networks can be compared.
  const SECONDS_MIN = 25;
  const RATE_MIN = 160;
  // The width of the column for timeouts at which most crashes go undetected.
  const NEVER_WIDTH = 70;

  const setting = (us) => (us < 1e6 && us > 0 ? `${us / 1e3} ms` : `${us / 1e6} s`);
  const seconds = (us) => (us === null ? "never" : (Math.round(us / 1e5) / 10).toFixed(1));

  function shape(tag, attributes, ...children) {
    const created = document.createElementNS("http://www.w3.org/2000/svg", tag);
    for (const [name, value] of Object.entries(attributes)) created.setAttribute(name, value);
    created.append(...children);
    return created;
  }
  const line = (name, x1, y1, x2, y2) => shape("line", { class: name, x1, y1, x2, y2 });
  const label = (name, x, y, text) => shape("text", { class: name, x, y }, text);

  // Returns round tick values from zero to at least `highest`.
  function ticksUpTo(highest) {
    const power = 10 ** Math.floor(Math.log10(highest / 5));
    const step = [1, 2, 4, 5, 10].map((digit) => digit * power).find((size) => size * 6 >= highest);
    return Array.from({ length: Math.ceil(highest / step) + 1 }, (_, index) => index * step);
  }

  function scalesFor(points, isComplete, width, height) {
    const hasNever = points.some((point) => point.detection_median_us === null);
    const slowest = points.map((point) => (point.detection_p90_us ?? point.detection_median_us) / 1e6);
    const xTicks = ticksUpTo(Math.max(SECONDS_MIN, ...slowest));
    // Provisional intervals are wide, and fitting them would make the axis jump.
    const rates = points.map((point) => (isComplete ? point.per_hour_high : point.per_hour));
    const yTicks = ticksUpTo(Math.max(RATE_MIN, ...rates));
    const [left, top, bottom] = [40, 38, height - 46];
    const right = width - 16 - (hasNever ? NEVER_WIDTH : 0);
    const never = hasNever ? right + NEVER_WIDTH / 2 - 4 : null;
    const x = (us) => (us === null ? (never ?? right) : left + (us / 1e6 / xTicks.at(-1)) * (right - left));
    const y = (rate) => Math.max(top - 6, bottom - (rate / yTicks.at(-1)) * (bottom - top));
    return { xTicks, yTicks, left, right, top, bottom, never, x, y };
  }

  function axes({ xTicks, yTicks, left, right, bottom, never, x, y }) {
    return [
      label("title start", 4, 16, "False failovers per hour"),
      label("title", (left + right) / 2, bottom + 40, "Time to detect a crash, in seconds"),
      ...yTicks.flatMap((tick) => [
        line(tick ? "grid" : "axis", left, y(tick), right, y(tick)),
        label("end", left - 8, y(tick) + 4, tick),
      ]),
      ...xTicks.flatMap((tick) => [
        line("axis", x(tick * 1e6), bottom, x(tick * 1e6), bottom + 4),
        label("", x(tick * 1e6), bottom + 19, tick),
      ]),
      ...(never === null ? [] : [label("never", never + 4, bottom + 19, "never")]),
    ];
  }

  function marker(point, { x, y }, isSelected, select) {
    const [cx, cy] = [x(point.detection_median_us), y(point.per_hour)];
    const isDetected = point.detection_median_us !== null;
    const classes = ["point", isSelected && "selected", point.unreplaced > 0 && "broken"];
    const group = shape(
      "g",
      { class: classes.filter(Boolean).join(" "), "data-timeout": point.timeout_us },
      line("spread", cx, y(point.per_hour_low), cx, y(point.per_hour_high)),
      ...(isDetected ? [line("spread", x(point.detection_p10_us), cy, x(point.detection_p90_us), cy)] : []),
      shape("circle", { class: "dot", cx, cy, r: isSelected ? 8 : 5 }),
      shape("circle", { class: "target", cx, cy, r: 16 }),
    );
    group.addEventListener("pointerdown", () => select(point.timeout_us));
    return group;
  }

  // Labels the points, the selected one first. A label is omitted if it would cover another label
  // or a point.
  function labels(points, { x, y }, selected, width) {
    const centre = (point) => [x(point.detection_median_us), y(point.per_hour)];
    const taken = points.map(centre).map(([cx, cy]) => [cx - 4, cy - 4, cx + 4, cy + 4]);
    const overlap = (a, b) => a[0] < b[2] && b[0] < a[2] && a[1] < b[3] && b[1] < a[3];
    const isSelected = (point) => point.timeout_us === selected;
    return points.toSorted((a, b) => isSelected(b) - isSelected(a)).flatMap((point) => {
      const text = `${isSelected(point) ? "timeout " : ""}${setting(point.timeout_us)}`;
      const [[cx, cy], length] = [centre(point), text.length * (isSelected(point) ? 8 : 7)];
      const start = cx + 9 + length > width ? cx - 9 - length : cx + 9;
      const box = [start, cy - 21, start + length, cy - 7];
      if (!isSelected(point) && taken.some((other) => overlap(box, other))) return [];
      taken.push(box);
      return [label(`name start ${isSelected(point) ? "selected" : ""}`, start, cy - 9, text)];
    });
  }

  // Fills `container` with the chart. `select` is called with the timeout of a clicked point.
  function draw(container, { points, selected, isComplete }, select) {
    const { clientWidth: width, clientHeight: height } = container;
    if (!width) return;
    const scales = scalesFor(points, isComplete, width, height);
    // A cluster that usually fails to replace a dead master is not a point on the trade-off curve.
    const working = points.filter((point) => point.unreplaced < point.runs / 2);
    const path = working.map((point) => `${scales.x(point.detection_median_us)},${scales.y(point.per_hour)}`);
    const ordered = points.toSorted((a, b) => (a.timeout_us === selected) - (b.timeout_us === selected));
    const description = "False failovers per hour against detection time. The table has the same numbers.";
    container.replaceChildren(
      shape(
        "svg",
        { width, height, role: "img", "aria-label": description },
        ...axes(scales),
        shape("polyline", { class: "curve", points: path.join(" ") }),
        ...ordered.map((point) => marker(point, scales, point.timeout_us === selected, select)),
        ...labels(points, scales, selected, width),
      ),
    );
  }

  function table(points, selected) {
    const withRange = (value, range) => [value, " ", element("small", {}, `(${range.join("–")})`)];
    const row = (point) =>
      element(
        "tr",
        point.timeout_us === selected ? { "aria-current": "true" } : {},
        element("th", { scope: "row" }, setting(point.timeout_us)),
        ...[
          withRange(seconds(point.detection_median_us), [point.detection_p10_us, point.detection_p90_us].map(seconds)),
          [`${point.undetected} / ${point.unreplaced}`],
          withRange(point.per_hour.toFixed(0), [point.per_hour_low, point.per_hour_high].map(Math.round)),
        ].map((cell) => element("td", {}, ...cell)),
      );
    const heads = ["Timeout", "Detection, in seconds", "Not detected / not replaced", "False failovers per hour"];
    return element(
      "table",
      {},
      element("thead", {}, element("tr", {}, ...heads.map((text) => element("th", { scope: "col" }, text)))),
      element("tbody", {}, ...points.map(row)),
    );
  }

  return { draw, table, setting, seconds };
})();
