// Fetches the bus messages around the displayed time. Each request runs the scenario again.

import { DART_NODES_MAX } from "#web/viewer/traffic.js";

/** @import { MessageWindow } from "../viewer/format.d.ts" */
/** @typedef {{ text: string, at: number, nodes: number, chosen: number | null }} Moment */

/** The next window is requested when this fraction of the current one remains. */
const MARGIN = 0.25;

export class MessageFeed {
  /** @type {{ text: string, node: number | null, window: MessageWindow | null } | null} */
  #known = null;
  #isFetching = false;

  /**
   * @param {{ ask(request: object): Promise<any> }} engine
   * @param {() => void} onArrival
   */
  constructor(engine, onArrival) {
    this.engine = engine;
    this.onArrival = onArrival;
  }

  /**
   * Returns the messages for a moment if they are known, and requests them if they are due.
   * @param {Moment} moment
   * @returns {MessageWindow | null}
   */
  windowAt({ text, at, nodes, chosen }) {
    // A large cluster has no darts, so only the selected node needs its messages.
    const isLarge = nodes > DART_NODES_MAX;
    if (isLarge && chosen === null) return null;
    const node = isLarge ? chosen : null;

    const known = this.#known?.text === text && this.#known.node === node ? this.#known : null;
    if (known && !known.window) return null;
    const window = known?.window && known.window.from <= at && at <= known.window.until ? known.window : null;
    if (!window || window.until - at < MARGIN * (window.until - window.from)) this.#fetch(text, at, node);
    return window;
  }

  /**
   * @param {string} text
   * @param {number} at
   * @param {number | null} node
   */
  async #fetch(text, at, node) {
    if (this.#isFetching) return;
    this.#isFetching = true;
    const reply = await this.engine.ask({ ask: "messages", text, at, node });
    this.#isFetching = false;
    // A request that has failed or was cancelled is not repeated.
    this.#known = { text, node, window: reply.mistakes ? null : reply };
    this.onArrival();
  }
}
