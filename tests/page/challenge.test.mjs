// Browser tests for playing, solving and sharing challenges. Run by `.ci/page`.

import assert from "node:assert/strict";
import { test } from "node:test";

import { FILE, open as openPage, perform } from "./browser.mjs";

async function open(t, address = FILE) {
  const page = await openPage(t, address, { viewport: { width: 1440, height: 900 } });
  await page.locator("#challenge button").first().waitFor();
  return page;
}

// Adds a step by editing the scenario text.
async function addStep(page, step) {
  const text = await page.locator("#text").inputValue();
  const runCount = await page.evaluate(() => runCount);
  await page.locator("#text").fill(text.replace("steps = [\n", `steps = [\n  "${step}",\n`));
  await page.waitForFunction((before) => runCount > before, runCount);
  await page.evaluate(() => ENGINE.last);
}

test("a solved challenge produces a link with the step count to beat", async (t) => {
  const page = await open(t);
  const challenge = page.locator("#challenge");
  assert.match(await challenge.textContent(), /Lose ten acknowledged writes\. Best so far: \d steps\./);
  await challenge.locator("select").selectOption("one-kill");
  await challenge.getByRole("button", { name: "Play" }).click();
  await challenge.getByText("Stop the whole cluster with one kill").waitFor();
  await challenge.getByRole("button", { name: "Check my solution" }).click();
  await challenge.getByText("Not yet:").waitFor();
  await addStep(page, "after 5s kill 7001");
  await challenge.getByRole("button", { name: "Check my solution" }).click();
  await challenge.getByText("Solved in 1 step").waitFor();
  await challenge.getByRole("button", { name: "Share this result" }).click();
  const link = await page.getByLabel("Link", { exact: true }).inputValue();
  assert.match(link, /#challenge=1\.one-kill\.1$/);
  const other = await open(t, link);
  await other.getByText("The sender solved this in 1 step.").waitFor();
  assert.doesNotMatch(await other.locator("#text").inputValue(), /kill 7001/);
});

// Submits the current attempt and returns the verdict.
async function submitAttempt(page) {
  await page.getByRole("button", { name: "Check my solution" }).click();
  const verdict = page.locator("#challenge .verdict");
  await verdict.getByText(/Not yet|Solved|this challenge/).first().waitFor();
  return verdict.textContent();
}

test("every challenge opens with its task visible", async (t) => {
  const page = await open(t);
  const choice = page.locator("#challenge select");
  const names = await choice.locator("option").evaluateAll((options) => options.map(({ value }) => value));
  assert.equal(names.length, 10);
  for (const name of names) {
    await choice.selectOption(name);
    await page.getByRole("button", { name: "Play" }).click();
    await page.waitForFunction(() => challenge && TEXT.value === challenge.text);
    assert.ok(await page.locator("#challenge h2").evaluate((title) => title.getBoundingClientRect().top >= 0), name);
    assert.match(await submitAttempt(page), /Not yet/, name);
    await page.getByRole("button", { name: "Other challenges" }).click();
  }
});

test("the lost-write challenge can be solved with a cut link and a kill", async (t) => {
  const page = await open(t, `${FILE}#challenge=1.lost-write`);
  for (const action of ["+5 s", "cut 7000 7003", "+1 s", "Kill 7000"]) await perform(page, action);
  assert.match(await submitAttempt(page), /Solved in 2 steps/);
});

test("editing the scenario does not change how a challenge is judged", async (t) => {
  const page = await open(t, `${FILE}#challenge=1.one-kill`);
  const text = await page.locator("#text").inputValue();
  const edits = [
    // Without replicas, killing any node would solve the challenge.
    text.replace(/replicas-per-master += 1/, "replicas-per-master = 0").replace('"after 1s kill 7004"', '"after 5s kill 7000"'),
    // An unrelated scenario in which the cluster goes down.
    '[cluster]\nmasters = 3\nformed = true\n[script]\nsteps = [\n  "after 5s kill 7000",\n  "wait 90s",\n]',
  ];
  for (const edit of edits) {
    assert.notEqual(edit, text);
    await page.evaluate((edit) => (replaceText(edit), run()), edit);
    assert.match(await submitAttempt(page), /Not yet/);
  }
});

test("a percent-encoded link opens its challenge", async (t) => {
  const page = await open(t, `${FILE}#challenge=1%2Eone-kill%2E1`);
  await page.getByText("The sender solved this in 1 step.").waitFor();
  await page.waitForFunction(() => runCount > 0 && TEXT.value === challenge.text && $("lesson").hidden);
});

test("an invalid link reports the reason", async (t) => {
  const later = await open(t, `${FILE}#challenge=9.one-kill.1`);
  await later.getByText("this link was created by a newer version of the simulator").waitFor();
  const unknown = await open(t, `${FILE}#challenge=1.pineapple`);
  await unknown.getByText("one of: one-kill, lost-write").waitFor();
});
