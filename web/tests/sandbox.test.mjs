// Browser tests of the sandbox, and of the messages that a user can open.

/* global ENGINE, TEXT, isPlaying, now, runText, seek, showTool -- These run in the playground's document. */

import assert from "node:assert/strict";
import { test } from "node:test";

import { NATIVE, NEEDS_WASM, WASM, assertFits, axeViolations, cluster, nodeButton } from "./browser.mjs";
import { open, openPage, perform, settle, textOf, write } from "./browser.mjs";

const LAPTOP = { viewport: { width: 1280, height: 800 }, reducedMotion: "reduce" };
const PHONE = { viewport: { width: 390, height: 844 }, reducedMotion: "reduce", hasTouch: true };
const QUORUM = /now has 2 of 2 reports about 7000, and marks it as FAIL/;

const sheet = (page) => cluster(page).locator(".message-sheet");

// Kills 7000, and returns the first message that completes a quorum, as the engine reports it.
async function killMaster(page) {
  await perform(page, "Kill 7000");
  await page.keyboard.press("Escape");
  const { messages } = await page.evaluate(() => ENGINE.ask({ ask: "messages", text: TEXT.value, at: now }));
  const completing = messages.filter(({ changes }) => changes.some((change) => QUORUM.test(change)));
  return completing.sort((a, b) => a.at - b.at)[0];
}

async function assertSheet(page, { from, to, kind }) {
  assert.equal(await sheet(page).locator("h2 b").textContent(), `${kind} from ${7000 + from} to ${7000 + to}`);
  assert.match(await sheet(page).locator(".effects").textContent(), QUORUM);
  assert.match(await sheet(page).locator(".claims").textContent(), /is a master with slots .* config epoch/);
  assert.match(await sheet(page).locator(".gossip").textContent(), /7000 master,fail\? \? PFAIL/);
}

async function findWithMouse(t, address) {
  const page = await open(t, `${address}#sandbox`, LAPTOP);
  const message = await killMaster(page);
  await page.evaluate((at) => seek(at), Math.round((message.sent + message.at) / 2));
  const name = `${message.kind} from ${7000 + message.from} to ${7000 + message.to}, suspects 7000`;
  await cluster(page).getByRole("button", { name }).click();

  await assertSheet(page, message);
  assert.ok(await cluster(page).locator(".darts .signed.pfail").count());
  await assertFits(page, "an open message");
  assert.deepEqual(await axeViolations(page), []);
}

test("a click on a dart opens the message that completes the quorum", (t) => findWithMouse(t, NATIVE));
test("messages also open on WebAssembly", NEEDS_WASM, (t) => findWithMouse(t, WASM));

for (const [device, options] of Object.entries({ laptop: LAPTOP, phone: PHONE })) {
  test(`on a ${device}, the keyboard reaches that message through the node's sheet`, async (t) => {
    const page = await open(t, `${NATIVE}#sandbox`, options);
    const message = await killMaster(page);
    await page.evaluate((at) => seek(at), message.at + 1_000);
    await nodeButton(page, String(7000 + message.to)).focus();
    await page.keyboard.press("Enter");

    const entry = cluster(page).locator(`.received [data-message="${message.id}"]`);
    await entry.waitFor();
    const hasFocus = () => entry.evaluate((button) => button === document.activeElement);
    for (let presses = 0; !(await hasFocus()); presses++) {
      assert.ok(presses < 30, "Tab does not reach the message");
      await page.keyboard.press("Tab");
    }
    await page.keyboard.press("Enter");
    await assertSheet(page, message);
    await assertFits(page, "an open message");

    await page.keyboard.press("Escape");
    assert.ok(await hasFocus());
  });
}

test("the tour leads to the sandbox, whose clock runs unless motion is reduced", async (t) => {
  const page = await openPage(t, `${NATIVE}#tour`, { reducedMotion: "no-preference" });
  await page.getByRole("link", { name: "Playground →" }).click();
  await page.locator("#kind").getByText("Sandbox").waitFor();
  await page.waitForFunction(() => now > 0);
  await cluster(page).locator(".darts .traffic").first().waitFor();
  assert.equal(await page.locator("#catalogue a").first().getAttribute("href"), "#sandbox");

  const still = await open(t, `${NATIVE}#sandbox`, LAPTOP);
  assert.equal(await still.evaluate(() => isPlaying()), false);
});

test("a pasted script has its own title and clock, but an edit keeps both", async (t) => {
  const page = await open(t, `${NATIVE}#lesson=1`, LAPTOP);
  await perform(page, "+5 s");
  const before = await page.evaluate(() => now);
  await page.evaluate(() => showTool("script"));
  await page.locator("#text").press("Control+Home");
  await page.keyboard.type("#\n");
  await page.waitForFunction(() => runText === TEXT.value);
  assert.equal(await page.evaluate(() => now), before);
  assert.match(await page.locator("#kind").textContent(), /^Lesson 1/);

  await write(page, 'title = "Mine"\ncluster = { masters = 3, formed = true }\nscript.steps = ["kill 7000", "wait 40s"]');
  await settle(page);
  await page.locator("#title").getByText("Mine").waitFor();
  assert.equal(await page.locator("#kind").textContent(), "Scenario");
  assert.equal(await page.evaluate(() => now), 0);
});

test("a click on a node answers a challenge's question", async (t) => {
  const page = await open(t, `${NATIVE}#challenge=1.one-kill`, LAPTOP);
  await page.getByRole("button", { name: "Kill…", exact: true }).click();
  await page.getByText("Choose a node").waitFor();
  await nodeButton(page, "7001").click();
  await page.waitForFunction(() => TEXT.value.includes("kill 7001"));
  assert.match(await textOf(page), /kill 7001/);
  assert.ok(await cluster(page).locator(".inspector").isHidden());
});
