// Tests the timeout experiment in a browser.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";

import { NATIVE, axeViolations, cluster, openPage, textOf } from "./browser.mjs";

const sim = (args) => execFileSync(process.env.SIM, args, { encoding: "utf8" });
const complete = (page) => page.locator("#tradeoff-sentence[aria-busy=false]").waitFor({ timeout: 180_000 });
const sentence = (page) => page.locator("#tradeoff-sentence").textContent();
const slider = (page, name) => page.getByRole("slider", { name });
const commandOf = async (page) => (await page.locator("#tradeoff-command").textContent()).split(" ").slice(1);
const seconds = (us) => (us === null ? "never" : (Math.round(us / 1e5) / 10).toFixed(1));

// Asserts that the table shows the results of the command on the page, and returns those results.
async function assertMatchesCommand(page) {
  await complete(page);
  const records = sim([...(await commandOf(page)), "--format", "json"]).trim().split("\n").map(JSON.parse);
  const points = records.filter(({ type }) => type === "point");
  const expected = points.flatMap((point) => [
    `${seconds(point.detection_median_us)} (${seconds(point.detection_p10_us)}–${seconds(point.detection_p90_us)})`,
    `${point.undetected} / ${point.unreplaced}`,
    `${point.per_hour} (${Math.round(point.per_hour_low)}–${Math.round(point.per_hour_high)})`,
  ]);
  assert.deepEqual(await page.locator("#tradeoff-table td").allTextContents(), expected);
  return points;
}

async function assertFitsAndIsAccessible(page) {
  for (const [width, height, colorScheme] of [[390, 844, "dark"], [1280, 800, "light"]]) {
    await page.setViewportSize({ width, height });
    await page.emulateMedia({ colorScheme });
    await page.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))));
    const overflowing = await page.evaluate(() =>
      [document.documentElement, $("tradeoff-table"), $("tradeoff-chart")]
        .filter((part) => part.scrollWidth > part.clientWidth || part.scrollHeight > part.clientHeight)
        .map((part) => part.id || "page"),
    );
    assert.deepEqual(overflowing, [], `${width}x${height}`);
    assert.deepEqual(await axeViolations(page), []);
  }
}

test("the experiment shows the numbers of its command, and opens a false failover", async (t) => {
  const page = await openPage(t, `${NATIVE}#experiment`, { isolated: true, viewport: { width: 1280, height: 800 } });
  const points = await assertMatchesCommand(page);
  await assertFitsAndIsAccessible(page);

  await t.test("the slider and the points select a timeout", async () => {
    await slider(page, "Node timeout").press("ArrowRight");
    const { detection_median_us: median, per_hour } = points.find(({ timeout_us }) => timeout_us === 3e6);
    assert.match(await sentence(page), RegExp(`of 3 s, .* after ${seconds(median)} s .* ${per_hour} times an hour`));
    await page.locator('[data-timeout="15000000"] .target').click();
    assert.match(await sentence(page), /of 15 s, .* no live master was replaced in 30 minutes/);
    assert.equal(await slider(page, "Node timeout").getAttribute("aria-valuetext"), "15 s");
    assert.equal(await page.getByRole("link", { name: "Watch a false failover" }).count(), 0);
  });

  await t.test("the link opens the run that the command prints", async () => {
    await slider(page, "Node timeout").press("Home");
    const args = ["--timeouts", "500ms", "--seed", `${points[0].example_seed}`, "--print-scenario", "pauses"];
    const expected = sim([...(await commandOf(page)), ...args]);
    await page.getByRole("link", { name: "Watch a false failover" }).press("Enter");
    await cluster(page).locator(".node-button").first().waitFor();
    assert.equal(await textOf(page), expected);
    await page.goBack();
    await page.locator("#tradeoff-sentence", { hasText: "of 500 ms" }).waitFor();
  });

  await t.test("crashes that are never detected are reported", async () => {
    await slider(page, "Pauses").press("Home");
    await slider(page, "Jitter").press("End");
    const [shortest] = await assertMatchesCommand(page);
    assert.equal((await commandOf(page)).join(" "), "tradeoff --jitter 2s --pause 0s");
    assert.equal(shortest.detection_median_us, null);
    assert.match(await sentence(page), new RegExp(`${shortest.undetected} of 30 crashes went undetected`));
    assert.equal(await page.locator("#tradeoff-chart .never").count(), 1);
    await page.getByRole("button", { name: "Show table" }).press("Enter");
    await page.getByRole("table").waitFor();
    await assertFitsAndIsAccessible(page);
  });
});
