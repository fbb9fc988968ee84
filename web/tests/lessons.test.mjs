// Browser tests that complete every lesson by clicking only, on a laptop and on a phone.

import assert from "node:assert/strict";
import { test } from "node:test";

import { NATIVE, assertFits, cluster, clickAction, drawnNode, nodeButton, open, perform, pick, settle, textOf } from "./browser.mjs";
import { firstFew } from "./size.mjs";
import { assertOneMoment } from "./truth.mjs";

// The test data for each lesson. `guess` is the correct prediction. `shows` has one pattern per
// action of the experiment, which confirms what the lesson's next sentence says about the screen.
// `check` is the correct answer or a list of clicks that reaches the goal, and `explored` matches
// the screen after all buttons in the last stage have been pressed.
const FIVE = "+5 s";
const SERVED = /All slots are served/;
const LESSONS = [
  {
    guess: "7003, its replica",
    shows: [/No node has noticed/, /MOVED 3300 127.0.0.1:7000$/, /7003=master/, /"hello"$/],
    check: ["Kill 7003"],
    explored: /:7003@17003 master .* 0-5460/,
  },
  {
    guess: "nothing: it stays a master",
    shows: [/7000=master/, /PFAIL/, /:7000@17000 master,fail\? /, /7002 cluster nodes(?!.*fail)/],
    check: ["Cut off 7000"],
    explored: /All nodes are healthy/,
  },
  {
    guess: "b for about 4 seconds, c for about one",
    shows: [/7000 is killed/, /^(?!.*\bFAIL)/, /\bFAIL.*7003=replica/, SERVED],
    check: "no",
    explored: /7003=master/,
  },
  {
    guess: "nothing",
    shows: [/7000 and 7001/, /PFAIL/, /^(?!.*\bFAIL).*7003=replica 7004=replica/],
    check: ["Kill 7000", FIVE, FIVE, "Kill 7001"],
    explored: SERVED,
  },
  {
    guess: "CLUSTERDOWN",
    shows: [/7000 \(master.* and 7003/, /"hello"$/, /\bFAIL/, /CLUSTERDOWN The cluster is down$/],
    check: ["Kill 7003", "Kill 7004"],
    explored: /7003=replica/,
  },
  {
    guess: "a replica of 7003",
    shows: [/7003=master/, /7000=replica/, /MOVED 3300 127.0.0.1:7003$/, /7003=master.*"new"$/],
    check: ["7004> cluster failover"],
    explored: /7000=master/,
  },
  {
    guess: "no, the cluster goes down and stays so",
    shows: [/7001.* and 7003/, /PFAIL.*7000=replica/, /7000=replica.*7004=replica/],
    check: ["7000> cluster failover", FIVE, "kill zone m2"],
    explored: SERVED,
  },
  {
    guess: "old",
    shows: [/no reply yet: .*\)$/, /set b new\(no reply yet: .*\)$/, /7003=master.*set b newOK$/, /"old"$/],
    check: "less than 2 seconds",
    explored: /7003=master.*debug sleep 5OK$/,
  },
  {
    guess: "0",
    shows: [
      ...[/7000 is killed/, /^(?!.*FAIL)/, /^(?!.*FAIL)/, /7000=master/],
      ...[/7000 dbsize\(integer\) 0$/, /7003 dbsize\(integer\) 0$/],
    ],
    check: "100",
    explored: /\(integer\) 100$/,
  },
  {
    guess: "OK, and the write is lost",
    shows: [
      ...[/7000=master/, /redOK$/, /7003=master/, /CLUSTERDOWN/, /blueOK$/],
      ...[/7000=master.*7003=master/, /7000=replica/, /^All nodes are healthy.*"blue"$/],
    ],
    check: "white",
    explored: /set b redOK$/,
  },
  {
    guess: "no",
    shows: [/7006=replica/, /wait 1 1000 \(integer\) 1 /, /7000 \(master.* and 7003/, /7006=master/, /"old"$/],
    check: "yes",
    explored: /wait 2 1000 \(integer\) 1 /,
  },
  {
    guess: "nothing",
    shows: [
      ...[/7003=replica/, /7003=replica/, /failoverOK$/, /7003=replica/, /forceOK$/, /7003=replica/],
      ...[/7003=master/, /All slots are served.*7005=master/],
    ],
    check: "any one of them",
    explored: /7000=master.*7003=master/,
  },
  {
    guess: "7000 has all of them",
    shows: [/7001 is killed/, /7004=master/, /:7000@17000 master [^:]* connected 0-5460/],
    check: "some slots have moved, and one has to be repaired",
    explored: SERVED,
  },
];

// Runs in the playground's document. Returns the caption, each node's role and the last command.
function describeScreen() {
  const all = (selector) => [...FRAME.contentDocument.querySelectorAll(selector)];
  const role = (node) => `${node.dataset.node}=${/master|replica/.exec(node.getAttribute("class"))}`;
  const parts = [...all(".what, .why").map((part) => part.textContent), ...all(".node").map(role).sort()];
  return [...parts, $("printed").lastElementChild?.textContent].join(" ").replace(/\s+/g, " ").trim();
}

// Runs in the playground's document. Returns true if the last command's flag needs no scrolling.
function isFlagVisible() {
  const outer = $("printed").getBoundingClientRect();
  const box = $("printed").lastElementChild.querySelector(".flag").getBoundingClientRect();
  return box.height > 0 && box.top >= outer.top && box.bottom <= outer.bottom;
}

const taskButton = (page, name) => page.locator("#task").getByRole("button", { name, exact: true });
const primary = (page) => page.locator("#task .primary");
const taskText = (page) => page.locator("#task-body").textContent();

async function verify(page) {
  await settle(page);
  const place = `${await page.locator("#kind").textContent()}: ${await taskText(page)}`;
  await assertFits(page, place);
  await assertOneMoment(page);
  assert.equal(await page.locator("#notice p").textContent(), "", place);
}

async function click(page, target) {
  await target.click();
  await verify(page);
}

// Performs one action of a goal with the node menus, the command menu or a button.
async function clickGoalAction(page, action) {
  const [, node, command] = /^(\d+)> (.*)$/.exec(action) ?? [];
  if (command) await clickAction(page, node, "Send a command");
  if (/^[A-Z]/.test(action)) await perform(page, action).then(() => verify(page));
  else await click(page, page.getByRole("button", { name: command ?? action, exact: true }));
}

async function takeLesson(page, number, { guess, shows, check, explored }) {
  await page.locator("#kind").getByText(`Lesson ${number} of`).waitFor();
  await verify(page);
  if (await taskButton(page, "Continue").count()) await click(page, primary(page));
  await click(page, taskButton(page, guess));
  for (const pattern of shows) {
    await click(page, primary(page));
    assert.match(await page.evaluate(describeScreen), pattern, `lesson ${number}: ${await taskText(page)}`);
    if (/fail\\\?/.test(pattern.source)) assert.ok(await page.evaluate(isFlagVisible));
  }
  await click(page, taskButton(page, "Show the answer"));
  assert.match(await taskText(page), /^You were right.*Measured over \d+ runs/s);
  await click(page, primary(page));
  if (Array.isArray(check)) {
    for (const action of check) await clickGoalAction(page, action);
    await taskButton(page, "Check my solution").click();
    await page.locator("#task .verdict").waitFor();
    assert.ok(await page.evaluate(() => now === runResult.ended), "the picture should show the judged moment");
    await verify(page);
  } else {
    await click(page, taskButton(page, check));
    assert.ok(await page.locator("#task .answer").isVisible(), `lesson ${number} should give a reason`);
  }
  assert.match(await page.locator("#task .verdict").textContent(), /^(Goal reached|Correct)/, `lesson ${number}`);
  await click(page, taskButton(page, "Explore further"));
  for (const action of await page.locator("#task .inline").all()) await click(page, action);
  assert.match(await page.evaluate(describeScreen), explored, `lesson ${number}`);
  await primary(page).click();
}

const LAPTOP = { viewport: { width: 1280, height: 800 } };
const PHONE = { viewport: { width: 390, height: 844 }, hasTouch: true, isMobile: true };

for (const [screen, options] of Object.entries({ "a laptop": LAPTOP, "a phone": PHONE })) {
  test(`on ${screen}, lessons can be completed by clicking`, async (t) => {
    const page = await open(t, NATIVE, { ...options, reducedMotion: "reduce" });
    assert.equal(await page.evaluate(() => LIBRARY.lessons.length), LESSONS.length);
    const lessons = options === PHONE ? firstFew(3, LESSONS) : LESSONS;
    for (const [index, lesson] of lessons.entries()) await takeLesson(page, index + 1, lesson);
    const next = lessons.length < LESSONS.length ? `Lesson ${lessons.length + 1} of` : "Challenge 1";
    await page.locator("#kind").getByText(next).waitFor();
  });
}

test("a wrong answer to a check gets the right one, with its reason", async (t) => {
  const page = await open(t, `${NATIVE}#lesson=11`, { ...PHONE, viewport: { width: 390, height: 664 }, reducedMotion: "reduce" });
  await perform(page, "Check");
  await click(page, taskButton(page, "no"));
  assert.match(await taskText(page), /^Not quite\. The answer is: yes\.7000 applies a write and replies OK before WAIT starts/);
});

test("the nodes, the sentence and the input fit beside a keyboard and in landscape", async (t) => {
  const page = await open(t, `${NATIVE}#lesson=2`, { ...PHONE, reducedMotion: "reduce" });
  await perform(page, "Observe");
  for (let step = 0; step < 2; step++) await click(page, primary(page));
  await perform(page, "7001> cluster nodes");
  for (const [width, height, isTyping] of [[390, 480, true], [390, 664], [844, 390], [768, 1024], [1024, 768]]) {
    await page.setViewportSize({ width, height });
    await page.locator("#command")[isTyping ? "focus" : "blur"]();
    await assertFits(page, `${width}x${height}`);
    assert.ok(await page.locator(".sentence").isVisible());
    assert.ok(await page.evaluate(isFlagVisible), `${width}x${height}`);
  }
});

test("a lesson withdraws its text when the picture shows another moment", async (t) => {
  const page = await open(t, NATIVE, LAPTOP);
  await perform(page, "Observe");
  // The lesson also accepts its steps from the node's menu and the terminal.
  for (const action of ["Kill 7000", "7003> get b"]) await perform(page, action);
  const [sentence, text] = [await taskText(page), await textOf(page)];
  assert.match(sentence, /^7003 still redirects/);
  for (const leave of [() => perform(page, "Kill 7001"), () => page.locator("#back").click()]) {
    await leave();
    assert.match(await taskText(page), /^You are exploring/);
    await perform(page, "Back to the lesson");
    assert.deepEqual([await taskText(page), await textOf(page)], [sentence, text]);
  }
  // A wait is played, and the next sentence appears only when it is over.
  await page.locator("#speed").fill("0");
  await click(page, primary(page));
  assert.match(await taskText(page), /^At first nothing happens/);
  await perform(page, "Skip ahead");
  assert.match(await taskText(page), /^The cluster has changed/);
  assert.match(await drawnNode(page, "7003").textContent(), /master/);
});

test("a played wait stops at the moment that the next sentence describes", async (t) => {
  const page = await open(t, `${NATIVE}#lesson=9`, LAPTOP);
  await perform(page, "Observe");
  await click(page, primary(page));
  const before = await page.evaluate(() => now);
  await primary(page).click();
  await page.getByText("Restart the node").waitFor();
  assert.deepEqual(await page.evaluate(() => [now, isPlaying()]), [before + 500_000, false]);
});

test("a goal offers only allowed actions, and its verdict waits for the picture", async (t) => {
  const page = await open(t, `${NATIVE}#lesson=2`, LAPTOP);
  await perform(page, "Check");
  await nodeButton(page, "7000").click();
  assert.doesNotMatch(await cluster(page).locator(".menu").textContent(), /Kill|Pause|Restart/);
  await perform(page, "Cut off 7000");
  await taskButton(page, "Check my solution").click();
  const firstSight = await page.waitForFunction(`$("task").querySelector(".verdict") && (${describeScreen})()`);
  assert.match(await firstSight.jsonValue(), /7003=master/);
  assert.match(await taskText(page), /Goal reached/);
  await page.keyboard.press("Home");
  assert.doesNotMatch(await taskText(page), /Goal reached/);
});

test("a miss is one sentence, and a win describes the run and offers a replay", async (t) => {
  const page = await open(t, `${NATIVE}#lesson=1`, { ...LAPTOP, reducedMotion: "reduce" });
  const verdict = page.locator("#task .verdict");
  for (const action of ["Check", "Cut off 7004", "Check my solution"]) await perform(page, action);
  assert.equal(await verdict.textContent(), "Not yet: You have not killed any node yet.");

  for (const action of ["Start over", "Kill 7004", "Check my solution"]) await perform(page, action);
  await verdict.getByText("Goal reached.").waitFor();
  assert.match(await taskText(page), /7004 was killed/);
  await taskButton(page, "Copy a link that replays your steps").click();
  const link = await page.getByLabel("Link", { exact: true }).inputValue();
  assert.equal(await textOf(await open(t, link, { ...LAPTOP, isolated: true })), await textOf(page));
});

test("a failed request never becomes a verdict", async (t) => {
  const page = await open(t, `${NATIVE}#lesson=1`, { ...LAPTOP, reducedMotion: "reduce" });
  async function failThenRetry(name, problem) {
    await page.route("**/engine?*", (route) => route.fulfill({ body: "a truncated reply" }));
    await taskButton(page, name).click();
    await page.locator("#task").getByText(problem).waitFor();
    assert.equal(await page.locator("#task .verdict").count(), 0);
    await page.unroute("**/engine?*");
    await taskButton(page, name).click();
    await page.locator("#task .problem").waitFor({ state: "detached" });
  }

  await failThenRetry("7003, its replica", "Your answer could not be checked");
  await perform(page, "Answer");
  assert.match(await taskText(page), /^You were right/);
  for (const action of ["Check", "Kill 7004"]) await perform(page, action);
  await failThenRetry("Check my solution", "Your solution could not be checked");
  assert.match(await taskText(page), /Goal reached/);
});

test("lessons 11 to 13 draw the stalled link, the zones and the migration", async (t) => {
  const page = await open(t, `${NATIVE}#lesson=11`, LAPTOP);
  const drawn = (selector) =>
    cluster(page).locator(selector).evaluateAll((all) => all.map(({ dataset }) => Object.values(dataset).join(" ")));
  for (const action of ["7000> hold REPLICATION 7000 -> 7006", "7000> set b new"]) await perform(page, action);
  assert.deepEqual(await drawn(".transfer.stalled"), ["7000 7006"]);
  await perform(page, "7000> release 7000 -> 7006");
  assert.deepEqual(await drawn(".transfer"), []);

  await pick(page, "The second data centre");
  assert.deepEqual(await drawn(".zone-region"), ["7000 7002 7004", "7001 7003 7005"]);

  await pick(page, "Half of the keys have moved");
  assert.deepEqual(await drawn(".transfer.migration"), ["7000 7001"]);
  await perform(page, "Kill 7001");
  assert.deepEqual(await drawn(".transfer"), []);
});
