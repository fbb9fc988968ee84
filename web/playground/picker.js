// The dialog that lists the sandbox, the lessons, the challenges and the scenarios. It only reports the user's choice.

import { element, find, part, setText } from "#web/viewer/dom.js";

/**
 * @typedef {object} Library
 * @property {{ title: string }[]} lessons
 * @property {{ name: string, title?: string | null, line: string }[]} challenges
 * @property {{ name: string, title: string, is_slow: boolean }[]} scenarios
 *
 * @typedef {object} PickerHost
 * @property {() => string | null} current Returns the URL fragment of the content that is open.
 * @property {() => Work[]} work Returns the user's own or edited texts.
 * @property {(hash: string) => void} choose Receives the fragment of the chosen entry, even if it is the current one.
 *
 * @typedef {{ id: string, title: string, text: string }} Work
 * @typedef {{ hash: string, title: string, name?: string }} Entry
 * @typedef {{ title: string, isNumbered?: boolean, entries: Entry[] }} Group
 */

const SANDBOXES = [
  { hash: "#sandbox", title: "Sandbox" },
  { hash: "#sandbox=empty", title: "Three fresh servers: create a cluster" },
];

/** The headings of the scenarios' directories, in the order of the groups. */
const DIRECTORIES = new Map([
  ["", "Examples"],
  ["found", "Known bugs"],
  ["later", "Bugs of later versions"],
  ["redis-suite", "Redis's own tests"],
]);

/**
 * @param {Library["scenarios"]} scenarios
 * @returns {Group[]}
 */
function scenarioGroups(scenarios) {
  /** @type {Map<string, Group>} */
  const groups = new Map([...DIRECTORIES].map(([directory, title]) => [directory, { title, entries: [] }]));
  for (const { name, title, is_slow: isSlow } of scenarios) {
    // The playground would stop the run before it ends.
    if (isSlow) continue;
    const directory = name.split("/").slice(0, -1).join("/");
    const group = groups.get(directory) ?? { title: directory, entries: [] };
    group.entries.push({ hash: `#scenario=${name}`, title, name });
    groups.set(directory, group);
  }
  return [...groups.values()];
}

/**
 * @param {Library} library
 * @returns {Group[]}
 */
function groupsOf({ lessons, challenges, scenarios }) {
  const lessonEntries = lessons.map(({ title }, index) => ({ hash: `#lesson=${index + 1}`, title }));
  const challengeEntries = challenges.map(({ name, title, line }) => ({
    hash: `#challenge=1.${name}`,
    title: title ?? line,
    name,
  }));
  return [
    { title: "Free play", entries: SANDBOXES },
    { title: "Lessons", isNumbered: true, entries: lessonEntries },
    { title: "Challenges", isNumbered: true, entries: challengeEntries },
    ...scenarioGroups(scenarios),
  ];
}

/** The longest excerpt that tells two texts apart, in characters. */
const EXCERPT_MAX = 60;

