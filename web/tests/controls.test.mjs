// Browser tests of the controls: double clicks, shortcuts, the terminal, the node menu and the picker.

/* global ENGINE, isPlaying, now, runResult, seek -- These run in the playground's document. */

import assert from "node:assert/strict";
import { test } from "node:test";

import { NATIVE, WASM, assertFits, axeViolations, clickAction, cluster, freezeClock, nodeButton } from "./browser.mjs";
import { open, openPage, perform, pick, settle, textOf } from "./browser.mjs";
import * as pages from "./pages.mjs";
import { everyNth, firstFew } from "./size.mjs";

const ADDRESS = WASM || NATIVE;
const LAPTOP = { viewport: { width: 1280, height: 800 }, reducedMotion: "reduce" };
const PHONE = { viewport: { width: 390, height: 844 }, reducedMotion: "reduce", hasTouch: true, isMobile: true };

const openSandbox = (t, options = LAPTOP) => open(t, `${ADDRESS}#sandbox`, options);
const timeOf = (page) => page.evaluate(() => now);
const lastOutput = (page) => page.locator("#printed pre").last().textContent();
const menuButton = (page, name) => cluster(page).locator(".menu").getByRole("button", { name, exact: true });
const tourStep = (page, step) => page.locator(`#tour-screen[data-step="${step}"]:not([hidden])`).waitFor();

async function centreOf(locator) {
  const { x, y, width, height } = await locator.boundingBox();
  return { x: x + width / 2, y: y + height / 2 };
}

// Returns a function that clicks or taps a point, `afterMs` after its previous call. The events carry their own
// times, so the page can catch up between the halves of a double click on a machine of any speed.
async function pointerOf(page, { hasTouch }) {
  const session = await page.context().newCDPSession(page);
  let timestamp = Date.now() / 1000;
  return async (point, afterMs, clickCount = 1) => {
    timestamp += afterMs / 1000;
    if (hasTouch) {
      await session.send("Input.dispatchTouchEvent", { type: "touchStart", touchPoints: [point], timestamp });
      await session.send("Input.dispatchTouchEvent", { type: "touchEnd", touchPoints: [], timestamp });
    } else {
      for (const type of ["mousePressed", "mouseReleased"]) {
        await session.send("Input.dispatchMouseEvent", { type, ...point, button: "left", clickCount, timestamp });
      }
    }
    await page.evaluate(() => new Promise(requestAnimationFrame));
    await settle(page);
  };
}

test("a running node's reply is shown although the clock is stopped", async (t) => {
  const page = await openSandbox(t);
  await page.evaluate('enqueue(() => change({ ask: "set", key: "network.client-latency", value: "200ms..350ms" }))');
  const replies = [["ping", /^PONG/], ["set c 1; get c; get c", /"1".*"1"/s], ["cluster nodes", /myself,master/]];
  for (const [command, reply] of firstFew(3, Array(4).fill(replies).flat())) {
    await perform(page, `7001> ${command}`);
    assert.match(await lastOutput(page), reply);
  }
  const slow = await page.evaluate(() => runResult.commands.filter(({ at, until }) => until - at > 1e6).length);
  assert.ok(slow > 0, "some reply should take more than a second");

  // The reply of a paused node is known too, but the clock must not skip the pause.
  await perform(page, "pause 7001 for 3s");
  const before = await timeOf(page);
  await perform(page, "7001> ping");
  assert.equal(await lastOutput(page), "(no reply yet: 7001 is paused)\n");
  assert.ok((await timeOf(page)) - before < 1_010_000);
  await perform(page, "+5 s");
  assert.equal(await lastOutput(page), "PONG\n");

  await perform(page, "7002> ping");
  await page.evaluate(() => seek(runResult.commands.at(-1).at));
  assert.equal(await lastOutput(page), "(no reply yet: the clock is stopped)\n");
});

