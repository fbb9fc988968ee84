// Checks that the page's captions agree with the node logs and with `sim timeline` for every
// built-in scenario. Run by `.ci/page`, which sets SIM.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { pathToFileURL } from "node:url";

import { browser } from "./browser.mjs";
import { IS_EXTENDED, everyNth } from "./size.mjs";

const { SIM } = process.env;
const directory = mkdtempSync(join(tmpdir(), "sim-truth-"));
after(() => rmSync(directory, { recursive: true }));

// For each kind of event, `pattern` matches the caption and `does` is the action in `sim timeline`.
// `logs` matches the log line, if the event is always logged.
const FACTS = {
  "is the new master": { pattern: /^(\S+) (?:is promoted to master of|takes over)/, does: "wins" },
  "requests votes": { pattern: /^(\S+) requests votes in epoch/, does: "asks", logs: /Starting a failover election for epoch/ },
  // Valkey logs a quorum even if the reason is another ID at the peer's address.
  "decides on FAIL": { pattern: /^(\S+) marks .* as FAIL\. (?:\d+ of|Another node ID)/, does: "FAIL", logs: /Marking node .* as failing \(quorum reached\)/ },
};
// Tolerances in microseconds. Similar events within one second are merged into a step, and saving
// nodes.conf can delay an event slightly.
const [BEFORE, AFTER] = [60_000, 1_100_000];

// Returns the binary's stdout regardless of its exit code, because some scenarios fail on purpose.
async function sim(...args) {
  const program = spawn(SIM, args, { stdio: ["ignore", "pipe", "ignore"] });
  const printed = [];
  program.stdout.on("data", (part) => printed.push(part));
  await new Promise((resolve) => program.on("close", resolve));
  return Buffer.concat(printed).toString();
}

// Runs in the viewer's document. Shows the run of another page, and returns its steps as JSON.
// Every page has the same scripts, and they run much faster if they are not loaded again.
function stepThrough(html) {
  const source = new DOMParser().parseFromString(html, "text/html");
  const main = document.querySelector("main");
  // Only the captions are read, so skip the picture, the time bar, the layout and the address bar.
  main.style.display = "none";
  history.replaceState = () => {};
  showRuns([JSON.parse(source.querySelector("[type='application/json']").textContent)]);
  showRuns.current.views[0].stage.draw = () => {};
  showRuns.current.timelines[0].drawNow = () => {};

  const captions = [];
  const [next, link, what, why] = ["#next", "#link", ".what", ".why"].map((name) => main.querySelector(name));
  while (!next.disabled) {
    next.click();
    captions.push({ at: Number(/t=(\d+)/.exec(link.href)[1]), what: what.textContent, why: why.textContent });
  }
  return JSON.stringify(captions);
}

// Returns the page's steps as `{ at, what, why }`, together with its embedded logs.
async function read(page, scenario) {
  const file = join(directory, "page.html");
  rmSync(file, { force: true });
  await sim("page", scenario, "-o", file);
  if (page.url() === "about:blank") await page.goto(pathToFileURL(file).href);
  const html = readFileSync(file, "utf8");
  const [, json] = /<script type="application\/json">([^]*?)<\/script>/.exec(html);
  const { nodes, log } = JSON.parse(json);
  const steps = JSON.parse(await page.evaluate(stepThrough, html));
  return { steps, logs: log.map(([at, node, , text]) => ({ at, node: nodes[node].name, text })) };
}

const isNear = (at, { from, to }) => at >= from - BEFORE && at <= to + AFTER;

// The summaries that stand for many actions of one kind.
const SUMMARIES = { wins: /promoted/, asks: /requests? votes/, FAIL: /marks? .* as FAIL/, down: /refuse clients/ };

const isSummarised = (steps, { does, from, to }) =>
  steps.some(({ at, what }) => {
    const [, length, unit] = /\(over ([\d.]+) (\S+)\)/.exec(what) ?? [];
    const since = at - length * { us: 1, ms: 1e3, s: 1e6 }[unit];
    return SUMMARIES[does].test(what) && since - BEFORE <= to && from <= at + BEFORE;
  });

// Flattens timeline rows into one `{ what, node, does, from, to }` entry per node.
const actionsIn = (turns) =>
  turns.flatMap(({ what, at_us: from, until_us: to, does }) => Object.entries(does).map(([node, does]) => ({ what, node, does, from, to })));

// Compares the captions of one scenario with its timeline and logs. Returns the number of facts
// checked.
function compare(scenario, { steps, logs }, actions) {
  let facts = 0;
  for (const [fact, { pattern, does, logs: line }] of Object.entries(FACTS)) {
    const captions = steps.flatMap(({ at, what, why }) => {
      const [, node] = pattern.exec(`${what} ${why}`) ?? [];
      return node ? [{ at, node }] : [];
    });
    const expected = actions.filter((action) => action.does === does);
    const isIn = (all, { at, node }) => all.some((other) => other.node === node && isNear(at, other));
    const logged = logs.filter(({ text }) => line?.test(text)).map(({ at, node }) => ({ node, from: at, to: at }));
    for (const { at, node } of captions) {
      // The timeline omits replica failures.
      if (does !== "FAIL") assert.ok(isIn(expected, { at, node }), `${scenario}, ${at}: the timeline does not show that ${node} ${fact}`);
      if (line) assert.ok(isIn(logged, { at, node }), `${scenario}, ${at}: the log does not show that ${node} ${fact}`);
    }
    // For FAIL, skip nodes that merely received the broadcast.
    const single = expected.filter((action) => !isSummarised(steps, action));
    for (const action of single.filter(({ what }) => does !== "FAIL" || what === "marks-failed"))
      assert.ok(captions.some(({ at, node }) => node === action.node && isNear(at, action)), `${scenario}, ${action.from}: the page does not show that ${action.node} ${fact}`);
    facts += captions.length;
  }
  for (const action of actions.filter((action) => action.does === "down" && !isSummarised(steps, action))) {
    const isCaptioned = steps.some(({ at, what, why }) => isNear(at, action) && /refuses? clients/.test(`${what} ${why}`));
    assert.ok(isCaptioned, `${scenario}, ${action.from}: the page does not show that ${action.node} refuses clients`);
    facts += 1;
  }
  return facts;
}

test("captions agree with the logs and the timeline in the built-in scenarios", async (t) => {
  const page = await browser.newPage();
  // Skip the scenario that simulates 24 hours of partitions, because it takes several minutes.
  const names = (await sim("examples")).match(/^@\S+/gm).filter((name) => name !== "@antirez_partitions");
  const sample = [...new Set(["@node_down", ...everyNth(5, names)])];
  let facts = 0;
  for (const name of sample) {
    const [captions, lines] = await Promise.all([read(page, name), sim("timeline", name, "--format", "json")]);
    const turns = lines.split("\n").filter(Boolean).map((line) => JSON.parse(line));
    const compared = compare(name, captions, actionsIn(turns.filter(({ type }) => type === "turn")));
    assert.ok(name !== "@node_down" || compared > 0, "nothing was compared");
    facts += compared;
  }
  t.diagnostic(`${facts} facts of ${sample.length} scenarios`);
  // Most scenarios have no failure, so the count of a sample says little.
  assert.ok(names.length > 100 && (!IS_EXTENDED || facts > 450), `${facts} facts of ${sample.length} scenarios`);
});
