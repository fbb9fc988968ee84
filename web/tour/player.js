// Playback within a step, and its controls.

import { part, setText } from "#web/tour/dom.js";

const SPEEDS = [{ factor: 1, label: "1×" }, { factor: 0.5, label: "½×" }, { factor: 2, label: "2×" }];
/** This limit keeps a slow or hidden tab from skipping the step. */
const FRAME_MAX_MS = 250;
const IS_STILL = matchMedia("(prefers-reduced-motion: reduce)");

export class Player {
  /** From 0 to 1. */
  progress = 1;
  #duration = 0;
  #speedIndex = 0;
  /** The pending animation frame, or 0. */
  #frame = 0;
  #slider = /** @type {HTMLInputElement} */ (part("slider"));
  #onChange;

  /** @param {() => void} onChange */
  constructor(onChange) {
    this.#onChange = onChange;
    this.#slider.addEventListener("input", () => this.seek(this.#slider.valueAsNumber / Number(this.#slider.max)));
    part("play").addEventListener("click", () => {
      if (this.#frame) this.seek(this.progress);
      else this.#play(this.progress < 1 ? this.progress : 0);
    });
    part("speed").addEventListener("click", () => {
      this.#speedIndex = (this.#speedIndex + 1) % SPEEDS.length;
      onChange();
    });
  }

  /**
   * @param {number} duration In milliseconds.
   * @param {boolean} plays False to start at the end.
   */
  load(duration, plays) {
    this.#duration = duration;
    if (plays && duration && !IS_STILL.matches) this.#play(0);
    else this.seek(1);
  }

  stop() {
    cancelAnimationFrame(this.#frame);
    this.#frame = 0;
  }

  /** @param {number} progress */
  seek(progress) {
    this.stop();
    this.progress = progress;
    this.#onChange();
  }

  /** @param {number} progress */
  #play(progress) {
    this.stop();
    this.progress = progress;
    this.#tick(performance.now());
  }

  /** @param {number} last The time of the previous frame. */
  #tick(last) {
    const now = performance.now();
    const played = Math.min(now - last, FRAME_MAX_MS) * SPEEDS[this.#speedIndex].factor;
    this.progress = Math.min(1, this.progress + played / this.#duration);
    this.#frame = this.progress < 1 ? requestAnimationFrame(() => this.#tick(now)) : 0;
    this.#onChange();
  }

  /** @param {number} at The simulated time. */
  drawControls(at) {
    const canPlay = this.#duration > 0 && !IS_STILL.matches;
    const idleLabel = this.progress < 1 ? "Resume" : "Replay";
    part("play").hidden = !canPlay;
    setText("play", this.#frame ? "Pause" : idleLabel);

    const { label } = SPEEDS[this.#speedIndex];
    part("speed").hidden = !canPlay;
    part("speed").ariaLabel = `Speed: ${label}`;
    setText("speed", label);

    const clock = `t\u00a0=\u00a0${(at / 1e6).toFixed(1)}\u00a0s`;
    setText("clock", clock);
    this.#slider.hidden = !this.#duration;
    this.#slider.valueAsNumber = this.progress * Number(this.#slider.max);
    this.#slider.ariaValueText = clock;
  }
}
