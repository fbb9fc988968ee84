// The view of one run. When two runs are compared, they share the axis and the controls.

import { CauseTrail } from "#web/viewer/causes.js";
import { element, find, isDetailed, part, setText } from "#web/viewer/dom.js";
import { Inspector } from "#web/viewer/inspector.js";
import { logLines } from "#web/viewer/log.js";
import { MATRIX_MAX, drawMatrix } from "#web/viewer/matrix.js";
import { MessageList } from "#web/viewer/message-list.js";
import { MessageSheet } from "#web/viewer/message-sheet.js";
import { noteFocusReturnedToNode } from "#web/viewer/pointer.js";
import { Stage } from "#web/viewer/stage.js";
import { State } from "#web/viewer/state.js";
import { elapsedText } from "#web/viewer/util.js";

/** @import { BusMessage, CauseLink } from "./format.d.ts" */
/** @import { Narrator, Step } from "./headline.js" */
/** @import { Viewer } from "./viewer.js" */

export class RunView {
  /** @type {number | null} */
  chosen = null;
  /** @type {BusMessage | null} The message whose sheet covers that of the node. */
  opened = null;
  /** @type {Element | null} The button that has opened the message. */
  opener = null;
  /** @type {Step["series"]} */
  series;

  /**
   * @param {HTMLElement} box
   * @param {Narrator} narrator
   * @param {Viewer} viewer
   */
  constructor(box, narrator, viewer) {
    const { run } = narrator;
    this.box = box;
    this.run = run;
    this.narrator = narrator;
    this.viewer = viewer;
    this.state = new State(run);
    this.inspector = new Inspector(box, viewer.host, () => this.choose(null));
    const { host, signal } = viewer;
    /** @param {number} node */
    const select = (node) => {
      this.choose(node === this.chosen && !this.hasMessageSheet() ? null : node);
      if (this.chosen !== null) this.inspector.root.focus({ preventScroll: true });
    };
    /** @param {BusMessage} message */
    const open = (message) => this.openMessage(message);
    this.stage = new Stage(box, run, select, open);
    this.messageSheet = new MessageSheet(box, () => this.closeMessage());
    const pause = () => viewer.isPlaying() && host?.toggle();
    this.messageList = new MessageList(part(box, ".recent"), { open, pause });
    /** @type {CauseTrail} */
    this.causes = new CauseTrail(box, host, {
      pause,
      signal,
      redraw: () => viewer.redraw(),
      show: (link, isFirst) => this.showCause(link, isFirst),
    });
    if (host) {
      this.stage.onDrag(
        (from, to) => host.toggleLink(run.name(from), run.name(to), !this.state.network.connects(from, to)),
        signal,
      );
    }
    this.stage.svg.addEventListener("pointerdown", () => this.choose(null));

    this.logSelect = find(box, ".node-select", HTMLSelectElement);
    this.logSelect.append(...run.members.map((node) => element("option", { value: node }, run.name(node))));
    this.logSelect.addEventListener("change", () => viewer.redraw());

    const leftOut = run.cluster.length - run.members.length;
    if (leftOut) setText(part(box, ".others"), `${leftOut} other nodes are left out of this page (--nodes shows them)`);
    setText(part(box, ".which"), run.data.scenario);
    this.drawOutcome();
    this.bindSearch();
  }

  drawOutcome() {
    const { summary, details } = this.run.data.outcome;
    const heading = [element("b", {}, "Outcome"), " ", summary];
    const items = element("ul", { tabindex: 0 }, ...details.map((text) => element("li", {}, text)));
    const contents = details.length ? [element("details", {}, element("summary", {}, ...heading), items)] : heading;
    part(this.box, ".outcome").replaceChildren(...contents);
  }

  /** The search box for large clusters also matches suffixes, so `42` finds 7042. */
  bindSearch() {
    const { members, name } = this.run;
    const input = find(this.box, ".find", HTMLInputElement);
    input.hidden = members.length <= MATRIX_MAX;
    input.addEventListener("input", () => {
      const wanted = input.value.trim();
      const found =
        members.find((node) => name(node) === wanted) ?? members.find((node) => name(node).endsWith(wanted));
      input.setAttribute("aria-invalid", String(found === undefined));
      this.choose(wanted ? (found ?? null) : null);
    });
  }

  /** @param {number | null} node */
  choose(node) {
    if (node === this.chosen && !this.hasMessageSheet()) return;
    if (this.chosen !== null && this.inspector.root.contains(document.activeElement)) {
      this.stage.buttons.get(this.chosen)?.focus({ preventScroll: true });
      noteFocusReturnedToNode();
    }
    const isAnswer = node !== null && this.viewer.host?.chosen(this.run.name(node));
    this.chosen = isAnswer ? null : node;
    this.opened = null;
    this.causes.close();
    this.viewer.redraw();
  }

  /** @param {BusMessage} message */
  openMessage(message) {
    this.opened = message;
    this.causes.startAt(message);
    this.opener = document.activeElement;
    this.viewer.redraw();
    this.messageSheet.root.scrollTop = 0;
    this.messageSheet.root.focus({ preventScroll: true });
  }

