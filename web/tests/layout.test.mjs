// Checks that nothing in the viewer is clipped or covered, on its own and when it is embedded.

/* global showRuns -- This runs in the page. */

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { axeViolations } from "./browser.mjs";
import { atEveryStep, directory, open, stepTo, write, writeSteps } from "./pages.mjs";

const minority = write("@minority_with_clients", "minority");
const nineNodes = write("teaching/lessons/11-wait-said-1.toml", "nine");
const twelveNodes = write("teaching/lessons/04-ten-of-twelve.toml", "twelve");
const slowMaster = writeSteps("slow", ["delay 7000 <-> 7001 7002 7003 7004 7005 4s", "wait 10s"]);

// Returns the URL of a copy of the page that starts the viewer as the playground does.
function embedded(address) {
  const copy = new URL(address.replace(".html", "-embedded.html"));
  const start = `<script type="module">
    const actions = () => ["Kill", "Pause", "Cut off", "Restart", "Power off"].map((text) => ({ text }));
    showRuns([JSON.parse(document.getElementById("data").textContent)], { moved() {}, chosen() {}, messages() {}, actions });
  </script>`;
  const html = readFileSync(new URL(address), "utf8").replace('type="application/json"', 'type="text/plain" id="data"');
  writeFileSync(copy, html + start);
  return copy.href;
}

// Runs in the page. Returns the parts that are clipped, covered, missing or too small.
function layoutErrors() {
  const errors = [];
  const report = (part, problem) =>
    errors.push(`${document.querySelector(".what").textContent} "${part.textContent}" ${problem}`);
  const visible = (selector, root = document) =>
    [...root.querySelectorAll(selector)].filter((part) => part.checkVisibility());
  const boxOf = (part) => part.getBoundingClientRect();
  const isWithin = (a, b) =>
    a.left > b.left - 2 && a.top > b.top - 2 && a.right < b.right + 2 && a.bottom < b.bottom + 2;
  const meets = (a, b) => a.left < b.right - 1 && b.left < a.right - 1 && a.top < b.bottom - 1 && b.top < a.bottom - 1;
  for (const parts of [
    ".outcome, .what, .why, .earlier, .scene, .lanes, aside, #time, footer > *",
    ".more, .disc, .holdings .label, .sides .label, .client, .opinion",
    ".node .name, .message-labels .label, :is(.cut-link-labels, .impaired-link-labels, .transfer-labels) .label",
    ".holdings .label, .impaired-link-labels .label",
    ".names button, .timeline .heading",
  ]) {
    visible(parts).forEach((part, index, all) => {
      if (!isWithin(boxOf(part), new DOMRect(0, 0, innerWidth, innerHeight))) report(part, "is off the screen");
      if (all.slice(0, index).some((other) => meets(boxOf(part), boxOf(other)))) report(part, "overlaps another part");
    });
  }
  const scene = document.querySelector(".scene");
  for (const part of visible(".disc, .label, .client, .opinion", scene)) {
    if (!isWithin(boxOf(part), boxOf(scene))) report(part, "is clipped");
  }
  for (const name of visible(".node .name")) {
    const size = parseFloat(name.style.fontSize) * name.getScreenCTM().a;
    if (size < 11) report(name, `is tiny (${size})`);
  }
  return errors;
}

// Each entry is the name of a screen, its size, and the pages that must fit on it.
const SCREENS = [
  ["a laptop", 1280, 800, [minority, twelveNodes, slowMaster]],
  ["a phone", 390, 844, [minority, slowMaster]],
  ["an iframe on a laptop", 900, 650, [minority, twelveNodes].map(embedded)],
  ["an iframe on a phone", 390, 380, [minority, nineNodes, twelveNodes, slowMaster].map(embedded)],
  ["an iframe above a keyboard", 390, 230, [minority].map(embedded)],
];
for (const [screen, width, height, addresses] of SCREENS) {
  test(`on ${screen}, everything fits at every step`, async (t) => {
    const page = await open(t, "about:blank", { viewport: { width, height } });
    for (const address of addresses) {
      await page.goto(address);
      assert.deepEqual((await atEveryStep(page, layoutErrors, 40)).flat(), [], address);
    }
  });
}