/** @param {Work} work */
const linesOf = ({ text }) => text.split("\n").map((line) => line.trim().replace(/^(["'])(.*)\1,?$/, "$2"));

/**
 * Returns the title of a text. If others have the same one, adds a line that only this text has, or else a number.
 * @param {Work} work
 * @param {Work[]} all
 */
function distinctTitle(work, all) {
  const title = work.title || "Untitled";
  const namesakes = all.filter((other) => (other.title || "Untitled") === title);
  if (namesakes.length === 1) return title;

  /** @param {string} line */
  const excerpt = (line) => (line.length > EXCERPT_MAX ? `${line.slice(0, EXCERPT_MAX)}…` : line);
  const taken = new Set(namesakes.flatMap((other) => (other === work ? [] : linesOf(other).map(excerpt))));
  const own = linesOf(work).map(excerpt).find((line) => line && !taken.has(line));
  // The list is ordered by last use, but a text should keep its number.
  const number = namesakes.filter(({ id }) => id <= work.id).length;
  return own ? `${title}: ${own}` : `${title} (${number})`;
}

/**
 * Splits text into words, so that `@node_down` and "Node down" are the same query.
 * @param {string} text
 */
const wordsOf = (text) => text.toLowerCase().match(/[\p{L}\p{N}]+/gu) ?? [];

/**
 * Returns true if each word of the query is part of the entry's title, name or heading.
 * @param {string[]} query
 * @param {Entry} entry
 * @param {Group} group
 */
function matches(query, { title, name = "" }, group) {
  const text = `${title} ${name} ${group.title}`.toLowerCase();
  return query.every((word) => text.includes(word));
}

export class Picker {
  #dialog = find(document, "#picker", HTMLDialogElement);
  #search = find(document, "#picker-search", HTMLInputElement);
  #catalogue = part(document, "#catalogue");
  #groups;
  #host;

  /**
   * @param {Library} library
   * @param {PickerHost} host
   */
  constructor(library, host) {
    this.#groups = groupsOf(library);
    this.#host = host;
    this.#draw();

    part(document, "#pick").addEventListener("click", () => this.#open());
    part(document, "#close-picker").addEventListener("click", () => this.#dialog.close());
    this.#dialog.addEventListener("click", (event) => this.#onClick(event));
    this.#search.addEventListener("input", () => this.#draw());
    this.#dialog.addEventListener("keydown", (event) => this.#onKey(event));
  }

  #open() {
    this.#search.value = "";
    this.#draw();
    this.#dialog.showModal();

    // The search field does not get the focus, because that would bring up the on-screen keyboard.
    const current = this.#catalogue.querySelector("[aria-current=true]");
    (current instanceof HTMLElement ? current : part(this.#catalogue, "a")).focus();
  }

  /** @param {MouseEvent} event */
  #onClick(event) {
    // A click on the backdrop has the dialog itself as its target.
    if (event.target === this.#dialog) return this.#dialog.close();

    const opensElsewhere = event.ctrlKey || event.metaKey || event.shiftKey;
    if (!(event.target instanceof HTMLAnchorElement) || opensElsewhere) return;
    event.preventDefault();
    this.#dialog.close();
    this.#host.choose(event.target.hash);
  }

  /** @param {KeyboardEvent} event */
  #onKey(event) {
    if (event.target !== this.#search) {
      // Typing anywhere in the dialog searches.
      if (/^\S$/.test(event.key) && !event.ctrlKey && !event.metaKey) this.#search.focus();
    } else if (event.key === "Enter" || event.key === "ArrowDown") {
      event.preventDefault();
      this.#catalogue.querySelector("a")?.focus();
    }
  }

  /**
   * Returns the user's work to which no other entry leads.
   * @returns {Group}
   */
  #ownGroup() {
    const listed = new Set(this.#groups.flatMap(({ entries }) => entries.map(({ hash }) => hash)));
    const own = this.#host.work().filter(({ id }) => !listed.has(id));
    return { title: "Your work in this tab", entries: own.map((work) => ({ hash: work.id, title: distinctTitle(work, own) })) };
  }

  /** Lists the entries that match the search. */
  #draw() {
    const query = wordsOf(this.#search.value);
    const sections = [];
    const shortcuts = [];
    for (const group of [this.#ownGroup(), ...this.#groups]) {
      const entries = group.entries.filter((entry) => matches(query, entry, group));
      if (!entries.length) continue;

      const section = this.#section(group, entries);
      const shortcut = element("button", { type: "button" }, `${group.title} `, element("small", {}, `${entries.length}`));
      shortcut.addEventListener("click", () => {
        section.scrollIntoView();
        part(section, "a").focus({ preventScroll: true });
      });
      sections.push(section);
      shortcuts.push(shortcut);
    }

    this.#catalogue.replaceChildren(...sections);
    this.#catalogue.scrollTop = 0;
    part(document, "#picker-groups").replaceChildren(...shortcuts);
    setText(part(document, "#picker-status"), sections.length ? "" : `Nothing matches “${this.#search.value.trim()}”.`);
  }

  /**
   * @param {Group} group
   * @param {Entry[]} entries
   */
  #section(group, entries) {
    const current = this.#host.current();
    const items = entries.map((entry) => {
      const link = element("a", { "href": entry.hash, "aria-current": String(entry.hash === current) }, entry.title);
      // A lesson keeps its number in the results of a search.
      return element("li", group.isNumbered ? { value: group.entries.indexOf(entry) + 1 } : {}, link);
    });
    return element("section", {}, element("h3", {}, group.title), element(group.isNumbered ? "ol" : "ul", {}, ...items));
  }
}
