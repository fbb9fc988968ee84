// The entry point. Shows one run, or two runs side by side, at a current moment.

import { Axis } from "#web/viewer/axis.js";
import { bindControls, handleKey } from "#web/viewer/controls.js";
import { firstDifference } from "#web/viewer/difference.js";
import { find, isDetailed, part, setText } from "#web/viewer/dom.js";
import { Narrator } from "#web/viewer/headline.js";
import { activityOf, nodeState } from "#web/viewer/node-status.js";
import { unpack } from "#web/viewer/packing.js";
import { Player } from "#web/viewer/player.js";
import { Run, aligned } from "#web/viewer/run.js";
import { RunView } from "#web/viewer/run-view.js";
import { Stops } from "#web/viewer/stops.js";
import { Timeline } from "#web/viewer/timeline.js";
import { downLabel, duration, elapsedText, firstWhere } from "#web/viewer/util.js";

/** @import { PackedRun, RunData } from "./format.d.ts" */
/** @import { Host } from "./host.d.ts" */
/** @import { Moment } from "./stops.js" */
/** @import { Marker } from "./timeline.js" */

/** The maximum interval between full redraws during playback. */
const REFRESH_MS = 250;
/** In the playground, this many microseconds after the last action are always drawn to scale. */
const LOOKAHEAD = 4e6;

/**
 * The clock's words for the milestones that are not nouns.
 * @type {Record<string, string>}
 */
const TASK_STARTS = { saving: "start of the save", loading: "start of the load", syncing: "start of the resync" };

export class Viewer {
  #closing = new AbortController();
  signal = this.#closing.signal;
  captionLength = 0;
  /** The wall-clock time of the last full redraw. */
  drawnAt = 0;

  /**
   * @param {RunData[]} data
   * @param {Host} [host]
   */
  constructor(data, host) {
    const [{ zero, title, scenario }] = data;
    this.data = data;
    this.host = host;
    this.narrators = data.map((run) => new Narrator(new Run(aligned(run, zero))));
    this.stops = new Stops(this.narrators, !host);
    this.difference = firstDifference(this.narrators);
    this.axis = new Axis({
      zero,
      end: Math.max(...this.narrators.map(({ run }) => run.data.ended)),
      times: [
        ...this.stops.all.map(({ at }) => at),
        Math.max(zero, host?.at === undefined ? 0 : host.at + LOOKAHEAD),
      ].sort((a, b) => a - b),
      timeout: 1000 * Math.max(1, ...data.flatMap(({ nodes }) => nodes.map(({ timeout }) => timeout))),
    });
    /** @type {Player} */
    this.player = new Player(this);
    this.now = host?.at === undefined ? this.stops.fromHash(location.hash) : this.stops.momentAt(host.at);
    /** The latest time reached so far. The playground hides the rest of the timeline, which gives away the outcome. */
    this.seen = host ? -1 : Infinity;

    const main = part(document, "main");
    main.replaceChildren(document.importNode(find(document, "template", HTMLTemplateElement).content, true));
    const first = part(main, ".run");
    const boxes = data.map((_, index) => (index ? document.importNode(first, true) : first));
    first.after(...boxes.slice(1));
    /** @type {RunView[]} */
    this.views = boxes.map((box, run) => new RunView(box, this.narrators[run], this));
    this.timelines = boxes.map((box, run) => new Timeline(box, this.narrators[run], this.axis, this.markers(run)));

    document.title = title || scenario;
    document.body.classList.toggle("two", data.length > 1);
    document.body.classList.toggle("inside", Boolean(host));
    document.body.classList.toggle("uneventful", !this.stops.all.length);
    const origins = data.map(
      (run) => `${run.scenario}, seed ${run.seed}, ${run.servers}, fingerprint ${run.fingerprint}`,
    );
    setText(part(main, "#title"), title);
    setText(part(main, "#run"), origins.join(" · "));
    bindControls(this);
    this.resize();
  }

