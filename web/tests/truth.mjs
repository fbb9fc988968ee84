// Checks that the viewer's headline, picture and clock all describe the same moment of the run.
//
// The checker shares no code with the viewer. It reads the text on the screen, replays the run's
// events up to the time on the clock, and tests each statement against the result.

import assert from "node:assert/strict";

import { evaluateJson } from "./browser.mjs";
import { eventClaims, stateClaims } from "./truth/claims.mjs";
import { pictureErrors } from "./truth/picture.mjs";
import { replay } from "./truth/replay.mjs";

// Runs in the viewer's document. Reads everything in one task, so that playback cannot interfere.
export function readScreen() {
  const all = (root, selector) => [...root.querySelectorAll(selector)];
  const text = (root, selector) => root.querySelector(selector)?.textContent ?? "";
  const texts = (root, selector) => all(root, selector).map((part) => part.textContent);
  // Positions are read from attributes, because some tests turn the layout off.
  const origin = (group) => /\((\S+) (\S+)\)/.exec(group.getAttribute("transform")).slice(1).map(Number);
  const area = (part) => ["x", "y", "width", "height"].map((name) => Number(part.firstChild.getAttribute(name)));
  const readNode = (node) => ({
    name: node.dataset.node,
    centre: origin(node.firstChild),
    isGone: !node.matches(".running"),
    role: ["master", "replica"].find((role) => node.classList.contains(role)) ?? "starting",
    tags: texts(node, ".label"),
    marks: all(node.parentNode, `.mark[data-node="${node.dataset.node}"]`).map((mark) => mark.classList[2]),
  });
  const readClient = (client) => ({
    name: text(client, ".title"),
    note: text(client, ".note"),
    centre: origin(client).map((start, axis) => start + area(client)[axis + 2] / 2),
    line: text(client, ".command"),
    verdicts: texts(client, ".write"),
  });
  const readRun = (box) => ({
    what: text(box, ".what"),
    why: text(box, ".why"),
    earlier: text(box, ".earlier"),
    divisions: document.body.matches(".detailed") ? text(box, ".divisions") : null,
    hasAllTags: ["full", "brief"].includes(box.querySelector(".scene").dataset.form),
    nodes: all(box, ".node").map(readNode),
    sides: all(box, ".side").map((side, index) => ({ area: area(side), label: texts(box, ".sides > .label")[index] })),
    cuts: all(box, ".cut-link").map(({ dataset }) => ({ ...dataset })),
    clients: all(box, ".client").map(readClient),
    meter: texts(box, ".opinion :is(.name, .count, .seat text)"),
    cells: all(box, ".detailed .matrix td[title]").map((cell) => cell.title),
    arrows: all(box, ".message-labels text").map((label) => label.textContent),
    log: all(box, ".detailed .log div")
      .map((line) => line.textContent)
      .slice(-1),
    lostBars: all(box, ".bar.lost").filter((bar) => !bar.closest("[hidden]")).length,
  });
  return {
    at: Number(/#t=(\d+)/.exec(document.getElementById("link").getAttribute("href"))[1]),
    clock: (parent === window ? document.querySelector("#clock b") : parent.document.getElementById("now")).textContent,
    runs: all(document, ".run").map(readRun),
  };
}

// Runs in the viewer's document. Returns the data of the runs on the screen.
export const readRuns = () => showRuns.current.data;

const sentences = (text) => text.split(/(?<=\.) (?=[A-Z\d])/).filter(Boolean);

// Returns true or false for a sentence that one of the claims recognises, and otherwise undefined.
function verify(sentence, claims) {
  const found = claims.filter(([pattern]) => pattern.test(sentence));
  return found.length ? found.some(([pattern, holds]) => holds(...pattern.exec(sentence).slice(1))) : undefined;
}

// Returns the problems with the text above the stage.
function textErrors({ what, why, earlier, divisions, arrows }, world) {
  const errors = [];
  const [present, events] = [stateClaims(world), eventClaims(world, world.at)];
  const isEvent = verify(sentences(what)[0], events) || verify(what, events);
  if (!verify(what, events)) {
    for (const sentence of sentences(what)) {
      if (!verify(sentence, [...events, ...present])) errors.push(`"${sentence}" does not describe this moment`);
    }
  }
  for (const sentence of sentences(why)) {
    // The explanation of an event may also state general rules, which cannot be checked.
    const holds = verify(sentence, present) ?? isEvent;
    if (!holds) errors.push(`the explanation "${sentence}" does not describe this moment`);
  }
  if (divisions !== null && divisions !== world.service.divisions.join(" "))
    errors.push(`"${divisions}" belongs to another moment`);
  if (arrows.length && !isEvent) errors.push(`the arrow "${arrows}" belongs to another moment`);
  if (earlier) {
    const [, seconds, headline] = /^Earlier, at ([\d.]+) s: (.*)$/s.exec(earlier);
    const isThen = (at) => Math.trunc((at - world.run.zero) / 1000) === Math.round(seconds * 1000);
    const times = world.times.filter((at) => at <= world.at && isThen(at));
    if (!times.some((at) => verify(headline, eventClaims(world, at)))) errors.push(`"${earlier}" did not happen then`);
  }
  return errors;
}

// Returns the problems with one run. Several steps can share a timestamp, so the screen may show
// the state after any number of the events with that timestamp.
function runErrors(screen, run, at) {
  let fewest = null;
  for (const world of replay(run, at)) {
    const errors = [...textErrors(screen, world), ...pictureErrors(screen, world)];
    if (!fewest || errors.length <= fewest.length) fewest = errors;
    if (!errors.length) break;
  }
  return fewest;
}

function clockErrors({ at, clock, runs }, zero) {
  const [, seconds, isRelative] = /([\d.]+) s( after)?/.exec(clock) ?? [];
  if (!seconds) return at <= zero || runs.every(({ earlier }) => !earlier) ? [] : [`the clock says "${clock}"`];
  const error = Math.abs(seconds * 1e6 + (isRelative ? zero : 0) - at);
  const unit = 1e6 / 10 ** (seconds.split(".")[1]?.length ?? 0);
  return error <= unit ? [] : [`the clock says "${clock}", but the picture shows ${at} µs`];
}

// Returns all problems with a result of `readScreen`. Two runs are aligned at their first events.
export function momentErrors(screen, runs) {
  const [{ zero }] = runs;
  const errors = runs.flatMap((run, index) => runErrors(screen.runs[index], run, screen.at - zero + run.zero));
  return [...clockErrors(screen, zero), ...errors].map((error) => `at ${screen.clock} (${screen.at} µs): ${error}`);
}

// Asserts that the viewer shows one moment. `page` is either the output of `sim page` or the
// playground, and may be playing.
export async function assertOneMoment(page) {
  const frame = page.mainFrame().childFrames()[0] ?? page;
  // The log is not needed, and is most of the data.
  const read = `[(${readScreen})(), (${readRuns})().map(({ log, ...run }) => run)]`;
  const [screen, runs] = await evaluateJson(frame, read);
  assert.deepEqual(momentErrors(screen, runs), []);
}
