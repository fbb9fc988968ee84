// The sheet of the selected node: its actions, its beliefs and its CLUSTER NODES output.

import { clusterNodes } from "#web/viewer/cluster-nodes.js";
import { element, part, setText } from "#web/viewer/dom.js";
import { activityOf, membershipClauses, nodeState } from "#web/viewer/node-status.js";
import { downLabel } from "#web/viewer/util.js";

/** @import { Action, Host } from "./host.d.ts" */
/** @import { State } from "./state.js" */

const BELIEFS = { fail: "✕ FAIL", suspect: "? PFAIL", silent: "… no pong yet", well: "✓ ok" };
const NAMED_MAX = 8;

/**
 * @param {State} state
 * @param {number} node
 */
function beliefs(state, node) {
  const { run } = state;
  const { up, ok, peers, keys, openSlots } = state.nodes[node];
  if (!up) return [];

  /**
   * @param {string} kind
   * @param {string} term
   * @param {string} text
   */
  const row = (kind, term, text) => element("li", {}, element("b", { class: kind }, term), " ", text);
  const rows = [];
  for (const [health, term] of Object.entries(BELIEFS)) {
    const some = run.members.filter(
      (about) => about !== node && peers.of(about).known && peers.of(about).health === health,
    );
    if (!some.length) continue;

    let text = run.list(some, NAMED_MAX);
    if (health === "suspect" && some.length === 1 && !run.data.real) {
      text += ` (reports: ${state.reportersOf(node, some[0]).length}, quorum: ${state.needed(node)})`;
    }
    rows.push(row(health, term, text));
  }
  const unknown = run.members.filter((about) => !peers.of(about).known && state.nodes[about].identity !== null);
  if (unknown.length) rows.push(row("", "not in its table", run.list(unknown, NAMED_MAX)));
  for (const { is, slot, peer } of [...openSlots.values()].slice(0, NAMED_MAX)) {
    const other = peer === null ? "" : ` ${is === "migrating" ? "to" : "from"} ${run.name(peer)}`;
    rows.push(row("", is, `slot ${slot}${other}`));
  }
  rows.push(row("", "cluster state", ok ? "ok" : "fail"));
  if (keys.size) rows.push(row("", "keys", [...keys].map(([key, value]) => `${key} = ${value}`).join(", ")));
  return rows;
}

/**
 * @param {State} state
 * @param {number} node
 */
function summary(state, node) {
  const { run, network } = state;
  const { up, how, isStarting } = state.nodes[node];
  const { master, epoch } = state.own(node);
  let role = master === null ? `master, epoch ${epoch}` : `replica of ${run.name(master)}`;
  if (isStarting) role = "starting";
  if (!up) role = downLabel(how);

  const clauses = [role, activityOf(state, node)?.label, ...membershipClauses(state, node)];
  const cut = run.members.filter((other) => !network.connects(node, other));
  if (cut.length) clauses.push(`cut from ${run.list(cut)}`);
  return clauses.filter(Boolean).join(", ");
}

/**
 * @param {string} text
 * @param {string} title
 * @param {() => void} act
 */
function menuButton(text, title, act) {
  const button = element("button", { type: "button", class: "control", title }, text);
  button.addEventListener("click", act);
  return button;
}

export class Inspector {
  /** Identifies the displayed actions, which must not be replaced while the user operates them. */
  menuKey = "";

  /**
   * @param {HTMLElement} box
   * @param {Host | undefined} host
   * @param {() => void} close
   */
  constructor(box, host, close) {
    this.root = part(box, ".inspector");
    this.host = host;
    this.close = close;
    part(this.root, ".close").addEventListener("click", close);
    box.addEventListener("keydown", ({ key }) => key === "Escape" && close());
    this.messagesButton = part(this.root, ".show-messages");
    this.messagesButton.addEventListener("click", () => this.showMessages(this.messagesButton.matches("[aria-pressed=false]")));
  }

  /**
   * Switches a small sheet between the node's actions and its last messages.
   * @param {boolean} isShown
   */
  showMessages(isShown) {
    this.messagesButton.setAttribute("aria-pressed", String(isShown));
  }

  /**
   * @param {State} state
   * @param {number | null} node
   */
  draw(state, node) {
    this.root.hidden = node === null;
    if (node === null) {
      // A list of choices must not be there when the sheet opens again.
      this.menuKey = "";
      this.showMessages(false);
      return;
    }

    const name = state.run.name(node);
    setText(part(this.root, "h2 b"), name);
    setText(part(this.root, "h2 span"), summary(state, node));
    setText(part(this.root, ".view h3"), state.nodes[node].up ? `${name} thinks` : "");
    part(this.root, ".beliefs").replaceChildren(...beliefs(state, node));
    setText(part(this.root, ".cluster-nodes"), clusterNodes(state, node));
    this.drawMenu(state, node);
  }

  /**
   * @param {State} state
   * @param {number} node
   */
  drawMenu(state, node) {
    const { run } = state;
    const name = run.name(node);
    const others = run.members.filter((other) => other !== node);
    const actions = this.host?.actions({ ...nodeState(state, node), others: others.map(run.name) }) ?? [];
    const key = JSON.stringify([name, actions]);
    if (key === this.menuKey) return;

    this.menuKey = key;
    const menu = part(this.root, ".menu");
    menu.setAttribute("aria-label", `Actions for ${name}`);
    menu.replaceChildren(...actions.map((action) => this.control(action)));
  }

  /** @param {Action} action */
  control(action) {
    const { text, title, choices } = action;
    return menuButton(text, title, () => (choices ? this.offerChoices(action, choices) : this.perform(action)));
  }

  /**
   * Replaces the menu with a button for each choice. A `select` would act on the first arrow key.
   * @param {Action} action
   * @param {string[]} choices
   */
  offerChoices(action, choices) {
    const menu = part(this.root, ".menu");
    const actions = [...menu.children];
    const opener = document.activeElement;
    const cancel = () => {
      menu.replaceChildren(...actions);
      if (opener instanceof HTMLElement) opener.focus();
    };

    const buttons = choices.map((choice) =>
      menuButton(choice, `${action.text} ${choice}`, () => this.perform(action, choice)),
    );
    menu.replaceChildren(element("b", {}, action.text), ...buttons, menuButton("Cancel", "Back to the actions", cancel));
    buttons[0].focus();
  }

  /**
   * @param {Action} action
   * @param {string} [choice]
   */
  perform(action, choice) {
    this.close();
    action.act(choice);
  }
}
