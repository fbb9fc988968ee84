// Browser tests of the way from a caption back to the messages that caused it.

/* global ENGINE, runResult, seek -- These run in the playground's document. */

import assert from "node:assert/strict";
import { test } from "node:test";

import { NATIVE, NEEDS_WASM, WASM, assertFits, axeViolations, cluster, headline } from "./browser.mjs";
import { open, perform, write } from "./browser.mjs";

const LAPTOP = { viewport: { width: 1280, height: 800 }, reducedMotion: "reduce" };
const PHONE = { viewport: { width: 390, height: 844 }, reducedMotion: "reduce", hasTouch: true };

const sheet = (page) => cluster(page).locator(".message-sheet");
const title = (page) => sheet(page).locator("h2 b").textContent();
const causeButton = (page) => cluster(page).locator(".cause");
const seekCaption = (page, pattern) =>
  page.evaluate((pattern) => seek(runResult.page.narration.steps.find(({ what }) => what.match(pattern)).at), pattern);

async function killMaster(t, address, options) {
  const page = await open(t, `${address}#sandbox`, options);
  for (const action of ["Kill 7000", "+5 s", "+5 s", "+5 s"]) await perform(page, action);
  await page.keyboard.press("Escape");
  return page;
}

// Follows the latest cause, and returns the title of every link on the way.
async function stepBack(page) {
  const titles = [await title(page)];
  const causes = sheet(page).getByRole("button", { name: /^←/ });
  while (await causes.count()) {
    await causes.first().click();
    titles.push(await title(page));
  }
  return titles;
}

async function followFail(t, address, options) {
  const page = await killMaster(t, address, options);
  await seekCaption(page, "as PFAIL");
  assert.ok(await causeButton(page).isHidden(), "a timer has caused the flag");

  await seekCaption(page, "marks 7000 as FAIL");
  const [marker] = /^\d+/.exec(await headline(page));
  await assertFits(page, "a caption with its button");
  await causeButton(page).click();
  await sheet(page).waitFor();
  assert.match(await title(page), new RegExp(`^P[IO]NG from 700[12] to ${marker}$`));
  assert.match(await sheet(page).locator(".effects").textContent(), /2 of 2 reports about 7000, and marks it as FAIL/);
  assert.deepEqual(await axeViolations(page), []);

  const titles = await stepBack(page);
  assert.match(titles.at(-2), /^700\d flags 7000 as PFAIL: no reply for 4 s\.$/);
  assert.match(titles.at(-1), /^7000 is killed/);
  await sheet(page).getByRole("button", { name: "Back to its effect" }).click();
  assert.equal(await title(page), titles.at(-2));
  assert.match(await headline(page), /flags? 7000 as PFAIL/);
}

test("a caption opens its message, and that leads back to PFAIL", (t) => followFail(t, NATIVE, LAPTOP));
test("causes also open on a phone", (t) => followFail(t, NATIVE, PHONE));
test("causes also open on WebAssembly", NEEDS_WASM, (t) => followFail(t, WASM, LAPTOP));

test("every caption with a button has a message, and a promotion leads back to the fault", async (t) => {
  const page = await killMaster(t, NATIVE, LAPTOP);
  const withoutMessage = await page.evaluate(async () => {
    const found = [];
    for (const { at, effect, what } of runResult.page.narration.steps.filter((step) => "effect" in step)) {
      const { links } = await ENGINE.ask({ ask: "causes", text: document.getElementById("text").value, at, effect });
      if (!links.at(-1)?.message) found.push(what);
    }
    return found;
  });
  assert.deepEqual(withoutMessage, []);

  await seekCaption(page, "is promoted");
  await causeButton(page).click();
  await sheet(page).waitFor();
  const titles = (await stepBack(page)).join("\n");
  assert.match(titles, /^vote from .*\nvote request from 7003 .*\n7003 requests votes[^]*as PFAIL.*\n7000 is killed/);
});

for (const [device, options] of Object.entries({ laptop: LAPTOP, phone: PHONE })) {
  test(`the dart that completes the quorum is on top on a ${device}`, async (t) => {
    const page = await killMaster(t, NATIVE, options);
    await seekCaption(page, "marks 7000 as FAIL");
    // Playwright refuses the click if another element covers the centre of the dart.
    await cluster(page).locator(".message-button.arrived").click({ timeout: 10_000 });
    assert.match(await sheet(page).locator(".effects").textContent(), /and marks it as FAIL/);
  });
}

test("a failed request for causes can be repeated", async (t) => {
  const page = await killMaster(t, NATIVE, LAPTOP);
  await seekCaption(page, "marks 7000 as FAIL");
  await page.evaluate(() => {
    const { ask } = ENGINE;
    ENGINE.ask = async (request) => {
      if (request.ask !== "causes") return ask.call(ENGINE, request);
      ENGINE.ask = ask;
      return { mistakes: [{ message: "no connection" }] };
    };
  });
  await causeButton(page).click();
  await cluster(page).getByRole("button", { name: "The message could not be loaded. Try again" }).click();
  await sheet(page).waitFor();
  assert.match(await title(page), /^P[IO]NG from/);
});

test("a quorum that has not been checked yet is explained, but not one that leads to FAIL at once", async (t) => {
  const page = await open(t, `${NATIVE}#sandbox`, LAPTOP);
  await write(
    page,
    `config.cluster-node-timeout = 4000
network.latency = "200ms..350ms"
cluster = { masters = 3, replicas-per-master = 1, formed = true }
script.steps = ["wait 1s", "kill 7000", "wait 12s"]`,
  );
  await page.locator("#close-tools").click();
  const since = await page.evaluate(() => {
    const { changes, situations } = runResult.page.narration;
    return changes.find(([, , index]) => situations[index].unchecked)[0];
  });
  for (const at of [since, since + 1]) {
    await page.evaluate((at) => seek(at), at);
    assert.match(await cluster(page).locator(".why").textContent(), /checks it only when the next report arrives/);
    assert.match(await cluster(page).locator(".opinion").textContent(), /quorum reached.*when the next report arrives/);
  }
  await assertFits(page, "an unchecked quorum");

  await seekCaption(page, "marks 7000 as FAIL");
  assert.doesNotMatch(await cluster(page).locator(".opinion").textContent(), /next report/);
});