test("only a bare semicolon separates commands", async (t) => {
  const page = await openSandbox(t);
  for (const [value, stored] of [["'a;b'", '"a;b"'], ['"c;d"', '"c;d"'], [`"it's"`, `"it's"`], [`'e";f'`, '"e\\";f"']]) {
    await perform(page, `7000> set b ${value}; get b`);
    assert.ok((await lastOutput(page)).includes(`> get b\n${stored}\n`), await lastOutput(page));
  }
  await perform(page, "7000> set b 'a;b'");
  assert.equal(await lastOutput(page), "OK\n");
});

test("the space bar runs and stops the clock after a click, but presses a button that Tab has reached", async (t) => {
  const page = await openSandbox(t);
  async function space() {
    await page.keyboard.press("Space");
    await settle(page);
    return page.evaluate(() => isPlaying());
  }

  // The engine is still busy with the kill when the key is pressed.
  await page.locator("#live").click();
  await page.evaluate(() => {
    const { ask } = ENGINE;
    const released = new Promise((resolve) => (window.release = resolve));
    ENGINE.ask = (request) => released.then(() => ask.call(ENGINE, request));
  });
  await clickAction(page, "7000", "Kill");
  await page.keyboard.press("Space");
  await page.evaluate(() => window.release());
  await settle(page);
  assert.match(await textOf(page), /kill 7000/);
  assert.equal(await page.evaluate(() => isPlaying()), false);
  assert.deepEqual([await space(), await space()], [true, false]);
  assert.ok(await cluster(page).locator(".inspector").isHidden());

  for (const control of ["#speed", "#live", "#jumps button"]) {
    await page.locator(control).first().click();
    await settle(page);
    const wasPlaying = await page.evaluate(() => isPlaying());
    assert.equal(await space(), !wasPlaying, control);
    if (!wasPlaying) await space();
  }

  await page.keyboard.press("Tab");
  const before = await timeOf(page);
  assert.equal(await space(), false);
  assert.equal(await timeOf(page), before + 1_000_000);
});

for (const [device, options] of Object.entries({ "click": LAPTOP, "tap": PHONE })) {
  test(`a double ${device} acts once in the playground, except on a jump`, async (t) => {
    const page = await openSandbox(t, options);
    const press = await pointerOf(page, options);
    const jump = await centreOf(page.getByRole("button", { name: "+1 s" }));
    await press(jump, 0);
    await press(jump, 200, 2);
    assert.equal(await timeOf(page), 2_000_000);

    // The sheet opens under the pointer.
    const text = await textOf(page);
    const replica = await centreOf(nodeButton(page, "7003"));
    await press(replica, 2000);
    await press(replica, 200, 2);
    assert.equal(await textOf(page), text);
    assert.ok(await cluster(page).locator(".inspector").isVisible());

    // The sheet uncovers the timeline or a node.
    const kill = await centreOf(menuButton(page, "Kill"));
    await press(kill, 2000);
    const at = await timeOf(page);
    await press(kill, 200, 2);
    assert.match(await textOf(page), /kill 7003/);
    assert.equal(await timeOf(page), at);
    assert.ok(await cluster(page).locator(".inspector").isHidden());
  });

  test(`a double ${device} skips no step of the tour`, async (t) => {
    const page = await openPage(t, `${ADDRESS}#tour=9`, options);
    const press = await pointerOf(page, options);
    for (const step of [9, 26, 31]) {
      await page.goto(`${ADDRESS}#tour=${step}`);
      await tourStep(page, step);
      const next = await centreOf(page.locator("#tour-actions .primary"));
      await press(next, 2000);
      await tourStep(page, step + 1);
      await press(next, 200, 2);
      await page.evaluate(() => ENGINE.last.then(() => new Promise(setTimeout)));
      const shown = await page.locator("#tour-screen").evaluate(({ dataset }) => [dataset.step, dataset.state]);
      assert.deepEqual(shown, [`${step + 1}`, "over"]);
    }
  });
}

test("a double click still selects a word", async (t) => {
  const page = await openSandbox(t);
  await page.locator("#command").fill("cluster nodes");
  await page.locator("#command").dblclick({ position: { x: 25, y: 15 } });
  const selected = await page.locator("#command").evaluate((input) => [input.selectionStart, input.selectionEnd]);
  assert.deepEqual(selected, [0, "cluster".length]);
});

