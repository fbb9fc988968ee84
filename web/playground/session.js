// The user's work. The editor, Undo, the address, the browser's history and the storage all follow this state.

const STORAGE_KEY = "playground";
const UNDO_DEPTH = 200;

/** The action for changes that are not the user's, and that Undo therefore does not stop at. */
export const AMENDMENT = Object.freeze({});

/**
 * @typedef {object} Place The user's position in a scenario.
 * @property {number | null} at The time on the clock in microseconds, or null at the start, which can be later than 0.
 * @property {object | null} progress The progress of a lesson.
 *
 * @typedef {{ text: string, place?: Place }} Revision The state before an action. Only a restart has a `place`.
 *
 * @typedef {object} StoredSession
 * @property {string} id
 * @property {string} start
 * @property {string} [text]
 * @property {Place} [place]
 * @property {Revision[]} [revisions]
 */

/** @returns {Place} */
const startingPlace = () => ({ at: null, progress: null });

/** The work on the sandbox, a lesson, a challenge, a built-in scenario, or a draft, which is the user's own scenario. */
export class Session {
  /** @type {object | null} The action that made the latest revision. */
  #action = null;

  /** @param {StoredSession} stored */
  constructor({ id, start, text = start, place = startingPlace(), revisions = [] }) {
    /** The URL fragment that opens this session. */
    this.id = id;
    /** The scenario's text before any edit. */
    this.start = start;
    this.text = text;
    this.place = place;
    this.revisions = revisions;
  }

  get isDraft() {
    // Earlier releases identified a draft by its link.
    return /^#(draft|s)=/.test(this.id);
  }

  /** The title in the text, which need not be a valid scenario. */
  get title() {
    return /^title\s*=\s*(["'])(.*?)(?<!\\)\1/m.exec(this.text)?.[2] ?? "";
  }

  get isEdited() {
    return this.text !== this.start;
  }

  /** True if the address must contain the text. That of a task does not, because it would give away the solution. */
  get isAddressedByText() {
    return this.isDraft || (this.isEdited && /^#(sandbox\b|scenario=)/.test(this.id));
  }

  get canUndo() {
    return this.revisions.length > 0;
  }

  /** @param {object} action */
  wasLastEditedBy(action) {
    return this.#action === action;
  }

  /**
   * Replaces the text. Consecutive edits by the same action are undone together.
   * @param {string} text
   * @param {object} action
   */
  edit(text, action) {
    if (text === this.text) return;

    if (action === this.#action && text === this.revisions.at(-1)?.text) {
      // The action has returned to its start, as a slider can.
      this.undo();
    } else if (action !== this.#action && action !== AMENDMENT) {
      this.#push({ text: this.text });
      this.#action = action;
    }
    this.text = text;
  }

  /** Returns to the start, as an action that can be undone. */
  restart() {
    if (this.isEdited) this.#push({ text: this.text, place: this.place });
    this.#action = null;
    this.text = this.start;
    this.place = startingPlace();
  }

  /** Removes the latest action, and returns the restored revision. */
  undo() {
    const revision = this.revisions.pop();
    this.#action = null;
    this.text = revision?.text ?? this.text;
    this.place = revision?.place ?? this.place;
    return revision;
  }

  /** @param {Revision} revision */
  #push(revision) {
    this.revisions = [...this.revisions, revision].slice(-UNDO_DEPTH);
  }
}

/** All sessions of this tab. They are kept in `sessionStorage`, so that they survive a reload. */
export class SessionStore {
  /** @type {Map<string, Session>} The sessions in the order in which they were last opened. */
  #sessions = new Map();

  constructor() {
    try {
      for (const stored of storedSessions()) this.open(new Session(stored));
    } catch {
      // Some browsers disable storage for file: URLs.
    }
  }

  get all() {
    return [...this.#sessions.values()];
  }

  get latest() {
    return this.all.at(-1);
  }

  /** @param {string} id */
  get(id) {
    return this.#sessions.get(id);
  }

  /**
   * Makes a session the latest one.
   * @param {Session} session
   */
  open(session) {
    this.#sessions.delete(session.id);
    this.#sessions.set(session.id, session);
    return session;
  }

  /**
   * Opens a new session that has no edits.
   * @param {string} id
   * @param {string} start
   */
  create(id, start) {
    return this.open(new Session({ id, start }));
  }

  /**
   * Opens the draft that has this text, and creates it if necessary.
   * @param {string} text
   */
  openDraft(text) {
    const known = this.all.findLast((session) => session.isDraft && session.text === text);
    return known ? this.open(known) : this.create(newDraftId(), text);
  }

  /**
   * Opens a new draft for a text that replaces the whole text of a session. That session keeps its own text.
   * @param {Session} session
   * @param {string} text
   */
  fork(session, text) {
    // The user has emptied the editor only to make room.
    if (!session.text) session.undo();

    const revisions = [{ text: session.text }];
    return this.open(new Session({ id: newDraftId(), start: text, revisions }));
  }

  /** Stores all sessions, with fewer revisions if space is short. Returns false if that is impossible. */
  save() {
    for (const depth of [UNDO_DEPTH, 10, 1, 0]) {
      const sessions = this.all.map((session) => ({ ...session, revisions: depth ? session.revisions.slice(-depth) : [] }));
      try {
        sessionStorage.setItem(STORAGE_KEY, JSON.stringify({ sessions }));
        return true;
      } catch {
        // The storage is full or disabled.
      }
    }
    return false;
  }
}

// A history entry can outlive the storage, so a counter could give its ID to another draft.
const newDraftId = () => `#draft=${crypto.getRandomValues(new Uint32Array(1))[0].toString(36)}`;

/** @returns {StoredSession[]} */
function storedSessions() {
  const stored = JSON.parse(sessionStorage.getItem(STORAGE_KEY) ?? "{}");
  if (stored.sessions) return stored.sessions;

  // Earlier releases stored one session, and the first ones its whole address, and the time as `now`.
  const id = stored.address ? new URL(stored.address).hash : stored.hash;
  if (!id) return [];
  const place = { at: stored.at ?? stored.now, progress: stored.progress ?? null };
  const start = id === "#given" ? stored.givenText : stored.text;
  return [{ id, start, text: stored.text, place }];
}
