// The way back from a caption through the messages and events that caused it.

import { element, part, setText } from "#web/viewer/dom.js";
import { clockTime, summaryOf } from "#web/viewer/message-words.js";

/** @import { CauseLink } from "./format.d.ts" */
/** @import { Step } from "./headline.js" */
/** @import { Host } from "./host.d.ts" */
/** @import { State } from "./state.js" */

const RETRY = "The message could not be loaded. Try again";

/**
 * A step that merges several nodes has a message for each of them.
 * @param {Step | undefined} step
 */
const offerText = (step) => `Open the ${new Set(step?.nodes).size > 1 ? "first " : ""}message that caused this`;

export class CauseTrail {
  /** @type {CauseLink[]} */
  #links = [];
  /** @type {CauseLink[]} The links that the user has followed. The last one is open. */
  #path = [];
  /** @type {Step | undefined} The step that the button belongs to. */
  #step;
  /** @type {CauseLink | undefined} The link whose buttons are drawn. They must stay while the user operates them. */
  #drawn;
  #isLoading = false;

  /**
   * @param {HTMLElement} box
   * @param {Host | undefined} host
   * @param {{ pause(): void, show(link: CauseLink, isFirst: boolean): void, signal: AbortSignal }} view
   */
  constructor(box, host, view) {
    this.button = part(box, ".cause");
    this.root = part(box, ".causes");
    this.host = host;
    this.view = view;
    // During playback, the caption would change before the click ends.
    this.button.addEventListener("pointerdown", view.pause);
    this.button.addEventListener("click", () => this.#open());
  }

  /** @returns {CauseLink | undefined} */
  get current() {
    return this.#path.at(-1);
  }

  close() {
    this.#path = [];
  }

  /**
   * Shows the button if a message has caused the step.
   * @param {Step | undefined} step
   */
  offer(step) {
    if (step === this.#step) return;
    this.#step = step;
    this.button.hidden = !this.host || step?.effect === undefined;
    setText(this.button, offerText(step));
  }

  async #open() {
    const step = this.#step;
    if (this.#isLoading || !this.host || step?.effect === undefined) return;

    this.view.pause();
    this.#isLoading = true;
    const { links } = await this.host.causes(step.effect, step.at).catch(() => ({ links: undefined }));
    this.#isLoading = false;
    if (this.view.signal.aborted || step !== this.#step) return;

    const last = links?.at(-1);
    setText(this.button, last ? offerText(step) : RETRY);
    if (!links || !last) return;
    this.#links = links;
    this.#path = [last];
    this.view.show(last, true);
  }

  /**
   * @param {string} text
   * @param {CauseLink[]} path
   */
  #item(text, path) {
    const button = element("button", { type: "button", class: "control" }, text);
    button.addEventListener("click", (event) => {
      // The second click of a double click would hit a button of the next link.
      if (event.detail > 1) return;
      this.#path = path;
      this.view.show(path[path.length - 1], false);
    });
    return element("li", {}, button);
  }

  /** @param {State} state */
  draw(state) {
    const { current } = this;
    this.root.hidden = !current;
    if (current === this.#drawn) return;
    this.#drawn = current;
    if (!current) return;

    const { name } = state.run;
    const causes = current.causes.map((index) => this.#links[index]).reverse();
    const items = causes.map((link) => {
      const { at, message, text } = link;
      const what = message ? summaryOf(message, `from ${name(message.from)} to ${name(message.to)}`) : text;
      return this.#item(`← ${clockTime(state, at)}: ${what}`, [...this.#path, link]);
    });
    if (this.#path.length > 1) items.push(this.#item("Back to its effect →", this.#path.slice(0, -1)));
    setText(part(this.root, "h3"), causes.length ? "What led to this" : "The chain of causes starts here");
    part(this.root, "ul").replaceChildren(...items);
  }
}
