// The dialog that takes the choices for an operation, and shows the commands that it will run.

import { element, find, part, setText } from "#web/viewer/dom.js";

/** @import { Cluster, Field, Form, Operation, Values } from "#web/playground/operations.js" */

/** @param {Field} field */
function controlFor(field) {
  const { name, value } = field;
  if ("max" in field) {
    return element("input", { name, value, type: "number", min: 1, max: field.max, step: 1, required: "" });
  }
  const options = field.choices.map(([choice, text]) => element("option", { value: choice }, text));
  return Object.assign(element("select", { name }, ...options), { value });
}

export class OperationDialog {
  #dialog = find(document, "#operation", HTMLDialogElement);
  #fields = part(this.#dialog, "#operation-fields");
  /** @type {(values: Values) => Form | string} */
  #formFor = () => "";
  /** @type {Values} Only the user's own choices, so that the defaults of the other fields can follow them. */
  #values = {};
  /** @type {string[]} */
  #commands = [];

  /** @param {(commands: string[]) => void} run */
  constructor(run) {
    const form = find(this.#dialog, "form", HTMLFormElement);
    form.addEventListener("input", ({ target }) => this.#onInput(target));
    form.addEventListener("submit", () => run(this.#commands));
    part(this.#dialog, "#cancel-operation").addEventListener("click", () => this.#dialog.close());
  }

  /**
   * @param {Operation} operation
   * @param {Cluster} cluster
   * @param {Values} values
   */
  open(operation, cluster, values = {}) {
    this.#formFor = (chosen) => operation.form(cluster, chosen);
    this.#values = { ...values };
    setText(part(this.#dialog, "h2"), operation.title);
    this.#drawFields(this.#drawCommands());
    this.#dialog.showModal();
  }

  /** @param {EventTarget | null} target */
  #onInput(target) {
    if (!(target instanceof HTMLSelectElement || target instanceof HTMLInputElement)) return;
    this.#values[target.name] = target.value;
    const fields = this.#drawCommands();
    // No other field depends on a number, and replacing its control would lose the caret.
    if (target instanceof HTMLInputElement) return;
    this.#drawFields(fields);
    part(this.#fields, `[name=${target.name}]`).focus();
  }

  /** Shows the commands for the current choices, and returns the fields. */
  #drawCommands() {
    const result = this.#formFor(this.#values);
    const form = typeof result === "string" ? { fields: [], commands: [], remark: result } : result;
    this.#commands = form.commands;

    setText(part(this.#dialog, "pre"), form.commands.map((command) => `$ ${command}`).join("\n"));
    setText(part(this.#dialog, "p"), form.remark ?? "");
    find(this.#dialog, ".primary", HTMLButtonElement).disabled = !form.commands.length;
    return form.fields;
  }

  /** @param {Field[]} fields */
  #drawFields(fields) {
    const rows = fields.flatMap((field) => {
      const control = controlFor(field);
      control.id = `operation-${field.name}`;
      return [element("label", { for: control.id }, field.label), control];
    });
    this.#fields.replaceChildren(...rows);
  }
}
