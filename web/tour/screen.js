// The tour's screen: it loads the runs and navigates between steps and questions.

import { lastHash, rememberHash } from "#web/tour/bookmark.js";
import { part } from "#web/tour/dom.js";
import { Pace } from "#web/tour/pace.js";
import { pictureAt } from "#web/tour/picture.js";
import { Player } from "#web/tour/player.js";
import { Run } from "#web/tour/run.js";
import { STEPS } from "#web/tour/steps.js";
import * as view from "#web/tour/view.js";

/** @import { Choice, Engine, Question, Request, Scene } from "./types.d.ts" */
/** @typedef {{ runs: Run[], scene: Scene, pace: Pace }} Playback */

/**
 * @typedef {object} Shown
 * @property {number} index
 * @property {Playback | null} playback A summary has none.
 * @property {Choice} [choice] The student's prediction of this step.
 * @property {Question} [question] The open question about the next step.
 * @property {"playing" | "over" | "asking"} [state] The state for which the text was last drawn.
 */

const IS_TALL = matchMedia("(max-aspect-ratio: 1/1)");

export class TourScreen {
  #engine;
  #player = new Player(() => this.#draw());
  /** @type {Map<string, Promise<Run>>} */
  #runs = new Map();
  /** @type {Shown | null} */
  #shown = null;
  /** @type {number | null} The step that was requested last. */
  #wanted = null;

  /** @param {Engine} engine */
  constructor(engine) {
    this.#engine = engine;
    view.createChapterLinks();
    IS_TALL.addEventListener("change", () => this.#draw());
    addEventListener("keydown", (event) => this.#onKey(event));
    part("back").addEventListener("click", () => this.#goBack());
    part("stages").addEventListener("click", ({ target }) => {
      if (target instanceof Element && target.closest(".target")) this.#advance();
    });
  }

  /** Opens the step in the URL fragment. A plain `#tour` continues where the student left. */
  show() {
    const hash = location.hash === "#tour" ? lastHash() : location.hash;
    const index = Number(/^#tour=(\d+)$/.exec(hash)?.[1]) - 1;
    return this.#open(STEPS[index] ? index : 0);
  }

  hide() {
    this.#wanted = null;
    this.#player.stop();
  }

  /** @param {KeyboardEvent} event */
  #onKey(event) {
    const isModified = event.altKey || event.ctrlKey || event.metaKey || event.shiftKey;
    if (isModified || part("screen").hidden || event.target === part("slider")) return;

    if (event.key === "ArrowRight" || event.key === "PageDown") this.#advance();
    else if (event.key === "ArrowLeft" || event.key === "PageUp") this.#goBack();
    else return;
    event.preventDefault();
  }

  /**
   * Finishes the current step, asks the next question or plays the next step.
   * @param {Choice} [choice]
   */
  #advance(choice) {
    const shown = this.#shown;
    if (!shown) return;

    const question = STEPS[shown.index + 1]?.question;
    if (this.#player.progress < 1) {
      this.#player.seek(1);
    } else if (question && !shown.question) {
      shown.question = question;
      this.#draw();
    } else {
      this.#open(shown.index + 1, { plays: true, choice });
    }
  }

  #goBack() {
    if (!this.#shown) return;
    const { index, question } = this.#shown;
    this.#open(question ? index : index - 1);
  }

  /** @param {Request} request */
  #fetch(request) {
    const key = JSON.stringify(request);
    const cached = this.#runs.get(key);
    if (cached) return cached;

    const run = this.#engine.ask({ ask: "tour", ...request }).then((reply) => {
      if ("mistakes" in reply) throw new Error(reply.mistakes[0].message);
      return new Run(reply);
    });
    this.#runs.set(key, run);
    // A failed request is repeated when a step needs it.
    run.catch(() => this.#runs.delete(key));
    return run;
  }

  /** @param {number} index */
  async #load(index) {
    const step = STEPS[index];
    if ("terms" in step) return null;

