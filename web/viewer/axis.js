// Maps times to positions from 0 to 1. The scale is the same everywhere, except in breaks, which stand for long
// periods without a step.

/** @typedef {{ from: number, to: number, left: number, right: number, isBreak: boolean }} Span */

/** The position of the first event. The space before it stands for the initial state. */
const MARGIN = 0.015;
const BREAK_WIDTH = 0.08;
const BREAKS_WIDTH_MAX = 0.3;
/** Shorter pauses, in node timeouts, are part of the protocol: an election is retried after four. */
const IDLE_TIMEOUTS = 5;

export class Axis {
  /**
   * `times` are those of the steps, and `timeout` is the node timeout in microseconds.
   * @param {{ zero: number, end: number, times: number[], timeout: number }} run
   */
  constructor({ zero, end, times, timeout }) {
    const points = [zero, ...times];
    const last = points[points.length - 1];
    const pauses = times.map((to, index) => ({ from: points[index], to }));
    const lengths = pauses.map(({ from, to }) => to - from).filter((length) => length <= IDLE_TIMEOUTS * timeout);
    const action = Math.max(
      1e6,
      lengths.reduce((sum, length) => sum + length, 0),
    );
    const padding = Math.min(timeout / 2, action / 4);

    const idle = pauses.filter(({ from, to }) => to - from > Math.max(IDLE_TIMEOUTS * timeout, 2 * action));
    const breaks = idle.map(({ from, to }) => ({ from: from + padding, to: to - padding }));
    this.end = Math.max(end, last, zero + 1000);
    if (this.end - last > 1.5 * action) breaks.push({ from: last + action / 3, to: this.end });

    const breakWidth = Math.min(BREAK_WIDTH, BREAKS_WIDTH_MAX / breaks.length);
    const shown = this.end - zero - breaks.reduce((sum, { from, to }) => sum + to - from, 0);
    /** The number of microseconds that the whole width stands for. */
    this.scale = shown / (1 - MARGIN - breakWidth * breaks.length);
    this.zero = zero;

    /** @type {Span[]} */
    this.spans = [];
    const edges = [zero, ...breaks.flatMap(({ from, to }) => [from, to]), this.end];
    let left = MARGIN;
    for (const [index, to] of edges.slice(1).entries()) {
      const from = edges[index];
      const isBreak = index % 2 === 1;
      const right = left + (isBreak ? breakWidth : (to - from) / this.scale);
      if (to > from) this.spans.push({ from, to, left, right, isBreak });
      left = right;
    }
  }

  /** @param {number} at */
  position(at) {
    if (at < this.zero) return 0;
    const span = this.spans.find(({ to }) => at <= to);
    return span ? span.left + ((span.right - span.left) * (at - span.from)) / (span.to - span.from) : 1;
  }

  /** @param {number} position */
  time(position) {
    const span = this.spans.find(({ right }) => position <= right);
    if (!span) return this.end;
    return Math.round(span.from + ((span.to - span.from) * (position - span.left)) / (span.right - span.left));
  }

  /**
   * Returns round times that are at least `distance` apart on the axis.
   * @param {number} distance
   */
  ticks(distance) {
    const least = distance * this.scale;
    const power = 10 ** Math.floor(Math.log10(least));
    const interval = power * ([1, 2, 5].find((factor) => factor * power >= least) ?? 10);

    const ticks = [];
    for (const { from, to } of this.spans.filter(({ isBreak }) => !isBreak)) {
      const first = this.zero + Math.ceil((from - this.zero) / interval) * interval;
      for (let at = first; at <= to; at += interval) ticks.push(at);
    }
    return ticks;
  }
}
