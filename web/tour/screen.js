// The tour's screen: navigation between steps, and playback within a step.

const TOUR_SPEEDS = [[1, "1×"], [0.5, "½×"], [2, "2×"]];

class TourScreen {
  constructor(root) {
    this.root = root;
    this.runs = new Map();
    this.speedIndex = 0;
    this.isTall = matchMedia("(max-aspect-ratio: 1/1)");
    this.isStill = matchMedia("(prefers-reduced-motion: reduce)");
    this.build();
    this.isTall.addEventListener("change", () => this.shown && this.draw());
    addEventListener("keydown", (event) => this.onKey(event));
  }

  build() {
    const part = (name, tag, attributes = {}, ...children) =>
      (this[name] = element(tag, { id: `tour-${name}`, ...attributes }, ...children));
    const control = (name, label, act) => (this[name] = button(label, act, { id: `tour-${name}` }));
    const chapters = [...new Set(TOUR_STEPS.map(({ chapter }) => chapter))].map((name) => {
      const numbers = TOUR_STEPS.flatMap(({ chapter }, index) => (chapter === name ? [index] : []));
      const ticks = element("span", { class: "ticks" }, ...numbers.map(() => element("i")));
      return element("a", { href: `#tour=${numbers[0] + 1}`, style: `flex: ${numbers.length}` }, ticks, name);
    });
    this.root.append(
      element(
        "header",
        {},
        element("p", {}, element("b", {}, "Failure detection"), " ", part("number", "span")),
        part("chapters", "nav", { "aria-label": "Chapters" }, ...chapters),
        element("a", { href: "#playground", class: "exit" }, "Playground →"),
      ),
      element(
        "main",
        {},
        part("caption", "div", { "aria-live": "polite" }, part("title", "h1"), part("sentence", "p")),
        part("stages", "div"),
        part(
          "transport",
          "div",
          {},
          control("play", "", () => (this.frame ? this.seek(this.progress) : this.start())),
          control("speed", "", () => {
            this.speedIndex = (this.speedIndex + 1) % TOUR_SPEEDS.length;
            this.draw();
          }),
          part("slider", "input", { "type": "range", "max": 50, "aria-label": "Position in this step" }),
          part("clock", "span"),
          part("legend", "span", {}, "other messages"),
        ),
        part("footer", "div", {}, control("back", "← Back", () => this.open(this.index - 1)), part("actions", "div")),
      ),
    );
    this.slider.addEventListener("input", () => this.seek(this.slider.value / this.slider.max));
    this.stages.addEventListener("click", ({ target }) => target.closest(".target") && this.advance());
  }

  onKey(event) {
    const by = { ArrowRight: 1, PageDown: 1, ArrowLeft: -1, PageUp: -1 }[event.key];
    const isModified = event.altKey || event.ctrlKey || event.metaKey || event.shiftKey;
    if (!by || isModified || this.root.hidden || !this.shown || event.target === this.slider) return;
    event.preventDefault();
    if (by > 0) this.advance();
    else this.open(this.index - 1);
  }

  run(request) {
    const key = JSON.stringify(request);
    if (!this.runs.has(key)) this.runs.set(key, ENGINE.ask({ ask: "tour", ...request }));
    return this.runs.get(key).then((reply) => new TourRun(reply));
  }

  // Finishes the current step if it is still playing, and otherwise plays the next one.
  advance(answer) {
    if (this.progress < 1) this.seek(1);
    else this.open(this.index + 1, { plays: true, answer });
  }

  async open(index, { plays = false, answer } = {}) {
    const step = TOUR_STEPS[index];
    if (!step) return;
    this.wanted = index;
    this.stop();
    let runs, found;
    try {
      runs = await Promise.all(step.runs.map((request) => this.run(request)));
      found = step.find(...runs);
    } catch (error) {
      this.runs.clear();
      this.lastSentence = null;
      this.sentence.textContent = `Step ${index + 1} cannot be shown: ${error.message}.`;
      return;
    }
    if (this.wanted !== index) return;
    const pace = found.from === undefined ? null : tourPace(runs[0], found);
    const isNewScene = step.runs !== this.shown?.step.runs;
    this.index = index;
    this.shown = { step, runs, found, pace, title: answer?.title ?? step.title };
    if (index || location.hash) history.replaceState(null, "", `#tour=${index + 1}`);
    if (isNewScene) this.stages.replaceChildren(...(step.terms ? [this.summary(step)] : runs.map(() => this.figure())));
    this.drawProgress();
    if (plays && pace && !this.isStill.matches) this.start(0);
    else this.seek(1);
    // The next scene is computed in advance so that its button responds at once.
    for (const request of TOUR_STEPS[index + 1]?.runs ?? []) this.run(request).catch(() => {});
  }

  figure() {
    const svg = document.createElementNS("http://www.w3.org/2000/svg", "svg");
    svg.setAttribute("role", "img");
    return element("figure", {}, element("figcaption"), svg);
  }

  summary({ terms }) {
    const entry = ([term, meaning]) => element("div", {}, element("dt", {}, term), " ", element("dd", {}, meaning));
    return element("dl", {}, ...terms.map(entry));
  }

