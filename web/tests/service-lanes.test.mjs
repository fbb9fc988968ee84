// Compares the service lanes below the picture with the output of `sim timeline`.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";

import { cluster, open as openPlayground, perform } from "./browser.mjs";
import { directory, open, writeSteps } from "./pages.mjs";

/** A screen on which every phase has room for its label. */
const WIDE = { viewport: { width: 30_000, height: 600 } };

/** Runs in the page. Returns the name of each lane, with the labels and the horizontal extent of its outages. */
function readLanes() {
  return [...document.querySelectorAll(".lanes > g")].map((lane) => {
    const boxes = [...lane.querySelectorAll(".bar.down")].map((bar) => bar.getBoundingClientRect());
    return {
      name: lane.querySelector("title").textContent,
      labels: [...lane.querySelectorAll(".on-down")].map((label) => label.textContent),
      top: lane.getBoundingClientRect().top,
      left: boxes.at(0)?.left,
      right: boxes.at(-1)?.right,
    };
  });
}

/**
 * Returns the output of `sim timeline` for a scenario from `writeSteps`.
 * @param {string} name
 */
function timelineOf(name) {
  return execFileSync(process.env.SIM, ["timeline", join(directory, `${name}.toml`)], { encoding: "utf8" });
}

/**
 * Returns the printed phases as labels. The lengths of consecutive rows with the same name are added up.
 * @param {string} timeline
 */
function phaseLabels(timeline) {
  const series = [];
  for (const [, seconds, name] of timeline.matchAll(/^ +(\d+\.\d\d) s {2}([^:]+):/gm)) {
    if (series.at(-1)?.name === name) series.at(-1).seconds += Number(seconds);
    else series.push({ name, seconds: Number(seconds) });
  }
  assert.notEqual(series.length, 0, timeline);
  return series.map(({ name, seconds }) => `${name} ${seconds.toFixed(2)} s`);
}

test("a kill has one lane, with the phases of the timeline and no other figures", async (t) => {
  const page = await open(t, writeSteps("kill", ["kill 7000", "wait 6s"]), WIDE);
  const [lane, ...others] = await page.evaluate(readLanes);
  const phases = phaseLabels(timelineOf("kill"));
  assert.deepEqual(lane.labels, phases);
  assert.deepEqual(others, []);
  assert.deepEqual(await page.locator(".lanes text").allTextContents(), ["slots", ...phases, "all served"]);
  assert.equal(await page.locator(".timeline .heading").count(), 0);
});

test("consecutive phases with the same name are one segment", async (t) => {
  const steps = ["kill 7000 7001", "wait 3s", "kill 7002", "wait 3s", "start 7000 7001 7002", "wait 6s"];
  const page = await open(t, writeSteps("series", steps), WIDE);
  const [lane] = await page.evaluate(readLanes);
  const timeline = timelineOf("series");
  assert.ok(timeline.match(/ s {2}no majority:/g).length > 1, timeline);
  assert.deepEqual(lane.labels, phaseLabels(timeline));
  assert.equal(lane.labels[0], "no majority 6.00 s");
});

test("a narrow segment keeps its name and omits its length", async (t) => {
  const page = await open(t, writeSteps("narrow", ["kill 7000", "wait 8s"]), { viewport: { width: 390, height: 700 } });
  const [lane] = await page.evaluate(readLanes);
  assert.deepEqual(lane.labels, ["node timeout"]);
});

test("the first lane has the outage of the outcome, and the second that of the clients that stay", async (t) => {
  const page = await open(t, writeSteps("isolate", ["isolate 7000", "wait 8s", "heal", "wait 5s"]), WIDE);
  const [majority, stayed] = await page.evaluate(readLanes);
  const timeline = timelineOf("isolate");
  assert.deepEqual(majority.labels, phaseLabels(timeline));

  const [, downtime] = /had ([\d.]+) s of downtime/.exec(timeline.replaceAll("\n", " "));
  assert.deepEqual(stayed.labels, [`outage ${Number(downtime).toFixed(2)} s`]);
  assert.ok(majority.left < stayed.left && majority.right < stayed.right);

  for (const width of [1280, 320]) {
    await page.setViewportSize({ width, height: 700 });
    await page.waitForFunction(() => document.querySelector(".lanes").getBBox().width <= innerWidth);
    const lanes = await page.evaluate(readLanes);
    for (const [index, text] of [/leave a cut-off or slow master/, /stay with their master/].entries()) {
      const box = await page.locator(".timeline .heading", { hasText: text }).boundingBox();
      assert.match(lanes[index].name, text);
      assert.ok(Math.abs(box.y + box.height - lanes[index].top) < 4, `${text} is directly above its lane`);
      assert.ok(box.x + box.width <= width, `${text} fits into ${width} px`);
    }
  }
});

test("an isolated replica causes no outage and no second lane", async (t) => {
  const page = await open(t, writeSteps("replica", ["isolate 7003", "wait 8s", "heal", "wait 5s"]));
  assert.deepEqual(await page.locator(".lanes text, .timeline .heading").allTextContents(), ["slots", "all served"]);
});

test("the playground labels both lanes once a master is isolated", async (t) => {
  const page = await openPlayground(t);
  const headings = cluster(page).locator(".timeline .heading:not([hidden])");
  await perform(page, "+5 s");
  assert.equal(await headings.count(), 0);
  await perform(page, "isolate 7000");
  await perform(page, "wait 30s");
  assert.equal(await headings.count(), 2);
});
