// Accessibility tests of the playground: keyboard use, screen readers, contrast and presentation
// mode. Run by `.ci/page`, which installs axe-core in TOOLS.

import assert from "node:assert/strict";
import { test } from "node:test";

import { NATIVE, axeViolations, cluster, headline, nodeButton, open, perform, settle, withTool, write } from "./browser.mjs";

const SCREENS = {
  "a laptop": { viewport: { width: 1280, height: 800 } },
  "a phone": { viewport: { width: 390, height: 844 }, hasTouch: true, isMobile: true },
};
for (const [screen, options] of Object.entries(SCREENS)) {
  test(`on ${screen}, axe-core finds no serious violations in light or dark mode`, async (t) => {
    const page = await open(t, undefined, { ...options, reducedMotion: "reduce" });
    async function check(state) {
      for (const colorScheme of ["light", "dark"]) {
        await page.emulateMedia({ colorScheme });
        assert.deepEqual(await axeViolations(page), [], `${state}, ${colorScheme}`);
      }
    }
    if (options.isMobile) await perform(page, "Continue");
    await nodeButton(page, "7000").click();
    await check("a question and a node's menu");
    await page.getByRole("button", { name: "7003, its replica" }).click();
    await settle(page);
    for (const action of ["Kill 7000", "7001> cluster nodes", "+1 s", "+1 s", "7001> cluster nodes"]) {
      await perform(page, action);
    }
    await check("failure flags in the terminal");
    await perform(page, "Answer");
    await check("the answer");
    await perform(page, "Check");
    await perform(page, "Check my solution");
    await page.getByText("Not yet").waitFor();
    await perform(page, "Common commands");
    await check("a verdict and the command menu");
    for (const tool of ["Settings", "Glossary"]) await withTool(page, tool, () => check(tool));
    await write(page, "nonsense");
    await page.locator("#share").click();
    await page.locator("#notice").waitFor();
    await check("the editor with an error, and a notice");
    await page.locator("#pick").click();
    await check("the picker");
  });
}

test("a lesson can be followed with the Enter key alone", async (t) => {
  const page = await open(t, undefined, { reducedMotion: "reduce" });
  await page.getByRole("button", { name: "7003, its replica" }).focus();
  for (let press = 0; press < 6; press++) {
    await page.keyboard.press("Enter");
    await settle(page);
  }
  assert.match(await page.locator("#task .verdict").textContent(), /^You were right/);
});

test("a node can be killed by keyboard, and focus returns to the node", async (t) => {
  const page = await open(t);
  await nodeButton(page, "7000").focus();
  await page.keyboard.press("Enter");
  await page.keyboard.press("Tab");
  assert.equal(await cluster(page).locator(":focus").textContent(), "Kill");
  await page.keyboard.press("Escape");
  assert.equal(await cluster(page).locator(":focus").getAttribute("aria-label"), "7000");
  await page.keyboard.press("Enter");
  await page.keyboard.press("Tab");
  await page.keyboard.press("Enter");
  await cluster(page).getByText(/^7000 is killed/).waitFor();
  assert.equal(await cluster(page).locator(":focus").getAttribute("aria-label"), "7000");
  await page.keyboard.press("PageDown");
  assert.match(await headline(page), /flags? 7000 as PFAIL/);
});

test("matrix cells have labels for screen readers", async (t) => {
  const page = await open(t);
  await perform(page, "Kill 7000");
  await perform(page, "+5 s");
  await cluster(page).getByRole("button", { name: "Details" }).click();
  await cluster(page).getByRole("cell", { name: "7001 has FAIL set for 7000" }).waitFor({ state: "attached" });
});

test("presentation mode enlarges captions and flags", async (t) => {
  const page = await open(t, undefined, { viewport: { width: 1280, height: 800 } });
  await perform(page, "Kill 7000");
  await page.evaluate(() => seek(now + 2_800_000));
  await page.keyboard.press("h");
  const sizeOf = (name) => cluster(page).locator(name).first().evaluate((it) => parseFloat(getComputedStyle(it).fontSize) * (it.getScreenCTM?.().a ?? 1));
  assert.ok((await sizeOf(".what")) >= 800 / 16, "caption size");
  assert.ok((await sizeOf(".badge:is(.pfail, .fail) text")) >= 800 / 30, "flag size");
  // No badge may be clipped.
  const cut = await cluster(page).locator(".stage").evaluate((stage) =>
    [...stage.querySelectorAll(".badge")].filter((badge) => {
      const [inner, outer] = [badge, stage].map((part) => part.getBoundingClientRect());
      return inner.bottom > outer.bottom || inner.right > outer.right;
    }).length,
  );
  assert.equal(cut, 0);
  await page.keyboard.press("h");
  assert.ok((await sizeOf(".what")) < 800 / 16);
});

test("after a kill by keyboard, Space runs and stops the clock, and Enter opens the node", async (t) => {
  const page = await open(t, `${NATIVE}#sandbox`, { reducedMotion: "reduce" });
  const inspector = cluster(page).locator(".inspector");
  await nodeButton(page, "7000").press("Enter");
  await inspector.getByRole("button", { name: "Kill", exact: true }).press("Enter");
  await settle(page);
  for (const label of ["Stop", "Run"]) {
    await page.keyboard.press("Space");
    await page.locator("#live").getByText(label).waitFor();
    assert.ok(await inspector.isHidden());
  }
  await page.keyboard.press("Enter");
  assert.equal(await inspector.locator("h2 b").textContent(), "7000");

  // A node that the user has tabbed to is an ordinary button.
  for (const key of ["Escape", "Tab", "Space"]) await page.keyboard.press(key);
  await inspector.waitFor();
});
