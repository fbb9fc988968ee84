// Browser tests of the way from a caption or a message back to its causes.

/* global ENGINE, runResult, seek -- These run in the playground's document. */

import assert from "node:assert/strict";
import { test } from "node:test";

import { NATIVE, NEEDS_WASM, WASM, assertFits, axeViolations, cluster, headline } from "./browser.mjs";
import { nodeButton, open, perform, write } from "./browser.mjs";

const LAPTOP = { viewport: { width: 1280, height: 800 }, reducedMotion: "reduce" };
const PHONE = { viewport: { width: 390, height: 664 }, reducedMotion: "reduce", hasTouch: true };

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

const failOnce = (page, kind) =>
  page.evaluate((kind) => {
    const { ask } = ENGINE;
    ENGINE.ask = async (request) => {
      if (request.ask !== kind) return ask.call(ENGINE, request);
      ENGINE.ask = ask;
      return { mistakes: [{ message: "no connection" }] };
    };
  }, kind);

// Follows the first cause, and returns the title of every link on the way.
async function stepBack(page) {
  await sheet(page).locator(".causes[aria-busy=false]").waitFor();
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

  // The caption of this moment has no button to return to.
  await page.keyboard.press("Escape");
  assert.ok(await cluster(page).locator(".what").evaluate((caption) => caption === document.activeElement));
}

// Returns true if an element is on the screen without scrolling, and nothing covers it.
const isInView = (locator) =>
  locator.evaluate((part) => {
    const { left, top, bottom } = part.getClientRects()[0] ?? { left: -9, top: 0, bottom: 0 };
    return [top + 2, bottom - 2].every((y) => part.contains(document.elementFromPoint(left + 8, y)));
  });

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
  test(`on a ${device}, the dart that completes the quorum is on top, and leads back to the kill`, async (t) => {
    const page = await killMaster(t, NATIVE, options);
    await seekCaption(page, "marks 7000 as FAIL");
    assert.ok(await isInView(cluster(page).locator(".why")));
    // Playwright refuses the click if another element covers the centre of the dart.
    await cluster(page).locator(".message-button.arrived").click({ timeout: 10_000 });
    assert.match(await sheet(page).locator(".effects").textContent(), /and marks it as FAIL/);

    await sheet(page).locator(".causes button").first().waitFor();
    assert.match(await sheet(page).locator(".gossip li").first().textContent(), /^7000 master,fail\?/);
    for (const selector of [".effects li", ".gossip .flag", ".reason", ".causes button"]) {
      assert.ok(await isInView(sheet(page).locator(selector).first()), selector);
    }
    assert.match((await stepBack(page)).at(-1), /^7000 is killed/);
  });
}

test("a routine PONG in a node's list leads to its PING, also after a failed request", async (t) => {
  const page = await open(t, `${NATIVE}#sandbox`, PHONE);
  await perform(page, "+5 s");
  await nodeButton(page, "7001").click();
  await cluster(page).getByRole("button", { name: "Messages", exact: true }).click();
  await failOnce(page, "message-causes");
  await cluster(page).locator(".received").getByRole("button", { name: /PONG/ }).first().click();
  await sheet(page).getByRole("button", { name: "Try again" }).click();

  const [pong, ...causes] = await stepBack(page);
  const [, peer] = /^PONG from (\d+) to 7001$/.exec(pong);
  assert.deepEqual(causes, [`PING from 7001 to ${peer}`]);
  assert.match(await sheet(page).locator(".reason").textContent(), /^7001 sends this PING on a timer/);
  await page.keyboard.press("Escape");
  assert.ok(await cluster(page).locator(".inspector").evaluate((inspector) => inspector.contains(document.activeElement)));
});

test("on a phone, lessons and scenarios have the caption's button too", async (t) => {
  const lesson = await open(t, `${NATIVE}#lesson=1`, PHONE);
  await perform(lesson, "Answer");
  const scenario = await open(t, `${NATIVE}#scenario=node_down`, PHONE);
  for (const page of [lesson, scenario]) {
    await seekCaption(page, "marks 700. as FAIL");
    await assertFits(page, "a caption with its button");
    assert.ok(await isInView(causeButton(page)));
  }
  assert.ok(await isInView(cluster(scenario).locator(".why")));
});

test("a failed request for causes can be repeated", async (t) => {
  const page = await killMaster(t, NATIVE, LAPTOP);
  await seekCaption(page, "marks 7000 as FAIL");
  await failOnce(page, "causes");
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
