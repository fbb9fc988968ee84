// The way back from a caption or a message through the messages and events that caused it.

import { element, part, setText } from "#web/viewer/dom.js";
import { clockTime, summaryOf } from "#web/viewer/message-words.js";

/** @import { BusMessage, CauseLink } from "./format.d.ts" */
/** @import { Step } from "./headline.js" */
/** @import { Host } from "./host.d.ts" */
/** @import { State } from "./state.js" */
/** @typedef {{ message: BusMessage, hasFailed: boolean }} Lookup */

const RETRY = "The message could not be loaded. Try again";

/**
 * A step that merges several nodes has a message for each of them.
 * @param {Step | undefined} step
 */
const offerText = (step) => `Open the ${new Set(step?.nodes).size > 1 ? "first " : ""}message that caused this`;

/**
 * @param {string} text
 * @param {() => void} act
 */
function buttonItem(text, act) {
  const button = element("button", { type: "button", class: "control" }, text);
  // The second click of a double click would hit a button of the next link.
  button.addEventListener("click", (event) => event.detail > 1 || act());
  return element("li", {}, button);
}

export class CauseTrail {
  /** @type {CauseLink[]} */
  #links = [];
  /** @type {CauseLink[]} The links that the user has followed. The last one is open. */
  #path = [];
  /** @type {Lookup | undefined} The open message, while its causes are not known. */
  #lookup;
  /** @type {Step | undefined} The step that the button belongs to. */
  #step;
  /** @type {CauseLink | Lookup | undefined} The owner of the drawn buttons. They must stay while the user operates them. */
  #drawn;
  #isLoading = false;

  /**
   * @param {HTMLElement} box
   * @param {Host | undefined} host
   * @param {{ pause(): void, redraw(): void, show(link: CauseLink, isFirst: boolean): void, signal: AbortSignal }} view
   */
  constructor(box, host, view) {
    this.button = part(box, ".cause");
    this.root = part(box, ".causes");
    this.host = host;
    this.view = view;
    // During playback, the caption would change before the click ends.
    this.button.addEventListener("pointerdown", view.pause);
    this.button.addEventListener("click", () => this.#openCaption());
  }

  /** @returns {CauseLink | undefined} */
  get current() {
    return this.#path.at(-1);
  }

  close() {
    this.#path = [];
    this.#lookup = undefined;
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

  /**
   * Starts a chain at a message that the user has opened.
   * @param {BusMessage} message
   */
  async startAt(message) {
    this.close();
    if (!this.host) return;

    const lookup = { message, hasFailed: false };
    this.#lookup = lookup;
    const request = { ask: "message-causes", message: message.id, at: message.at ?? message.sent };
    const links = await this.#fetch(this.host, request);
    if (this.view.signal.aborted || lookup !== this.#lookup) return;

    if (links.length) this.#start(links);
    else this.#lookup = { message, hasFailed: true };
    this.view.redraw();
  }

  async #openCaption() {
    const step = this.#step;
    if (this.#isLoading || !this.host || step?.effect === undefined) return;

    this.view.pause();
    this.#isLoading = true;
    const links = await this.#fetch(this.host, { ask: "causes", effect: step.effect, at: step.at });
    this.#isLoading = false;
    if (this.view.signal.aborted || step !== this.#step) return;

    setText(this.button, links.length ? offerText(step) : RETRY);
    if (!links.length) return;
    this.#start(links);
    this.view.show(this.#path[0], true);
  }

  /**
   * Returns no links if the request fails.
   * @param {Host} host
   * @param {object} request
   */
  async #fetch(host, request) {
    const reply = await host.causes(request).catch(() => null);
    return reply?.links ?? [];
  }

  /** @param {CauseLink[]} links */
  #start(links) {
    this.#links = links;
    this.#path = links.slice(-1);
    this.#lookup = undefined;
  }

  /** @param {CauseLink[]} path */
  #follow(path) {
    this.#path = path;
    this.view.show(path[path.length - 1], false);
  }

  /** @param {State} state */
  draw(state) {
    const shown = this.current ?? this.#lookup;
    this.root.hidden = !shown;
    if (shown === this.#drawn) return;
    this.#drawn = shown;
    this.root.setAttribute("aria-busy", String(this.#lookup?.hasFailed === false));

    if (this.current) this.#drawLink(state, this.current);
    else if (this.#lookup) this.#drawLookup(this.#lookup);
  }

  /**
   * @param {State} state
   * @param {CauseLink} current
   */
  #drawLink(state, { causes, reason = "" }) {
    const { name } = state.run;
    const items = causes.map((index) => {
      const link = this.#links[index];
      const { at, message, text } = link;
      const what = message ? summaryOf(message, `from ${name(message.from)} to ${name(message.to)}`) : text;
      return buttonItem(`← ${clockTime(state, at)}: ${what}`, () => this.#follow([...this.#path, link]));
    });
    if (this.#path.length > 1) items.push(buttonItem("Back to its effect →", () => this.#follow(this.#path.slice(0, -1))));
    this.#fill(causes.length || reason ? "What led to this" : "The chain of causes starts here", reason, items);
  }

  /** @param {Lookup} lookup */
  #drawLookup({ message, hasFailed }) {
    if (!hasFailed) return this.#fill("What led to this", "Looking for the causes…", []);

    const retry = () => {
      // The button is about to be removed, and would take the focus with it.
      /** @type {HTMLElement} */ (this.root.parentElement).focus({ preventScroll: true });
      this.startAt(message);
      this.view.redraw();
    };
    this.#fill("What led to this", "The causes could not be loaded.", [buttonItem("Try again", retry)]);
  }

  /**
   * @param {string} heading
   * @param {string} reason
   * @param {HTMLElement[]} items
   */
  #fill(heading, reason, items) {
    setText(part(this.root, "h3"), heading);
    setText(part(this.root, ".reason"), reason);
    part(this.root, "ul").replaceChildren(...items);
  }
}
