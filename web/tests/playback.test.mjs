// Browser tests of the playground's live elements: the clock, rings, pings and keys. Run by
// `.ci/page`.

import assert from "node:assert/strict";
import { test } from "node:test";

import { cluster, drawnNode, freezeClock, measureCpu, nodeButton, open, perform } from "./browser.mjs";

test("a node's belief about a dead peer goes from waiting to PFAIL to FAIL", async (t) => {
  const page = await open(t);
  const is = async (name) => {
    await nodeButton(page, "7001").click();
    assert.match(await cluster(page).locator(`.beliefs li:has(.${name})`).innerText(), /7000/);
    assert.equal(await drawnNode(page, "7001").locator(".timer").count(), name === "silent" ? 1 : 0);
    await page.keyboard.press("Escape");
  };
  await is("well");
  await perform(page, "Kill 7000");
  for (const name of ["silent", "suspect", "fail"]) {
    await page.evaluate((name) => {
      const { at } = runResult.page.events.find(({ is, node, about }) => is === name && node === 1 && about === 0);
      seek(at + (name === "silent" ? 400_000 : 1000));
    }, name);
    await is(name);
  }
});

test("a key is shown on its master and as a copy on the replica", async (t) => {
  const page = await open(t);
  const badge = (node) => drawnNode(page, node).getByText(" = ");
  for (const node of ["7000", "7003"]) assert.equal(await badge(node).textContent(), "b = hello");
  assert.equal(await badge("7001").count(), 0);
  assert.equal(await drawnNode(page, "7003").getByText("copy of").count(), 1);
  await perform(page, "7000> set b new");
  for (const node of ["7000", "7003"]) assert.equal(await badge(node).textContent(), "b = new");
  await perform(page, "Kill 7000");
  await perform(page, "+5 s");
  await perform(page, "+5 s");
  assert.equal(await drawnNode(page, "7003").getByText("copy of").count(), 0);
});

test("playback slows down during an election but not during a timeout", async (t) => {
  const page = await open(t, undefined, { isolated: true });
  await perform(page, "Kill 7000");
  await freezeClock(page);
  // Plays for 1.5 seconds starting at `from`, and returns the elapsed virtual time.
  const passes = async (from) => {
    await page.evaluate((from) => seek(from), from);
    await page.locator("#live").click();
    await page.clock.runFor(1500);
    await page.locator("#live").click();
    return (await page.evaluate(() => now)) - from;
  };
  const times = await page.evaluate(() => {
    const first = (name) => runResult.page.events.find(({ is }) => is === name).at;
    return { kill: first("down"), election: first("election") };
  });
  assert.ok((await passes(times.kill + 1000)) > 900_000, "the timeout should play at normal speed");
  assert.ok((await passes(times.election)) < 20_000, "the election should play slowly");
});

test("a caption is held for long enough to read it", async (t) => {
  const page = await open(t);
  await perform(page, "Kill 7000");
  const { holdMs, words } = await page.evaluate(() => {
    const segment = viewer.player.nextSegment();
    viewer.show(segment.to);
    const parts = [...FRAME.contentDocument.querySelectorAll(".what, .why")];
    return { holdMs: segment.holdMs(), words: parts.flatMap((part) => part.textContent.split(" ")).length };
  });
  assert.ok(words > 20 && holdMs > 150 * words, `${holdMs} ms for ${words} words`);
});

test("the speed slider slows playback down", async (t) => {
  const page = await open(t, undefined, { isolated: true });
  await freezeClock(page);
  await page.locator("#speed").fill("0");
  const before = await page.evaluate(() => now);
  await page.locator("#live").click();
  await page.clock.runFor(1000);
  assert.equal(await cluster(page).locator(".pace").textContent(), "slow motion: 1/100 speed");
  await page.locator("#live").click();
  const passed = (await page.evaluate(() => now)) - before;
  assert.ok(passed > 2_000 && passed < 50_000, `${passed}`);
});

test("benchmark: frame rate during playback", async (t) => {
  const page = await open(t, undefined, { viewport: { width: 1280, height: 800 } });
  await page.locator("#live").click();
  const countFrames = () => page.evaluate(async () => {
    const view = FRAME.contentWindow;
    const begin = performance.now();
    let count = 0;
    while (performance.now() < begin + 3000) {
      await new Promise((resolve) => view.requestAnimationFrame(resolve));
      count += 1;
    }
    return count;
  });
  const { result: frames, cpuMs } = await measureCpu(countFrames);
  const fps = frames / (cpuMs / 1000);
  t.diagnostic(`${Math.round(frames / 3)} frames per second, ${Math.round(fps)} per second of CPU time`);
  // The threshold is low because CI machines are slow and busy.
  assert.ok(cpuMs > 0 && fps > 15);
});

test("a node in a 30-node cluster can be found by suffix and killed", async (t) => {
  const page = await open(t);
  await page.evaluate(async () => {
    closeLesson();
    await begin(`[config]\ncluster-node-timeout = 2000\n[cluster]\nmasters = 15\nreplicas-per-master = 1\nformed = true\n[script]\nsteps = ["kill 7000", "wait 20s"]`);
  });
  await cluster(page).getByLabel("Find").fill("09");
  await cluster(page).getByRole("group", { name: "Actions for 7009" }).getByRole("button", { name: "Kill" }).click();
  await page.waitForFunction(() => runResult.page.events.filter(({ is }) => is === "down").length === 2);
  await page.evaluate(() => seek(runResult.ended));
  await cluster(page).getByRole("button", { name: "Details" }).click();
  // Nodes with identical views share a row.
  const rows = await cluster(page).locator(".matrix tbody tr").count();
  assert.ok(rows < 6, `${rows} rows`);
  await cluster(page).getByRole("rowheader", { name: "28 nodes" }).waitFor();
});
