// Browser tests that work through every lesson at laptop, projector and phone sizes.

import assert from "node:assert/strict";
import { test } from "node:test";

import { cluster, open, perform } from "./browser.mjs";

// The test data for each lesson. `does` lists the actions in the lesson's task. `printed` matches
// the expected terminal output, and `says` matches the expected text in the viewer. A command with
// `until` is repeated until its output matches. `goal` lists the actions that reach the lesson's
// goal.
const FIVE = "+5 s";
const LESSONS = [
  { does: ["Kill 7000", { type: "7003> get b", until: /"hello"/ }], goal: ["Start over", "Kill 7003"] },
  {
    does: ["cut 7000 7001", FIVE, "7001> cluster nodes", "7002> cluster nodes"],
    printed: /:7000@17000 master,fail\? .*7002 cluster nodes(?!.*fail)/s,
    goal: ["Start over", "Cut off 7000", FIVE, FIVE],
  },
  { does: ["Kill 7000", "+1 s", "+1 s", "+1 s", "+1 s", "+1 s", "+1 s"], pattern: /served/ },
  { does: ["Kill 7000", "Kill 7001", FIVE, FIVE], goal: ["Start over", "Kill 7000", FIVE, FIVE, "Kill 7001"] },
  {
    does: ["Kill 7000", "Kill 7003", "7001> get c", FIVE, "7001> get c"],
    printed: /"hello".*CLUSTERDOWN The cluster is down/s,
    goal: ["Start over", "Kill 7003", "Kill 7004"],
  },
  {
    does: ["Start 7000", "+1 s", "7000> get b", "7000> redis-cli -c -p 7000 get b"],
    printed: /MOVED 3300 127\.0\.0\.1:7003.*"new"/s,
    goal: ["7004> cluster failover"],
  },
  { does: ["kill zone m2", FIVE, FIVE], goal: ["Start over", "7000> cluster failover", FIVE, "kill zone m2"] },
  { does: ["7000> debug sleep 6", "7000> set b new", FIVE, "7003> get b"], printed: /set b new\s*OK.*get b\s*"old"/s },
  { does: ["Kill 7000", "+½ s", "Start 7000", FIVE, "7000> dbsize", "7003> dbsize"], printed: /\(integer\) 0.*\(integer\) 0/s },
  {
    does: ["Cut off 7000", "7000> set b red", FIVE, "7000> set b green", "7003> set b blue", "Heal network", FIVE, "7003> get b"],
    printed: /red\s*OK.*green\s*\(error\) CLUSTERDOWN.*blue\s*OK.*"blue"/s,
  },
  {
    does: ["hold REPLICATION 7000 -> 7006", "7000> set b new; wait 1 1000", "kill 7000 7003", FIVE, FIVE, "7006> get b"],
    printed: /\(integer\) 1.*"old"/s,
  },
  {
    does: [
      ...["power-off zone east", FIVE, FIVE, "7003> cluster failover", FIVE, FIVE, "7003> cluster failover force", FIVE, FIVE],
      ...["7003> cluster failover takeover", "7005> cluster failover takeover"],
    ],
    pattern: /7005 master/,
  },
  { does: ["kill 7001", FIVE, "7002> cluster nodes"], printed: /:7000@17000 master [^:]* connected 0-5460/ },
];

// Runs playback briefly and stops it again.
async function watch(page) {
  const before = await page.evaluate(() => now);
  const live = page.locator("#live");
  await live.click();
  await page.waitForFunction((before) => now > before + 200_000, before);
  await live.click();
  assert.equal(await live.textContent(), "Run");
}

async function takeLesson(page, number, { does, printed, pattern, goal }) {
  // The first lesson is already open.
  if (number > 1) await page.locator("#lessons").selectOption({ index: number });
  await page.locator("#lesson h2").getByText(`${number}. `).waitFor();
  await page.locator("#lesson button").first().click();
  const task = await page.locator("#lesson .task").textContent();
  for (const action of does) {
    const { type = action, until } = action;
    // The lesson's task must mention every command and time skip that the test uses.
    const named = type.replace(/^\d+> /, "");
    if (/^\+|^[a-z-]+ [^\d]/.test(named)) assert.ok(task.includes(named), `the task of lesson ${number} should mention ${named}`);
    await perform(page, type);
    for (let attempt = 1; until && !until.test(await page.locator("#printed pre").last().textContent()); attempt++) {
      assert.ok(attempt < 15, `${number}: ${type} never gave the expected output`);
      await perform(page, type);
    }
  }
  if (printed) assert.match(await page.locator("#printed").textContent(), printed, `lesson ${number}`);
  if (pattern) await cluster(page).locator("body").getByText(pattern).first().waitFor();
  await watch(page);
  await perform(page, "7005> ping");
  if (!goal) return;
  await page.getByRole("button", { name: "Show the answer" }).click();
  await page.getByRole("button", { name: "Check my solution" }).waitFor();
  for (const action of goal) await perform(page, action);
  await page.getByRole("button", { name: "Check my solution" }).click();
  await page.waitForFunction(() => [...document.querySelectorAll("#lesson .feedback")].at(-1).textContent);
  assert.equal(await page.locator("#lesson .feedback").last().textContent(), "Goal reached.", `lesson ${number}`);
}

const SCREENS = {
  "a laptop": { viewport: { width: 1280, height: 800 } },
  "a projector": { viewport: { width: 1024, height: 768 } },
  "a phone": { viewport: { width: 390, height: 844 }, hasTouch: true, isMobile: true },
};
for (const [screen, options] of Object.entries(SCREENS)) {
  test(`on ${screen}, every lesson's instructions give the expected result`, async (t) => {
    const page = await open(t, undefined, options);
    for (const [index, lesson] of LESSONS.entries()) await takeLesson(page, index + 1, lesson);
  });
}

