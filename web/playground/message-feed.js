// Fetches the bus messages around the displayed time. Each request runs the scenario again.

import { RequestFailure } from "#web/playground/failure.js";
import { DART_NODES_MAX } from "#web/viewer/traffic.js";

/** @import { MessageWindow } from "../viewer/format.d.ts" */
/** @import { FailureBanner } from "#web/playground/failure.js" */
/** @typedef {{ text: string, at: number, nodes: number, chosen: number | null }} Moment */

/** The next window is requested when this fraction of the current one remains. */
const MARGIN = 0.25;

export class MessageFeed {
  /** @type {{ text: string, node: number | null, window: MessageWindow | null } | null} */
  #known = null;
  #isFetching = false;
  /** True after a failed request, which would otherwise be repeated on every frame. */
  #isSuspended = false;
  #isHeld = false;
  #hasHeldRequest = false;

  /**
   * @param {{ ask(request: object): Promise<any> }} engine
   * @param {FailureBanner} failures
   * @param {() => void} onArrival
   */
  constructor(engine, failures, onArrival) {
    this.engine = engine;
    this.failures = failures;
    this.onArrival = onArrival;
  }

  /** Allows requests again after a failure. */
  resume() {
    this.#isSuspended = false;
    this.failures.clear("messages");
  }

  /** Defers requests during an action. The engine answers in order, and the action would make them obsolete. */
  hold() {
    this.#isHeld = true;
  }

  release() {
    const isDue = this.#hasHeldRequest;
    this.#isHeld = this.#hasHeldRequest = false;
    if (isDue) this.onArrival();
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
    this.#hasHeldRequest = this.#isHeld;
    if (this.#isFetching || this.#isSuspended || this.#isHeld) return;
    this.#isFetching = true;
    const reply = await this.engine.ask({ ask: "messages", text, at, node });
    this.#isFetching = false;

    if (reply.mistakes?.[0].unanswered) {
      this.#isSuspended = true;
      this.failures.show("messages", new RequestFailure(reply.mistakes[0]), () => {
        this.resume();
        this.onArrival();
      });
      return;
    }

    this.#known = { text, node, window: reply.mistakes ? null : reply };
    this.onArrival();
  }
}
