// The experiment screen, which plots detection time against false failovers. The engine computes
// every number, and this file only requests and displays them.

class TradeoffScreen {
  static JITTERS_MS = [0, 50, 100, 200, 300, 500, 1000, 2000];
  static PAUSES_S = [0, 1, 2, 3, 5, 7, 10, 15];
  // A first pass with few runs sketches the whole curve, and later passes refine it.
  static FIRST_RUNS = 4;
  static MORE_RUNS = 13;

  // The results for each combination of jitter and pause length.
  curves = new Map();
  // Incremented to abandon a measurement that is under way.
  generation = 0;

  constructor(root, timeouts) {
    const redraw = () => this.draw();
    const reselect = () => (this.writeAddress(), this.draw());
    const remeasure = () => (this.writeAddress(), this.measure());
    const { JITTERS_MS, PAUSES_S } = TradeoffScreen;
    const limit = (us) => (us ? `up to ${TradeoffChart.setting(us)}` : "none");
    this.timeout = this.slider("timeout", "Node timeout", timeouts, 2e6, TradeoffChart.setting, reselect);
    this.pause = this.slider("pause", "Pauses", PAUSES_S.map((s) => s * 1e6), 10e6, limit, remeasure);
    this.jitter = this.slider("jitter", "Jitter", JITTERS_MS.map((ms) => ms * 1e3), 100e3, limit, remeasure);
    root.replaceChildren(...this.layout());
    new ResizeObserver(redraw).observe($("tradeoff-chart"));
  }

  // Creates a slider over a list of values. Returns its elements and accessors for its value.
  slider(name, title, values, initial, format, changed) {
    const id = `tradeoff-${name}`;
    const input = element("input", { id, type: "range", min: 0, max: values.length - 1 });
    const shown = element("b", { "aria-hidden": "true" });
    const get = () => values[input.value];
    const set = (value) => {
      input.value = values.indexOf(value);
      input.setAttribute("aria-valuetext", (shown.textContent = format(value)));
    };
    set(initial);
    input.addEventListener("input", () => (set(get()), changed()));
    const parts = [element("label", { for: id }, title), shown, input];
    return { name, values, get, set, field: (hint) => element("div", { class: `field ${name}` }, ...parts, paragraph(hint)) };
  }

  // Moves the sliders to the values in a fragment such as `#experiment=timeout:2000ms,jitter:100ms`.
  readAddress() {
    for (const { name, values, set } of [this.timeout, this.pause, this.jitter]) {
      const value = RegExp(`[=,]${name}:(\\d+)ms(,|$)`).exec(location.hash)?.[1] * 1000;
      if (values.includes(value)) set(value);
    }
  }

  writeAddress() {
    const values = [this.timeout, this.pause, this.jitter].map(({ name, get }) => `${name}:${get() / 1000}ms`);
    if (wantedScreen().name === "experiment") history.replaceState(null, "", `#experiment=${values}`);
  }

  layout() {
    const link = (href, text) => element("a", { href }, text);
    const toggle = button("Show table", () => {
      $("tradeoff-chart").hidden = $("tradeoff-table").hidden;
      $("tradeoff-table").hidden = !$("tradeoff-chart").hidden;
      toggle.textContent = $("tradeoff-table").hidden ? "Show table" : "Show chart";
      this.draw();
    });
    const retry = button("Retry", () => this.measure(), { id: "tradeoff-retry", class: "primary", hidden: "" });
    const table = { id: "tradeoff-table", hidden: "", tabindex: 0, role: "region", "aria-label": "Results" };
    const figure = element(
      "figure",
      {},
      element("div", { id: "tradeoff-chart" }),
      element("div", table),
      element("figcaption", {}, element("span", { id: "tradeoff-status" }), retry, toggle),
    );
    const method = element(
      "details",
      {},
      element("summary", {}, "How this is measured"),
      paragraph(`Three masters run Redis 6.2.3, with one replica each. In one set of runs, a master is killed. Detection
        ends when a node first marks it as FAIL. The cluster has one minute to replace it.`),
      paragraph(`In another set of runs, nothing crashes for one minute, so every failover is false. Every timeout faces
        the same pauses, and half of them last less than a quarter of the maximum.`),
    );
    const command = element("code", { id: "tradeoff-command" });
    const controls = element(
      "div",
      { class: "controls" },
      this.timeout.field("How long a node waits for a reply before it suspects a peer."),
      this.pause.field("Each master freezes once a minute."),
      this.jitter.field("Messages are delayed at random."),
      element("a", { id: "tradeoff-example", class: "button primary" }),
      element("p", { class: "command" }, "The same numbers in a terminal: ", command),
      method,
    );
    return [
      element(
        "header",
        {},
        element("h1", {}, "Slow or dead?", element("span", {}, " Choosing the node timeout")),
        element("nav", { "aria-label": "Screens" }, link("#tour", "Tour"), link("#playground", "Playground")),
      ),
      element("main", {}, element("p", { id: "tradeoff-sentence", "aria-live": "polite" }), figure, controls),
    ];
  }

