// Draws the bus messages that are in flight as darts. While the clock is stopped, each one can be selected.

import { dartPosition, drawMessage } from "#web/picture/message.js";
import { element, reducedMotion } from "#web/viewer/dom.js";
import { markOf, summaryOf } from "#web/viewer/message-words.js";
import { firstWhere } from "#web/viewer/util.js";

/** @import { Arrangement } from "../picture/arrange.js" */
/** @import { Message, Picture } from "../picture/types.d.ts" */
/** @import { BusMessage, MessageWindow } from "./format.d.ts" */
/** @import { State } from "./state.js" */
/** @typedef {{ message: BusMessage, progress: number, isStuck: boolean }} Flight */

/** The minimum duration of a flight during playback. Real latency is too short to see. */
const MIN_FLIGHT_MS = 400;
/** A message that has changed something stays at its receiver for the microseconds of a save of nodes.conf. */
const ARRIVAL_US = 10_000;
/** The darts of a larger cluster would hide its nodes. */
export const DART_NODES_MAX = 12;

/** @param {Flight} flight */
const hasArrived = ({ message, progress }) => progress === 1 && message.changes.length > 0;

export class Traffic {
  /** @type {MessageWindow | null} */
  window = null;
  /** @type {{ message: BusMessage, began: number }[]} The flights that are shown in slow motion. */
  #slowed = [];
  /** @type {Map<number, HTMLElement>} The buttons on top of the darts, by the ID of their message. */
  #buttons = new Map();
  #speed = 1;

  /**
   * @param {{ darts: SVGElement, buttons: HTMLElement }} layers
   * @param {string[]} labels
   * @param {(message: BusMessage) => void} select
   */
  constructor(layers, labels, select) {
    this.layers = layers;
    this.labels = labels;
    this.select = select;
  }

  /** @returns {BusMessage[]} */
  get #drawable() {
    return this.window && this.labels.length <= DART_NODES_MAX ? this.window.messages : [];
  }

  /**
   * Returns true if playback is too fast to show a flight to scale.
   * @param {BusMessage} message
   */
  #isTooFast({ sent, at }) {
    const duration = at === null ? (this.window?.latency ?? 0) : at - sent;
    return duration / 1000 / this.#speed < MIN_FLIGHT_MS;
  }

  /**
   * Launches the messages sent in a period. `speed` is a fraction of real time.
   * @param {number} from
   * @param {number} to
   * @param {number} speed
   */
  launch(from, to, speed) {
    this.#speed = speed;
    const [first, end] = [from, to].map((time) => firstWhere(this.#drawable, ({ sent }) => sent > time));
    for (const message of this.#drawable.slice(first, end)) {
      if (this.#isTooFast(message)) this.#slowed.push({ message, began: performance.now() });
    }
  }

  /**
   * Returns the position of a message at the time of a state, or null if it is not in flight.
   * @param {BusMessage} message
   * @param {State} state
   * @returns {Flight | null}
   */
  #flight(message, { time, network, nodes }) {
    const { sent, at, from, to, changes } = message;
    if (time < sent || (at !== null && time > at + (changes.length ? ARRIVAL_US : 0))) return null;

    // A message that is held up or lost goes as far as it can in the usual time, and fades.
    const latency = this.window?.latency ?? 0;
    const isHeld = at === null || (at - sent > latency && (network.isCut(from, to) || !nodes[to].up));
    const progress = (time - sent) / Math.max(1, isHeld ? latency : at - sent);
    if (isHeld && progress >= 1) return null;
    return { message, progress: Math.min(1, progress), isStuck: isHeld };
  }

  /**
   * @param {State} state
   * @param {boolean} isPlaying
   * @returns {Flight[]}
   */
  #flights(state, isPlaying) {
    const now = performance.now();
    this.#slowed = this.#slowed.filter(({ began }) => isPlaying && now < began + MIN_FLIGHT_MS);
    if (isPlaying && reducedMotion.matches) return [];

    const toScale = this.#drawable.filter((message) => !isPlaying || !this.#isTooFast(message));
    const slowed = this.#slowed.map(({ message, began }) => ({
      message,
      progress: (now - began) / MIN_FLIGHT_MS,
      isStuck: message.at === null,
    }));
    return [...toScale.flatMap((message) => this.#flight(message, state) ?? []), ...slowed];
  }

  /**
   * @param {{ layout: Arrangement, picture: Picture }} drawn
   * @param {State} state
   * @param {{ isPlaying: boolean, opened: BusMessage | null }} focus
   */
  draw({ layout, picture }, state, { isPlaying, opened }) {
    const darts = [];
    const buttons = new Map();
    // A message that has just changed something is drawn above those that it has caused.
    const flights = this.#flights(state, isPlaying).sort((a, b) => Number(hasArrived(a)) - Number(hasArrived(b)));
    for (const flight of flights) {
      const { message, progress, isStuck } = flight;
      const from = this.labels[message.from];
      const to = this.labels[message.to];
      if (from === to || !layout.places[from] || !layout.places[to]) continue;

      /** @type {Message} */
      const dart = { kind: message.kind, from, to, progress, isStuck, ...markOf(message) };
      darts.push(drawMessage(layout, picture, dart));
      if (isPlaying) continue;

      const button = this.#buttons.get(message.id) ?? this.#button(message, state);
      const { x, y } = dartPosition(layout, picture, dart);
      button.style.cssText = `left:${x * layout.scale}px;top:${y * layout.scale}px`;
      button.classList.toggle("arrived", hasArrived(flight));
      button.setAttribute("aria-pressed", String(message.id === opened?.id));
      buttons.set(message.id, button);
    }
    this.layers.darts.replaceChildren(...darts);

    // A button that stays keeps the focus.
    for (const [id, button] of this.#buttons) if (!buttons.has(id)) button.remove();
    for (const [id, button] of buttons) if (!this.#buttons.has(id)) this.layers.buttons.append(button);
    this.#buttons = buttons;
  }

  /**
   * @param {BusMessage} message
   * @param {State} state
   */
  #button(message, { run }) {
    const name = summaryOf(message, `from ${run.name(message.from)} to ${run.name(message.to)}`);
    const button = element("button", { "class": "message-button", "aria-label": name, "title": name });
    button.addEventListener("click", () => this.select(message));
    return button;
  }
}
