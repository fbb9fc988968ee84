// Accessibility tests of the playground: keyboard use, screen readers, contrast and presentation
// mode. Run by `.ci/page`, which installs axe-core in TOOLS.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { card, cluster, open, perform, headline } from "./browser.mjs";

const AXE = readFileSync(join(process.env.TOOLS, "node_modules", "axe-core", "axe.min.js"), "utf8");

// Returns the serious and critical axe-core violations in the page and its iframe.
async function axeViolations(page) {
  const found = [];
  for (const frame of page.frames()) {
    await frame.evaluate(AXE);
    const { violations } = await frame.evaluate(() => axe.run(document, { iframes: false, resultTypes: ["violations"] }));
    const bad = violations.filter(({ impact }) => ["serious", "critical"].includes(impact));
    found.push(...bad.map(({ id, nodes }) => `${id}: ${nodes.map(({ target }) => target.join(" ")).join(", ")}`));
  }
  return found;
}

const SCREENS = {
  "a laptop": { viewport: { width: 1280, height: 800 } },
  "a laptop in dark mode": { viewport: { width: 1280, height: 800 }, colorScheme: "dark" },
  "a phone": { viewport: { width: 390, height: 844 }, hasTouch: true, isMobile: true },
};
for (const [screen, options] of Object.entries(SCREENS)) {
  test(`on ${screen}, axe-core finds no serious violations`, async (t) => {
    const page = await open(t, undefined, options);
    await card(page, "7000").click();
    assert.deepEqual(await axeViolations(page), []);
    await perform(page, "Kill 7000");
    // Check each phase: unanswered ping, PFAIL and FAIL.
    for (const seconds of ["+1 s", "+1 s", "+5 s"]) {
      await perform(page, seconds);
      assert.deepEqual(await axeViolations(page), []);
    }
  });
}

test("a node can be killed by keyboard, and focus returns to its card", async (t) => {
  const page = await open(t);
  await card(page, "7000").focus();
  await page.keyboard.press("Enter");
  await page.keyboard.press("Tab");
  assert.equal(await cluster(page).locator(":focus").textContent(), "Kill");
  await page.keyboard.press("Escape");
  assert.equal(await cluster(page).locator(":focus b").first().textContent(), "7000");
  await page.keyboard.press("Enter");
  await page.keyboard.press("Enter");
  await page.keyboard.press("Tab");
  await page.keyboard.press("Enter");
  await cluster(page).getByText(/^7000 is killed/).waitFor();
  assert.equal(await cluster(page).locator(":focus b").first().textContent(), "7000");
  await page.keyboard.press("PageDown");
  assert.match(await headline(page), /flags? 7000 as PFAIL/);
});

test("matrix cells have labels for screen readers", async (t) => {
  const page = await open(t);
  await perform(page, "Kill 7000");
  await perform(page, "+5 s");
  await cluster(page).getByRole("cell", { name: "7001 has FAIL set for 7000" }).waitFor({ state: "attached" });
});

test("presentation mode enlarges captions and flags", async (t) => {
  const page = await open(t, undefined, { viewport: { width: 1280, height: 800 } });
  await perform(page, "Kill 7000");
  await page.evaluate(() => seek(now + 2_800_000));
  await page.keyboard.press("h");
  const sizeOf = (name) => cluster(page).locator(name).first().evaluate((it) => parseFloat(getComputedStyle(it).fontSize));
  assert.ok((await sizeOf(".what")) >= 800 / 16, "caption size");
  assert.ok((await sizeOf(".chip")) >= 800 / 30, "flag size");
  // No badge may be clipped by its card.
  const cut = await cluster(page).locator(".stage").evaluate((stage) =>
    [...stage.querySelectorAll(".chip")].filter((chip) => {
      const [inner, outer] = [chip, chip.closest(".card")].map((part) => part.getBoundingClientRect());
      return inner.bottom > outer.bottom || inner.right > outer.right;
    }).length,
  );
  assert.equal(cut, 0);
  await page.keyboard.press("h");
  assert.ok((await sizeOf(".what")) < 800 / 16);
});