test("the keyboard chooses which link to cut, and healing is offered only while it is cut", async (t) => {
  const page = await openSandbox(t);
  const text = await textOf(page);
  await nodeButton(page, "7000").click();
  await menuButton(page, "Cut link to…").focus();
  for (const key of ["ArrowDown", "Enter", "ArrowDown"]) await page.keyboard.press(key);
  await settle(page);
  assert.equal(await textOf(page), text);
  await menuButton(page, "Cancel").click();
  for (const key of ["Enter", "Tab", "Enter"]) await page.keyboard.press(key);
  await settle(page);
  assert.match(await textOf(page), /cut 7000 <-> 7002/);

  async function offers() {
    await nodeButton(page, "7001").click();
    const found = [await page.locator("#heal").isVisible(), await menuButton(page, "Heal network").isVisible()];
    await page.keyboard.press("Escape");
    return found;
  }
  await perform(page, "+5 s");
  assert.deepEqual(await offers(), [true, true]);
  await perform(page, "Heal network");
  assert.deepEqual(await offers(), [false, false]);
  await perform(page, "Slow down 7000");
  assert.deepEqual(await offers(), [false, false]);
  await perform(page, "isolate 7000 for 3s");
  assert.deepEqual(await offers(), [true, true]);
  await perform(page, "+5 s");
  assert.deepEqual(await offers(), [false, false]);
});

test("Escape and a button leave the presentation mode", async (t) => {
  const page = await openSandbox(t);
  const exit = cluster(page).getByRole("button", { name: "Exit (Esc)" });
  assert.ok(await exit.isHidden());
  for (const leave of [() => page.keyboard.press("Escape"), () => exit.click()]) {
    await page.keyboard.press("h");
    await nodeButton(page, "7000").click();
    // The first Escape only closes the sheet.
    await page.keyboard.press("Escape");
    assert.ok((await page.locator("#top").isHidden()) && (await exit.isVisible()));
    await leave();
    assert.ok(await page.locator("#top").isVisible());
  }
});