    const runs = await Promise.all(step.runs.map((request) => this.#fetch(request)));
    const scene = step.find(...runs);
    return { runs, scene, pace: new Pace(runs[0], scene) };
  }

  /**
   * @param {number} index
   * @param {{ plays?: boolean, choice?: Choice }} options
   */
  async #open(index, { plays = false, choice } = {}) {
    const step = STEPS[index];
    if (!step) return;
    this.#wanted = index;
    this.#player.stop();

    let playback;
    try {
      playback = await this.#load(index);
    } catch (error) {
      if (this.#wanted !== index) return;
      view.drawCaption(`Step ${index + 1} cannot be shown`, `${error}.`);
      view.drawActions([{ label: "Retry", style: "primary", act: () => this.#open(index, { plays, choice }) }]);
      return;
    }
    if (this.#wanted !== index) return;

    if (!this.#shown || STEPS[this.#shown.index].runs !== step.runs) view.createStages(step);
    this.#shown = { index, playback, choice };
    if (index || location.hash) history.replaceState(null, "", `#tour=${index + 1}`);
    rememberHash(`#tour=${index + 1}`);
    view.drawProgress(index);
    this.#player.load(playback?.pace.duration ?? 0, plays);

    // The next runs are computed while the student reads, so that their first step opens at once.
    const upcoming = STEPS.slice(index).find(({ runs }) => runs.length > 0 && runs !== step.runs);
    for (const request of upcoming?.runs ?? []) this.#fetch(request);
  }

  /** Draws everything from one value of the progress, so that all parts show the same moment. */
  #draw() {
    const shown = this.#shown;
    if (!shown) return;
    const focused = document.activeElement;

    const finalState = shown.question ? "asking" : "over";
    const state = this.#player.progress < 1 ? "playing" : finalState;
    if (state !== shown.state) {
      shown.state = state;
      this.#drawText(shown);
    }

    const { index, playback } = shown;
    const at = playback?.pace.timeAt(this.#player.progress);
    Object.assign(part("screen").dataset, { step: index + 1, at: at ?? "", state });
    part("back").hidden = index === 0;
    part("transport").hidden = !playback;
    if (playback && at !== undefined) this.#drawMoment(shown, playback, at);

    // Keyboard users must not lose their place when the focused control disappears.
    const isFocusLost = focused instanceof HTMLElement && focused !== document.body && !focused.offsetParent;
    const firstAction = part("actions").firstChild;
    if (isFocusLost && firstAction instanceof HTMLElement) firstAction.focus();
  }

  /**
   * @param {Shown} shown
   * @param {Playback} playback
   * @param {number} at
   */
  #drawMoment({ index, state }, { runs, scene }, at) {
    const { show, chapter } = STEPS[index];
    const target = state === "over" ? STEPS[index + 1]?.target : undefined;
    const pictures = runs.map((run) => pictureAt({ run, at, show, scene, target }));
    const layout = IS_TALL.matches ? chapter.layouts.tall : chapter.layouts.wide;
    view.drawStages(pictures, layout, state === "playing" ? undefined : scene.outcomes);

    this.#player.drawControls(at);
    part("clock").hidden = index === 0;
    part("legend").hidden = !show.traffic;
  }

  /** @param {Shown} shown */
  #drawText({ index, playback, state, question, choice }) {
    const step = STEPS[index];
    if (state === "playing") {
      view.drawCaption(step.title, playback?.scene.during ?? "");
      view.drawActions([{ label: "Skip ahead", style: "skip", act: () => this.#advance() }]);
      return;
    }
    if (question) {
      view.drawCaption("What do you predict?", question.text);
      view.drawActions(
        question.choices.map((option) => ({ label: option.label, style: "choice", act: () => this.#advance(option) })),
      );
      return;
    }

    const label = STEPS[index + 1]?.action;
    const summary = "terms" in step ? step : null;
    view.drawCaption(step.title, (summary ?? playback?.scene)?.text ?? "", choice);
    view.drawActions(label ? [{ label, style: "primary", act: () => this.#advance() }] : [], summary?.links);
  }
}