// Returns a page on which a spare node joins, gets slots and leaves, and a master restarts with a large dataset.
function lifeCycle() {
  const cli = (command) => `redis-cli --cluster ${command}`;
  const move = (from, to) =>
    cli(`reshard 127.0.0.1:7000 --cluster-from {${from}.id} --cluster-to {${to}.id} --cluster-slots 20 --cluster-yes`);
  const steps = ["start 7006", cli("add-node 127.0.0.1:7006 127.0.0.1:7000"), "wait 10s", move(7000, 7006), "wait 1s"];
  steps.push(move(7006, 7000), "wait 1s", cli("del-node 127.0.0.1:7000 {7006.id}"), "restart 7001", "wait 1m");
  const file = join(directory, "life-cycle.toml");
  writeFileSync(
    file,
    `config.cluster-node-timeout = 4000
network.latency = "20us..50us"
cluster = { masters = 3, replicas-per-master = 1, formed = true }
data.size = "1gb"
node = [{ port = 7006 }, { port = 7007 }]
script.steps = ${JSON.stringify(steps)}`,
  );
  return write(file, "life-cycle");
}

// Runs in the page. Returns the times of the changes of membership and activity, and of some moves of slots.
function lifeCycleTimes() {
  const [{ run }] = showRuns.current.views;
  const changes = run.events.filter(({ is }) => is === "membership" || is === "activity");
  return [...changes, ...run.reshards.map(({ moves }) => moves[10])].map(({ at }) => at);
}

test("joining, leaving and busy nodes and moving slots fit on a laptop and on a phone", async (t) => {
  const address = lifeCycle();
  const page = await open(t, "about:blank");
  for (const [width, height, url] of [[1280, 800, address], [390, 664, address], [390, 380, embedded(address)]]) {
    await page.setViewportSize({ width, height });
    await page.goto(url);
    const errors = await page.evaluate(
      `(${lifeCycleTimes})().flatMap((at) => (showRuns.current.seek(at), (${layoutErrors})()))`,
    );
    assert.deepEqual(errors, [], `${width}x${height}`);
  }
});

test("every milestone has a name, at least while it is the current one", async (t) => {
  const page = await open(t, minority, { viewport: { width: 1280, height: 800 } });
  const shown = () => page.locator(".names button:visible").allTextContents();
  const failover = ["cut", "first PFAIL", "marked FAIL", "election", "new master"];
  const names = [...failover, "writes missing", "service returns", "heal", "writes lost", "all served"];
  assert.deepEqual(await shown(), names);
  await page.setViewportSize({ width: 320, height: 700 });
  await page.waitForFunction(() => document.querySelector(".names [hidden]"));
  for (const name of names) {
    await page.keyboard.press("PageDown");
    assert.ok((await shown()).includes(name), name);
  }
});

test("the matrix and the log appear on request", async (t) => {
  const page = await open(t, embedded(minority), { viewport: { width: 900, height: 650 } });
  const shown = () => Promise.all([".matrix", ".log"].map((part) => page.locator(part).isVisible()));
  assert.deepEqual(await shown(), [false, false]);
  await page.getByRole("button", { name: "Details" }).click();
  assert.deepEqual(await shown(), [true, true]);
  assert.deepEqual(await page.evaluate(layoutErrors), []);
  await page.setViewportSize({ width: 390, height: 380 });
  assert.deepEqual(await shown(), [true, true]);
  await page.getByRole("button", { name: "Details" }).click();
  assert.deepEqual(await shown(), [false, false]);
});

test("the menu of every node stays inside a small iframe", async (t) => {
  const page = await open(t, embedded(nineNodes), { viewport: { width: 390, height: 380 } });
  for (const node of await page.locator(".node-button").all()) {
    await node.click();
    const { x, y, width, height } = await page.locator(".menu").boundingBox();
    assert.ok(x >= 0 && y >= 0 && x + width <= 390 && y + height <= 380, await node.getAttribute("title"));
    await page.keyboard.press("Escape");
  }
});

for (const [colorScheme, width, height] of [
  ["light", 1280, 800],
  ["dark", 1280, 800],
  ["light", 390, 844],
]) {
  test(`axe-core finds no serious violations in ${colorScheme} mode at ${width} px`, async (t) => {
    const page = await open(t, minority, { colorScheme, viewport: { width, height } });
    await stepTo(page, /as PFAIL/);
    assert.deepEqual(await axeViolations(page), []);
    await page.keyboard.press("PageDown");
    await stepTo(page, /writes are lost/);
    await page.getByRole("button", { name: "Details" }).click();
    assert.deepEqual(await axeViolations(page), []);
  });
}