  close() {
    this.stopPlaying();
    this.#closing.abort();
  }

  /**
   * @param {number} run
   * @returns {Marker[]}
   */
  markers(run) {
    const { milestones, steps } = this.narrators[run];
    const markers = milestones.map(({ at, text, step }) => ({
      at,
      text,
      jump: () => this.goToStop(this.stops.ofStep(run, steps[step])),
    }));
    if (!this.difference) return markers;

    const { at } = this.difference.step;
    return [...markers, { at, text: "first difference", isDifference: true, jump: () => this.goToDifference() }];
  }

  resize() {
    for (const button of document.querySelectorAll(".more")) button.setAttribute("aria-expanded", String(isDetailed()));
    for (const timeline of this.timelines) timeline.draw();
    this.redraw();
  }

  redraw() {
    const { at, counts } = this.now;
    this.drawnAt = performance.now();
    this.drawClock();
    // Two runs share their rows, so both headlines determine the size of each stage.
    if (this.views.length > 1) this.views[1].draw(at, counts[1]);
    const captions = this.views.map((view, run) => view.draw(at, counts[run]));
    this.captionLength = captions.map(({ what, why }) => `${what} ${why}`).join(" ").length;
    const summary = captions.map(({ what }) => what).join(" ");
    part(document, "#time").setAttribute("aria-valuetext", `${duration(at - this.stops.zero)}: ${summary}`);
  }

  animate() {
    for (const view of this.views) view.animate(this.now.at);
    this.drawClock();
  }

  clockText() {
    if (!this.now.counts.some(Boolean)) return "before any event";

    // The event at time zero may have no milestone, or be reported slightly later.
    const { zero } = this.stops;
    const { milestones } = this.narrators[0];
    const origin = milestones.find(({ step, at }) => step === 0 && at - zero < 50_000);
    const isRepeated = milestones.some(({ text, at }) => text === origin?.text && origin.at < at && at <= this.now.at);
    const name = origin ? (TASK_STARTS[origin.text] ?? origin.text) : "start";
    return `${this.periodText()} after the ${isRepeated ? "first " : ""}${name}`;
  }

  /** The step of a milestone includes its consequences, so the clock shows both its start and its end. */
  periodText() {
    const { zero } = this.stops;
    const [narrator] = this.narrators;
    const index = firstWhere(narrator.steps, ({ end }) => end > this.now.counts[0]) - 1;
    const milestone = narrator.milestones.find(({ step }) => step === index);
    const end = elapsedText(this.now.at - zero);
    if (!milestone || narrator.steps[index].at !== this.now.at) return end;

    const start = elapsedText(milestone.at - zero);
    return start === end ? end : `${start.replace(" s", "")}–${end}`;
  }

  drawClock() {
    const { now, stops } = this;
    const stop = stops.reached(now);
    const at = stop < 0 && now.at === stops.zero ? -1 : now.at;
    this.seen = Math.max(this.seen, at);
    this.timelines.forEach((timeline, run) => timeline.drawNow(at, now.counts[run], this.seen));

    const slider = find(document, "#time", HTMLInputElement);
    slider.valueAsNumber = Math.round(this.axis.position(at) * Number(slider.max));
    setText(part(document, "#clock b"), this.clockText());
    setText(part(document, "#clock span"), `${this.narrators[0].run.clockAt(now.at)} UTC`);
    setText(part(document, "#play"), this.isPlaying() ? "Stop" : "Run");
    part(document, "#link").setAttribute("href", stops.toHash(now));
    part(document, "#back").toggleAttribute("disabled", stop < 0);
    part(document, "#next").toggleAttribute("disabled", stop === stops.last);
  }

  /**
   * Shows how the clock relates to real time.
   * @param {string} text
   */
  showPace(text) {
    setText(part(document, ".pace"), text);
  }

