// The client for the engine of `sim playground`. It has the interface of the WebAssembly `Engine`.

import { RequestFailure } from "#web/playground/failure.js";

/** The delay before the busy indicator appears. */
const BUSY_DELAY_MS = 500;
const HEADERS = { "Content-Type": "application/json" };
const NO_SERVER = `the server does not answer. Start it again with \`sim playground --port ${location.port}\``;

export class ServerEngine {
  /** @type {Promise<unknown>} The reply to the latest request. */
  last = Promise.resolve();
  /** Identifies this page's running request to the server. */
  #id = crypto.randomUUID();
  #indicator;

  /** @param {HTMLElement} indicator The element to show during a slow request. */
  constructor(indicator) {
    this.#indicator = indicator;
    addEventListener("pagehide", () => indicator.hidden || this.cancel());
  }

  /**
   * Queues a request and returns a promise for its reply.
   * @param {object} request
   * @returns {Promise<any>}
   */
  ask(request) {
    this.last = this.last.then(() => this.#send(request));
    return this.last;
  }

  /** Stops the running request, which then replies with an error. */
  cancel() {
    // If the server is gone, the running request reports that.
    fetch(`/cancel?${this.#id}`, { method: "POST", headers: HEADERS, keepalive: true }).catch(() => {});
  }

  /**
   * Returns the last valid text of the scenario on the command line, and the error in its file, if any.
   * @returns {Promise<{ text: string, error?: string } | null>}
   */
  async givenScenario() {
    try {
      const reply = await (await fetch("/scenario")).json();
      return typeof reply === "string" ? { text: reply } : reply;
    } catch {
      throw new RequestFailure({ message: NO_SERVER });
    }
  }

  /** @param {object} request */
  async #send(request) {
    const timer = setTimeout(() => (this.#indicator.hidden = false), BUSY_DELAY_MS);
    try {
      const body = JSON.stringify(request);
      const response = await fetch(`/engine?${this.#id}`, { method: "POST", headers: HEADERS, body });
      return response.ok ? await response.json() : failure(await response.text());
    } catch {
      return failure(NO_SERVER);
    } finally {
      clearTimeout(timer);
      this.#indicator.hidden = true;
    }
  }
}

/** @param {string} message */
function failure(message) {
  return { mistakes: [{ message, label: "", from: 0, to: 0, unanswered: true }] };
}
