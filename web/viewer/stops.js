// The moments at which the step buttons stop, and links to any moment.

import { firstWhere } from "#web/viewer/util.js";

/** @import { Narrator, Step } from "./headline.js" */
/** @typedef {{ at: number, counts: number[] }} Moment A time, and the number of events applied in each run. */

/** The kinds of events with which a step acts on a process or the network. */
const ACTIONS = new Set(["fault", "down", "up", "partition", "cut", "mend", "heal"]);

export class Stops {
  /**
   * @param {Narrator[]} narrators
   * @param {boolean} isRecorded False in the playground, whose terminal shows every reply.
   */
  constructor(narrators, isRecorded) {
    this.runs = narrators.map(({ run }) => run);
    this.zero = this.runs[0].data.zero;
    /**
     * Simultaneous steps from different runs share a stop.
     * @type {(Moment & { steps: Step[] })[]}
     */
    this.all = [];

    const next = narrators.map(() => 0);
    for (;;) {
      const coming = narrators.map(({ steps }, run) => steps[next[run]]);
      const at = Math.min(...coming.map((step) => step?.at ?? Infinity));
      if (at === Infinity) break;

      const counts = coming.map((step, run) =>
        step?.at === at ? step.end : Math.min(this.runs[run].countAt(at), step?.begin ?? Infinity),
      );
      this.all.push({ at, counts, steps: coming.filter((step) => step?.at === at) });
      coming.forEach((step, run) => (next[run] += step?.at === at ? 1 : 0));
    }

    // The reply to the last command often follows the last step.
    const requests = isRecorded ? this.runs.flatMap(({ data }) => data.requests) : [];
    const replied = requests.reduce((latest, { is_inspection: isInspection, reply }) => {
      return isInspection || !reply ? latest : Math.max(latest, reply.at);
    }, 0);
    if (replied > (this.all.at(-1)?.at ?? this.zero)) this.all.push({ ...this.momentAt(replied), steps: [] });
    this.last = this.all.length - 1;
  }

  /**
   * Returns the index of the stop at the end of a step.
   * @param {number} run
   * @param {Step} step
   */
  ofStep(run, { at, end }) {
    return firstWhere(this.all, (stop) => stop.at >= at && stop.counts[run] >= end);
  }

  /**
   * Returns the index of the last stop that has been reached, or -1.
   * @param {Moment} moment
   */
  reached({ at, counts }) {
    return firstWhere(this.all, (stop) => stop.at > at || stop.counts.some((end, run) => end > counts[run])) - 1;
  }

  /**
   * Returns the moment that includes all events up to a time.
   * @param {number} at
   * @returns {Moment}
   */
  momentAt(at) {
    return { at, counts: this.runs.map((run) => run.countAt(at)) };
  }

  /**
   * Like `momentAt`, but ends before the first fault or repair of that instant.
   * @param {number} at
   * @returns {Moment}
   */
  momentBeforeActions(at) {
    const counts = this.runs.map((run) => {
      const first = run.events.findIndex((event) => event.at === at && ACTIONS.has(event.is));
      return first < 0 ? run.countAt(at) : first;
    });
    return { at, counts };
  }

  /**
   * @param {number} stop
   * @returns {Moment}
   */
  momentOf(stop) {
    return this.all[Math.min(stop, this.last)] ?? { at: this.zero, counts: this.runs.map(() => 0) };
  }

  /**
   * Returns a URL fragment of the form `#t=MICROSECONDS`. Several stops can share a timestamp. If only the first N of
   * them have been reached, `.N` is appended.
   * @param {Moment} moment
   */
  toHash(moment) {
    const { at, counts } = this.momentAt(moment.at);
    if (counts.every((count, run) => count === moment.counts[run])) return `#t=${at}`;
    return `#t=${at}.${this.reached(moment) - this.reached(this.momentAt(at - 1))}`;
  }

  /** @param {string} hash */
  fromHash(hash) {
    const found = /^#t=(\d+)(?:\.(\d+))?$/.exec(hash);
    if (!found) return this.momentOf(-1);

    const whole = this.momentAt(Math.max(this.zero, Number(found[1])));
    if (found[2] === undefined) return whole;
    return this.momentOf(Math.min(this.reached(whole), this.reached(this.momentAt(whole.at - 1)) + Number(found[2])));
  }
}
