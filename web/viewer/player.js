// Playback. Time passes at a constant speed, and the clock is held at steps so that they can be read.

import { reducedMotion } from "#web/viewer/dom.js";

/** @import { Moment } from "./stops.js" */
/** @import { Viewer } from "./viewer.js" */

/**
 * @typedef {object} Segment
 * @property {number} from
 * @property {Moment} to
 * @property {number} speed A fraction of real time.
 * @property {number} durationMs
 * @property {() => number} holdMs
 * @property {number} [began] The wall-clock time of the first frame.
 * @property {number} [until] The wall-clock time at which the hold ends, once it has begun.
 */

/** A caption is held for the time to find it, plus the time to read it. */
const HOLD_MS = 900;
const HOLD_MS_PER_CHARACTER = 28;
/** Shorter gaps between held steps are skipped, because the headline would flicker. */
const MIN_GAP_MS = 400;
/** A standalone page plays faster than real time if its axis stands for more microseconds than this. */
const REAL_TIME_MAX = 20e6;
const SEGMENTS_PER_FRAME = 20;

/** @param {number} speed */
function speedText(speed) {
  if (speed < 0.95) return `slow motion: 1/${Number((1 / speed).toFixed(1))} speed`;
  return speed > 1.05 ? `fast forward: ${Number(speed.toFixed(1))}×` : "real time";
}

export class Player {
  /** @type {Segment | null} */
  segment = null;
  frame = 0;

  /** @param {Viewer} viewer */
  constructor(viewer) {
    this.viewer = viewer;
  }

  /**
   * Returns the segment from the current moment to the next stop.
   * @returns {Segment | null}
   */
  nextSegment() {
    const { host, stops, axis, now } = this.viewer;
    const reached = stops.reached(now);
    const stop = stops.all.at(reached + 1);
    const from = now.at;
    const holdMs = () => HOLD_MS + HOLD_MS_PER_CHARACTER * this.viewer.captionLength;
    if (!host) {
      if (!stop) return null;
      const axisMs = axis.scale / 1000 / Math.ceil(axis.scale / REAL_TIME_MAX);
      const normalMs = Math.round((axis.position(stop.at) - axis.position(from)) * axisMs);
      const durationMs = reducedMotion.matches || normalMs < MIN_GAP_MS / 2 ? 0 : normalMs;
      const speed = (stop.at - from) / 1000 / Math.max(1, normalMs);
      return { from, to: stop, speed, durationMs, holdMs };
    }

    const isStop = stop !== undefined && stop.at <= host.end;
    if (!isStop && from >= host.end) return null;
    const to = isStop ? stop : stops.momentAt(host.end);
    const speed = host.speed();
    const normalMs = (to.at - from) / 1000 / speed;
    const isHeld = isStop && host.holdsCaptions();
    const isSkipped = isHeld && normalMs < MIN_GAP_MS && from === stops.all[reached]?.at;
    return { from, to, speed, durationMs: isSkipped ? 0 : normalMs, holdMs: isHeld ? holdMs : () => 0 };
  }

  /**
   * @param {number} wall
   * @returns {void}
   */
  tick(wall) {
    const { viewer } = this;
    this.frame = requestAnimationFrame((time) => this.tick(time));
    for (let count = 0; this.segment && count < SEGMENTS_PER_FRAME; count++) {
      const { segment } = this;
      const { from, to, speed, durationMs } = segment;
      segment.began ??= wall;
      if (viewer.host && segment.until === undefined && speed !== viewer.host.speed()) return this.play();

      const fraction = (wall - segment.began) / durationMs;
      if (fraction < 1) {
        // Rounding can reach the end, where `momentAt` would apply every step with that timestamp.
        const at = Math.min(Math.floor(from + fraction * (to.at - from)), to.at - 1);
        viewer.showPace(speedText(speed));
        return viewer.showFrame(viewer.stops.momentAt(at), speed);
      }
      if (segment.until === undefined) {
        viewer.showFrame(to, speed);
        // The host may have stopped playback.
        if (this.segment !== segment) return;
        segment.until = segment.began + durationMs + segment.holdMs();
      }
      if (wall < segment.until) {
        viewer.showPace("clock held");
        return viewer.animate();
      }

      const next = this.nextSegment();
      if (!next) return this.end();
      // Do not try to catch up after the tab has been in the background.
      this.segment = { ...next, began: Math.max(segment.until, wall - 100) };
    }
  }

  end() {
    this.stop();
    this.viewer.host?.ended();
  }

  stop() {
    this.viewer.showPace("");
    if (!this.segment) return;
    cancelAnimationFrame(this.frame);
    this.segment = null;
    this.viewer.redraw();
  }

  play() {
    this.stop();
    this.segment = this.nextSegment();
    if (this.segment) this.frame = requestAnimationFrame((time) => this.tick(time));
    else this.end();
  }
}
