// Maps playback time to simulated time. Playback slows down while a labelled message or a client's
// command is in flight, and speeds up during long waits.

/** @import { Run } from "./run.js" */
/** @import { Scene } from "./types.d.ts" */

/** The playback time of a labelled message's flight. */
const FLIGHT_MS = 1_700;
/** The playback time of a command and its reply. */
const CALL_MS = 1_500;
/** The maximum playback time of all the waits in one step. */
const WAITS_MS = 5_500;
/** A rate is the simulated microseconds per millisecond of playback. */
const REAL_TIME_RATE = 1_000;

export class Pace {
  #spans;
  #end;

  /**
   * @param {Run} run
   * @param {Scene} scene
   */
  constructor(run, { at, from = at, messages = [], calls = [] }) {
    const flights = [
      ...messages.map((message) => ({ start: message.sent, end: run.landing(message), rate: run.latency / FLIGHT_MS })),
      ...calls.map(({ sent, reply }) => ({ start: sent, end: reply.at, rate: (reply.at - sent) / CALL_MS })),
    ];
    const changes = flights.flatMap(({ start, end }) => [start, end]).filter((time) => from < time && time < at);
    const times = [from, ...changes.sort((first, second) => first - second), at];
    const spans = times.slice(1).map((end, index) => {
      const start = times[index];
      const flight = flights.find((flight) => flight.start <= start && start < flight.end);
      return { start, length: end - start, rate: flight?.rate };
    });

    const waiting = spans.reduce((sum, { length, rate }) => sum + (rate ? 0 : length), 0);
    const waitRate = Math.max(REAL_TIME_RATE, waiting / WAITS_MS);
    this.#spans = spans.map(({ start, length, rate = waitRate }) => ({ start, rate, ms: length / rate }));
    this.#end = at;
    /** The playback time in milliseconds, which is 0 for a still picture. */
    this.duration = this.#spans.reduce((sum, { ms }) => sum + ms, 0);
  }

  /** @param {number} progress From 0 to 1. */
  timeAt(progress) {
    if (progress >= 1) return this.#end;

    let remaining = progress * this.duration;
    for (const { start, rate, ms } of this.#spans) {
      if (remaining < ms) return Math.floor(start + rate * remaining);
      remaining -= ms;
    }
    return this.#end;
  }
}