  /**
   * Draws one frame of playback.
   * @param {Moment} moment
   * @param {number} speed
   */
  showFrame(moment, speed) {
    const before = this.now;
    this.now = moment;
    const hasChanged = this.views.some(
      (view, run) =>
        moment.counts[run] !== before.counts[run] ||
        view.run.slotChangesAt(moment.at) !== view.run.slotChangesAt(before.at) ||
        view.hasClientChange(before.at, moment.at),
    );
    const leavesStop = moment.at !== before.at && before.at === this.stops.all[this.stops.reached(before)]?.at;
    if (hasChanged || leavesStop || performance.now() - this.drawnAt > REFRESH_MS) this.redraw();
    else this.animate();

    for (const { stage } of this.views) stage.traffic.launch(before.at, moment.at, speed);
    this.host?.passed(moment.at);
  }

  /** @param {Moment} moment */
  show(moment) {
    this.stopPlaying();
    this.now = moment;
    this.redraw();
  }

  /** @param {number} at */
  seek(at) {
    this.show(this.stops.momentAt(at));
  }

  /** @param {number} at */
  seekBeforeActions(at) {
    this.show(this.stops.momentBeforeActions(at));
  }

  /**
   * Jumps to a moment at the user's request, and updates the URL so that it can be shared.
   * @param {Moment} moment
   */
  go(moment) {
    this.show(moment);
    if (this.host) this.host.moved(moment.at);
    else history.replaceState(null, "", this.stops.toHash(moment));
  }

  /** @param {number} stop */
  goToStop(stop) {
    this.go(this.stops.momentOf(stop));
  }

  goBack() {
    const stop = this.stops.reached(this.now);
    // Between two stops, go back to the earlier one.
    const previous = this.stops.momentOf(this.now.at === this.stops.all[stop]?.at ? stop - 1 : stop);
    const pause = this.host?.pauses?.findLast((at) => at < this.now.at);
    const isPauseNearer = pause !== undefined && (pause > previous.at || (stop < 0 && this.now.at <= previous.at));
    this.go(isPauseNearer ? this.stops.momentAt(pause) : previous);
  }

  goForward() {
    const next = this.stops.all.at(this.stops.reached(this.now) + 1);
    const pause = this.host?.pauses?.find((at) => at > this.now.at);
    if (pause !== undefined && pause < (next?.at ?? Infinity)) this.go(this.stops.momentAt(pause));
    else this.go(next ?? this.now);
  }

  goToEnd() {
    const pause = this.host?.pauses?.at(-1);
    this.go(pause === undefined ? this.stops.momentOf(this.stops.last) : this.stops.momentAt(pause));
  }

  goToDifference() {
    if (this.difference) this.goToStop(this.stops.ofStep(this.difference.run, this.difference.step));
  }

  /**
   * Describes a node that serves no commands at the current moment, or returns null. The label completes "7000 is …".
   * @param {number} node
   */
  stoppedNode(node) {
    const { state } = this.views[0];
    const { up, how } = state.nodes[node];
    const name = state.run.name(node);
    if (!up) return { name, label: downLabel(how) };

    const activity = activityOf(state, node);
    return activity && !activity.isServing ? { name, label: activity.label } : null;
  }

  /** Returns the state of every node at the current moment. */
  nodeStates() {
    const { state } = this.views[0];
    return state.run.members.map((node) => nodeState(state, node));
  }

  hasCuts() {
    return this.views[0].state.network.hasCuts;
  }

  isPlaying() {
    return this.player.segment !== null;
  }

  play() {
    this.player.play();
  }

  stopPlaying() {
    this.player.stop();
  }

  /** @param {KeyboardEvent} event */
  handleKey(event) {
    handleKey(this, event);
  }
}

/**
 * Replaces the contents of the page.
 * @param {(RunData | PackedRun)[]} data
 * @param {Host} [host]
 */
export function showRuns(data, host) {
  showRuns.current?.close();
  showRuns.current = new Viewer(data.map(unpack), host);
  return showRuns.current;
}
showRuns.current = /** @type {Viewer | null} */ (null);