  /**
   * Opens a link of a chain of causes. Stepping along the chain also moves the clock.
   * @param {CauseLink} link
   * @param {boolean} isFirst
   */
  showCause(link, isFirst) {
    const { viewer, messageSheet, causes } = this;
    this.opened = link.message ?? null;
    if (isFirst) this.opener = causes.button;
    if (isFirst) viewer.redraw();
    else viewer.go(viewer.stops.momentAt(Math.max(link.at, this.run.data.zero)));
    messageSheet.root.scrollTop = 0;
    messageSheet.root.focus({ preventScroll: true });
  }

  hasMessageSheet() {
    return Boolean(this.opened ?? this.causes.current);
  }

  closeMessage() {
    this.opened = null;
    this.causes.close();
    this.viewer.redraw();

    // A chain of causes moves the clock, after which the opener may be gone.
    const fallback = this.chosen === null ? part(this.box, ".what") : this.inspector.root;
    if (this.opener instanceof HTMLElement) this.opener.focus({ preventScroll: true });
    if (document.activeElement !== this.opener || this.opener === document.body) fallback.focus({ preventScroll: true });
  }

  drawSheets() {
    const { state, chosen, opened } = this;
    const isCovered = this.hasMessageSheet();
    this.inspector.draw(state, isCovered ? null : chosen);
    this.messageSheet.draw(state, opened, this.causes.current);
    this.causes.draw(state);
    if (chosen !== null && !isCovered) this.messageList.draw(state, chosen, this.stage.traffic.window?.messages ?? []);
  }

  drawHeadline() {
    const texts = this.narrator.describe(this.state);
    for (const [name, text] of Object.entries(texts)) setText(part(this.box, `.${name}`), text);
    this.causes.offer(this.narrator.latestStep(this.state));
    // During playback, announce only the headline so that screen readers can keep up.
    part(this.box, ".why").setAttribute("aria-live", this.viewer.isPlaying() ? "off" : "polite");
    return texts;
  }

  /** Lists the steps behind the latest summary. */
  drawSeries() {
    const series = this.narrator.latestStep(this.state)?.series;
    if (series === this.series) return;
    this.series = series;

    const items = (series ?? []).map(([at, what]) =>
      element("li", {}, `${elapsedText(at - this.run.data.zero)}: ${what}`),
    );
    part(this.box, ".series").hidden = !series;
    part(this.box, ".series ol").replaceChildren(...items);
  }

  drawDetails() {
    const { box, state, narrator, run, logSelect } = this;
    const acting = narrator.latestStep(state)?.nodes.find((node) => run.members.includes(node));
    const automatic = this.chosen ?? acting ?? run.members[0];
    setText(logSelect.options[0], `auto: ${run.name(automatic)}`);
    setText(part(box, ".divisions"), state.service.divisions.join(" "));
    part(box, ".matrix").replaceChildren(drawMatrix(state));
    this.drawSeries();

    const log = part(box, ".log");
    log.replaceChildren(
      ...logLines(state, logSelect.value ? Number(logSelect.value) : automatic, narrator.currentStep(state)),
    );
    log.scrollTop = log.scrollHeight;
  }

  /**
   * Draws the state after `count` events, and returns its caption.
   * @param {number} at
   * @param {number} count
   */
  draw(at, count) {
    // State can only be replayed forwards, so seeking backwards rebuilds it from the start.
    if (this.state.isAfter(count, at)) this.state = new State(this.run);
    const { state, chosen } = this;
    state.advance(count, at);

    // The stage comes last, because it gets the space that the other parts leave.
    const texts = this.drawHeadline();
    if (isDetailed() && this.run.members.length) this.drawDetails();
    this.stage.traffic.window = this.viewer.host?.messages(at, chosen) ?? null;
    this.drawSheets();
    const step = this.narrator.currentStep(state);
    const { unchecked = [] } = this.narrator.situation(state);
    this.stage.draw(state, { step: step?.at === at && !step.series ? step : undefined, chosen, unchecked });
    this.stage.animate(state, { isPlaying: this.viewer.isPlaying(), opened: this.opened });
    return texts;
  }

  /**
   * Returns true if a client changes after one time and up to another.
   * @param {number} from
   * @param {number} to
   */
  hasClientChange(from, to) {
    const { requests, writers, workloads } = this.run.data;
    /** @param {number} at */
    const isWithin = (at) => from < at && at <= to;
    return (
      requests.some(({ at, reply }) => isWithin(at) || isWithin(reply?.at ?? at)) ||
      requests.some(({ writes }) => writes.some(({ states }) => states.some(({ at }) => isWithin(at)))) ||
      writers.some(({ switches }) => switches.some(([at]) => isWithin(at))) ||
      workloads.some(({ outages }) => outages.some(([start, end]) => isWithin(start) || isWithin(end)))
    );
  }

  /**
   * Draws a frame without new events.
   * @param {number} at
   */
  animate(at) {
    this.state.time = at;
    this.drawHeadline();
    this.stage.animate(this.state, { isPlaying: this.viewer.isPlaying(), opened: this.opened });
  }
}