  start(progress = this.progress < 1 ? this.progress : 0) {
    this.stop();
    let last = performance.now();
    const tick = () => {
      const now = performance.now();
      // The limit keeps a slow or hidden tab from skipping the step.
      const played = Math.min(now - last, 250) * TOUR_SPEEDS[this.speedIndex][0];
      this.progress = Math.min(1, this.progress + played / this.shown.pace.duration);
      last = now;
      this.frame = this.progress < 1 ? requestAnimationFrame(tick) : null;
      this.draw();
    };
    this.progress = progress;
    tick();
  }

  stop() {
    cancelAnimationFrame(this.frame);
    this.frame = null;
  }

  seek(progress) {
    this.stop();
    this.progress = progress;
    this.draw();
  }

  leave() {
    this.wanted = null;
    this.stop();
  }

  drawProgress() {
    this.number.textContent = `${this.index + 1} of ${TOUR_STEPS.length}`;
    this.chapters.querySelectorAll("i").forEach((tick, index) => tick.classList.toggle("done", index <= this.index));
    for (const link of this.chapters.children) link.ariaCurrent = link.text === this.shown.step.chapter ? "step" : null;
  }

  // Draws everything from one value of `progress`, so that all parts show the same moment.
  draw() {
    const { step, runs, found, pace, title } = this.shown;
    const isOver = this.progress === 1;
    const at = pace ? pace.timeAt(this.progress) : found.at;
    const focused = document.activeElement;
    Object.assign(this.root.dataset, { step: this.index + 1, at: at ?? "", state: isOver ? "over" : "playing" });
    runs.forEach((run, index) => {
      const [caption, svg] = this.stages.children[index].children;
      const picture = tourPicture(run, at, step.show, found.messages);
      const isTwin = runs.length > 1;
      const [cause, outcome = ""] = (isOver && found.outcomes?.[index]) || [];
      const heading = element("b", {}, `Run ${index + 1}${cause ? `: ${cause}` : ""}`);
      const target = isOver ? TOUR_STEPS[this.index + 1].target : undefined;
      caption.replaceChildren(...(isTwin ? [heading, " ", outcome] : []));
      drawTourStage(svg, picture, { isTall: this.isTall.matches, isTwin, target });
      svg.setAttribute("aria-label", tourDescription(picture));
    });
    this.drawCaption(title, isOver ? found.sentence : found.during);
    this.drawTransport(at);
    this.drawActions(isOver);
    // Keyboard users must not lose their place when the focused control disappears.
    if (focused !== document.body && !focused.offsetParent) this.actions.firstChild.focus();
  }

  // Avoids rewriting the same text, which screen readers would announce again.
  setText(part, text) {
    if (part.textContent !== text) part.textContent = text;
  }

  drawCaption(title, sentence) {
    this.setText(this.title, title);
    if (this.lastSentence === sentence) return;
    this.lastSentence = sentence;
    const parts = sentence.replace(/\n */g, " ").split("*");
    this.sentence.replaceChildren(...parts.map((part, index) => (index % 2 ? element("dfn", {}, part) : part)));
  }

  drawTransport(at) {
    const { step, pace } = this.shown;
    this.transport.hidden = at === undefined;
    this.play.hidden = this.speed.hidden = !pace || this.isStill.matches;
    this.slider.hidden = !pace;
    this.clock.hidden = !this.index;
    this.legend.hidden = !step.show.traffic;
    this.back.hidden = !this.index;
    const label = this.frame ? "Pause" : this.progress < 1 ? "Resume" : "Replay";
    const [, speed] = TOUR_SPEEDS[this.speedIndex];
    this.setText(this.play, label);
    this.setText(this.speed, speed);
    this.speed.ariaLabel = `Speed: ${speed}`;
    this.slider.value = this.progress * this.slider.max;
    this.clock.textContent = at === undefined ? "" : `t\u00a0=\u00a0${(at / 1e6).toFixed(1)}\u00a0s`;
    this.slider.ariaValueText = this.clock.textContent;
  }

  drawActions(isOver) {
    const key = `${this.index} ${isOver}`;
    if (this.lastActions === key) return;
    this.lastActions = key;
    const { links } = this.shown.step;
    if (links) {
      const link = ([href, label], index) => element("a", { href, class: index ? "" : "primary" }, label);
      return this.actions.replaceChildren(...links.map(link));
    }
    const next = TOUR_STEPS[this.index + 1];
    const choices = isOver ? (next.answers ?? [{ action: next.action }]) : [{ action: "Skip ahead" }];
    // The first button is reused so that it keeps the focus.
    const first = this.actions.querySelector("button") ?? element("button", { type: "button" });
    for (const other of [...this.actions.children]) if (other !== first) other.remove();
    choices.forEach((choice, index) => {
      const control = index ? element("button", { type: "button" }) : first;
      Object.assign(control, { textContent: choice.action, className: isOver ? "primary" : "" });
      // The second click of a double click would skip the step that the first has started.
      control.onclick = ({ detail }) => (detail < 2 || isOver) && this.advance(choice);
      if (!control.isConnected) this.actions.append(control);
    });
  }
}

let tourScreen = null;

function showTour() {
  tourScreen ??= new TourScreen($("tour-screen"));
  const index = Number(/^#tour=(\d+)$/.exec(location.hash)?.[1]) - 1;
  return tourScreen.open(TOUR_STEPS[index] ? index : 0);
}

function hideTour() {
  tourScreen?.leave();
}