  // Measures the curve for the current settings, continuing from any earlier results.
  async measure() {
    const generation = ++this.generation;
    const under = { jitter_us: this.jitter.get(), pause_us: this.pause.get() };
    const key = JSON.stringify(under);
    if (!this.curves.has(key)) this.curves.set(key, { results: new Map() });
    const curve = (this.curve = this.curves.get(key));
    curve.error = null;
    this.draw();
    if (!curve.outline) {
      const reply = await ENGINE.ask({ ask: "tradeoff", under });
      if (!reply.mistakes) curve.outline = reply;
      else if (generation === this.generation) curve.error = reply.mistakes[0].message;
    }
    while (generation === this.generation) {
      this.draw();
      const timeout_us = curve.error ? undefined : this.nextTimeout();
      if (timeout_us === undefined) return;
      const samples = curve.results.get(timeout_us)?.samples ?? [];
      const wanted = samples.length ? samples.length + TradeoffScreen.MORE_RUNS : TradeoffScreen.FIRST_RUNS;
      const runs = Math.min(wanted, curve.outline.runs);
      const reply = await ENGINE.ask({ ask: "tradeoff-point", under, timeout_us, runs, samples });
      if (!reply.mistakes) curve.results.set(timeout_us, { ...reply, link: reply.example && (await urlOf(reply.example)) });
      else if (generation === this.generation) curve.error = reply.mistakes[0].message;
    }
  }

  stop() {
    this.generation++;
  }

  // Returns the timeout with the fewest runs, preferring the selected one, or undefined if the curve
  // is complete.
  nextTimeout() {
    const { outline, results } = this.curve;
    const runsOf = (timeout) => results.get(timeout)?.point.runs ?? 0;
    const unfinished = [this.timeout.get(), ...outline.timeouts_us].filter((it) => runsOf(it) < outline.runs);
    return unfinished.toSorted((a, b) => runsOf(a) - runsOf(b))[0];
  }

  draw() {
    if (!this.curve) return;
    const { outline, results, error } = this.curve;
    const selected = this.timeout.get();
    const points = [...results.values()].map(({ point }) => point).sort((a, b) => a.timeout_us - b.timeout_us);
    const { point, link } = results.get(selected) ?? {};
    const isComplete = Boolean(outline) && this.nextTimeout() === undefined;
    const select = (timeout) => (this.timeout.set(timeout), this.writeAddress(), this.draw());
    TradeoffChart.draw($("tradeoff-chart"), { points, selected, isComplete }, select);
    $("tradeoff-table").replaceChildren(TradeoffChart.table(points, selected));
    // Screen readers announce the sentence only once its numbers are final.
    $("tradeoff-sentence").setAttribute("aria-busy", !isComplete && !error);
    const sentence = point ? this.sentence(point) : ["Running the cluster…"];
    $("tradeoff-sentence").replaceChildren(...(error ? prose(`The experiment stopped: ${error}.`) : sentence));
    $("tradeoff-status").textContent = error ? "The results are incomplete." : this.status(points, isComplete);
    $("tradeoff-retry").hidden = !error;
    $("tradeoff-command").textContent = outline?.command ?? "";
    $("tradeoff-example").textContent = link || !point || error ? "Watch a false failover" : "No false failover to watch";
    if (link) $("tradeoff-example").href = link;
    else $("tradeoff-example").removeAttribute("href");
  }

  status(points, isComplete) {
    const { outline } = this.curve;
    if (!isComplete) {
      const done = points.reduce((sum, point) => sum + point.runs, 0);
      const share = outline ? done / (outline.runs * outline.timeouts_us.length) : 0;
      return `Simulating: ${Math.floor(share * 100)}%. The numbers are provisional.`;
    }
    const isChart = $("tradeoff-table").hidden;
    const hasHollow = isChart && points.some((point) => point.unreplaced);
    const hollow = hasHollow ? " Hollow: some crashes led to no failover." : "";
    const ranges = `${isChart ? "Bars" : "Brackets"}: 80% of the detection times, and the rate's 95% interval.`;
    return `${outline.runs} runs per timeout and measure. ${ranges}${hollow}`;
  }

  // Describes a point in plain words.
  sentence({ timeout_us, runs, undetected, unreplaced, detection_median_us: median, false_failovers, per_hour }) {
    const strong = (text, attributes = {}) => element("b", attributes, text);
    const crashes = (count, what) => strong(`${count} of ${runs} crashes ${what}`, { class: "bad" });
    const start = `With a timeout of ${TradeoffChart.setting(timeout_us)}, `;
    const cause = ": the network is too slow for this timeout.";
    if (median === null) return [start, crashes(undetected, "went undetected"), cause];
    const detection = [start, "a crash is typically detected after ", strong(`${TradeoffChart.seconds(median)} s`)];
    const failed = [", but ", crashes(unreplaced, "led to no failover")];
    if (unreplaced >= runs / 2) return [...detection, ...failed, cause];
    const failovers = false_failovers
      ? [" and a live master is replaced by mistake about ", strong(`${Math.round(per_hour)} times an hour`)]
      : [" and ", strong("no live master"), ` was replaced in ${runs} minutes`];
    return [...detection, ...failovers, ...(unreplaced ? failed : []), "."];
  }
}

let tradeoffScreen = null;

async function showExperiment() {
  const root = $("experiment-screen");
  if (!tradeoffScreen) {
    const { timeouts_us, mistakes } = await ENGINE.ask({ ask: "tradeoff", under: { jitter_us: 0, pause_us: 0 } });
    if (timeouts_us) tradeoffScreen ??= new TradeoffScreen(root, timeouts_us);
    if (!tradeoffScreen) {
      const problem = paragraph(`The experiment cannot start: ${mistakes[0].message}.`, { role: "alert" });
      const retry = button("Retry", showExperiment, { class: "primary" });
      return root.replaceChildren(element("div", { class: "unavailable" }, problem, retry));
    }
  }
  if (root.hidden) return;
  tradeoffScreen.readAddress();
  tradeoffScreen.writeAddress();
  tradeoffScreen.measure();
}

function hideExperiment() {
  tradeoffScreen?.stop();
}
