// Reports requests that the engine did not answer. Unlike an error in a reply, such a failure is no fact about the
// scenario, so it must not be cached or judged.

import { element } from "#web/viewer/dom.js";

/** @typedef {{ message: string, hint?: string, unanswered?: boolean }} PageError A `PageError` of `src/playground`. */

export class RequestFailure extends Error {
  /** @param {PageError} error */
  constructor({ message, hint }) {
    super(message);
    this.hint = hint;
  }

  /**
   * Throws if the errors of a reply mean that the request has failed.
   * @param {PageError[] | undefined} errors
   */
  static check(errors) {
    if (errors?.[0].unanswered) throw new RequestFailure(errors[0]);
  }

  get sentence() {
    return `The request failed: ${this.message}.${this.hint ? ` Hint: ${this.hint}.` : ""}`;
  }
}

/** Shows the latest failure, with a button that repeats everything that has failed. */
export class FailureBanner {
  root = element("div", { id: "failure", hidden: "" });
  #text = element("p", { role: "alert" });
  /** @type {Map<string, { failure: RequestFailure, retry: () => void }>} The latest failure of each source. */
  #failures = new Map();
  #format;

  /** @param {(text: string) => (Node | string)[]} format */
  constructor(format) {
    this.#format = format;
    const retry = element("button", { type: "button" }, "Retry");
    retry.addEventListener("click", () => this.#retry());
    const dismiss = element("button", { "type": "button", "aria-label": "Dismiss the error" }, "✕");
    dismiss.addEventListener("click", () => this.clear());
    this.root.append(this.#text, retry, dismiss);
  }

  /**
   * @param {string} source
   * @param {RequestFailure} failure
   * @param {() => void} retry
   */
  show(source, failure, retry) {
    this.#failures.delete(source);
    this.#failures.set(source, { failure, retry });
    this.#draw();
  }

  /** @param {string} [source] Without a source, all failures are cleared. */
  clear(source) {
    if (source) this.#failures.delete(source);
    else this.#failures.clear();
    this.#draw();
  }

  #retry() {
    const failures = [...this.#failures.values()];
    this.clear();
    for (const { retry } of failures) retry();
  }

  #draw() {
    const latest = [...this.#failures.values()].at(-1);
    this.root.hidden = !latest;
    this.#text.replaceChildren(...(latest ? this.#format(latest.failure.sentence) : []));
  }
}