test("the picker groups and searches its entries", async (t) => {
  const page = await openSandbox(t, PHONE);
  const links = () => page.locator("#catalogue a").evaluateAll((all) => all.map(({ hash }) => hash));
  await page.locator("#pick").click();
  assert.deepEqual(await page.locator("#catalogue h3").allTextContents(), [
    ...["Free play", "Lessons", "Challenges", "Examples"],
    ...["Known bugs", "Bugs of later versions", "Redis's own tests"],
  ]);
  await page.getByRole("button", { name: "Bugs of later versions" }).click();
  assert.match(await page.locator(":focus").getAttribute("href"), /^#scenario=later\//);

  await page.keyboard.type("TWELVE ten");
  assert.deepEqual(await links(), ["#lesson=4"]);
  assert.equal(await page.locator("#catalogue li").getAttribute("value"), "4");
  await page.locator("#picker-search").fill("<b>zebra");
  assert.equal(await page.locator("#picker-status").textContent(), "Nothing matches “<b>zebra”.");
  assert.deepEqual(await axeViolations(page), []);
  await page.locator("#picker-search").fill("@hears_itself");
  assert.deepEqual(await links(), ["#scenario=found/hears_itself"]);

  for (const key of ["Enter", "Enter"]) await page.keyboard.press(key);
  await page.locator("#title").getByText("its own stale PING").waitFor({ state: "attached" });
  await pick(page, "Ten of twelve");
  assert.match(await page.locator("#kind").textContent(), /^Lesson 4/);
});

test("the picker offers only scenarios that run", async (t) => {
  const page = await openSandbox(t);
  const offered = page.locator('#catalogue a[href^="#scenario="]');
  const names = await offered.evaluateAll((all) => all.map(({ hash }) => hash.split("=")[1]));
  const { scenarios } = await page.evaluate(() => ENGINE.ask({ ask: "library" }));
  const omitted = scenarios.map(({ name }) => name).filter((name) => !names.includes(name) && !/^lessons\//.test(name));
  assert.deepEqual(omitted, ["antirez_partitions"]);

  for (const name of everyNth(40, names)) {
    const mistakes = await page.evaluate(async (name) => {
      const { text } = await ENGINE.ask({ ask: "open", name });
      return (await ENGINE.ask({ ask: "run", name, text })).mistakes;
    }, name);
    assert.equal(mistakes, undefined, name);
  }
});

test("the Tour link continues the tour, also after a reload", async (t) => {
  const page = await openPage(t, `${ADDRESS}#tour=22`, LAPTOP);
  await page.getByRole("link", { name: "Playground →" }).click();
  await page.getByRole("link", { name: "Tour", exact: true }).click();
  await page.waitForURL(/#tour=22$/);
  await page.getByRole("link", { name: "Experiment with the timeout" }).click();
  await page.reload();
  await page.getByRole("link", { name: "Tour", exact: true }).click();
  await tourStep(page, 22);

  await tourStep(await openPage(t, `${ADDRESS}#tour`, LAPTOP), 1);
});

test("a lesson's wait takes the time on its button", async (t) => {
  const page = await open(t, `${ADDRESS}#lesson=3`, { viewport: LAPTOP.viewport, isolated: true });
  for (const action of ["Observe", "Kill 7000"]) await perform(page, action);
  for (const name of ["Let 2 s pass", "Skip ahead"]) {
    await page.getByRole("button", { name }).waitFor();
    // A slow machine must not finish the wait before it is skipped.
    await page.locator("#speed").fill("0");
    await page.getByRole("button", { name }).click();
    await settle(page);
  }
  await page.locator("#speed").fill("6");
  await freezeClock(page);

  const before = await timeOf(page);
  await page.getByRole("button", { name: "Let 1.5 s pass" }).click();
  await page.clock.runFor(1000);
  assert.ok(await page.evaluate(() => isPlaying()));
  await page.clock.runFor(700);
  await page.getByRole("button", { name: "Let 2 s pass" }).waitFor();
  assert.equal(await timeOf(page), before + 1_500_000);
});

test("on a phone, Undo is at hand, and a page's milestones are tall enough to tap", async (t) => {
  const sandbox = await openSandbox(t, PHONE);
  const text = await textOf(sandbox);
  await perform(sandbox, "Kill 7000");
  await assertFits(sandbox, "the playback bar with Undo");
  await perform(sandbox, "Undo");
  assert.equal(await textOf(sandbox), text);

  const page = await pages.open(t, pages.write("@node_down", "node_down"), PHONE);
  const milestone = page.locator(".names button:visible").last();
  const { x, y } = await centreOf(milestone);
  const covers = (y) => milestone.evaluate((button, point) => document.elementFromPoint(...point) === button, [x, y]);
  assert.deepEqual([await covers(y - 20), await covers(y + 12), await covers(y - 60)], [true, true, false]);
  const before = await pages.headline(page);
  await page.touchscreen.tap(x, y - 20);
  assert.notEqual(await pages.headline(page), before);
});

test("on a phone, a node's sheet shows its last messages without scrolling", async (t) => {
  const page = await openSandbox(t, PHONE);
  await perform(page, "+5 s");
  await nodeButton(page, "7003").click();
  await cluster(page).getByRole("button", { name: "Messages", exact: true }).click();
  const last = cluster(page).locator(".recent .sent button").last();
  await last.waitFor();
  assert.ok(await last.evaluate((button) => button.getBoundingClientRect().bottom <= innerHeight));

  await cluster(page).locator(".inspector .close").click();
  await perform(page, "Kill 7003");
});

test("the arrow keys step after a click on a page's link", async (t) => {
  const page = await pages.open(t, pages.write("@node_down", "node_down"), LAPTOP);
  await page.locator("#link").click();
  const before = await pages.headline(page);
  await page.keyboard.press("ArrowRight");
  assert.notEqual(await pages.headline(page), before);
});
