// Browser tests for playing, solving and sharing challenges. Run by `.ci/page`.

import assert from "node:assert/strict";
import { test } from "node:test";

import { NATIVE, assertFits, axeViolations, cluster, nodeButton } from "./browser.mjs";
import { open as openPlayground, settle, textOf } from "./browser.mjs";
import { firstFew } from "./size.mjs";
import { assertOneMoment } from "./truth.mjs";

const LAPTOP = { viewport: { width: 1280, height: 800 }, reducedMotion: "reduce" };
const PHONE = { viewport: { width: 390, height: 844 }, reducedMotion: "reduce", hasTouch: true };

const setslot = (node, slot, owner) => `${node}: cluster setslot… / ${slot} / ${owner}`;

// For each challenge: the allowed actions, the roles at the start, the clicks that solve it, and
// the roles at the moment of the win. `7000: Kill` is an entry in a node's menu, and the words
// after each `/` are the choices that follow it.
const CHALLENGES = {
  "one-kill": {
    tools: ["Kill…"],
    start: { 7001: /master/, 7004: /killed/ },
    clicks: ["7001: Kill"],
    won: { 7001: /killed/ },
  },
  "lost-write": {
    tools: ["Kill…", "Start…", "Cut one way…", "Cut both ways…"],
    start: { 7000: /master/, 7003: /replica/ },
    clicks: ["7000: Cut one way… / 7003", "+1 s", "7000: Kill"],
    won: { 7003: /master/ },
  },
  "no-copy": {
    tools: ["Kill…", "Start…"],
    start: { 7000: /master/, 7003: /replica/ },
    clicks: ["7000: Kill", "+1 s", "7000: Start"],
    won: { 7000: /master/, 7003: /replica/ },
  },
  "circle": {
    tools: ["cluster setslot…"],
    start: { 7002: /replica/, 7003: /replica/ },
    clicks: [setslot(7001, 16383, 7002)],
    won: { 7002: /replica/ },
  },
  "healthy-master": {
    tools: ["Cut one way…", "Cut both ways…"],
    start: { 7004: /master/, 7005: /master/ },
    clicks: ["7000: Cut one way… / 7004", "Cut one way… / 7000 / 7005"],
    won: { 7000: /master/ },
  },
  "no-heir": {
    tools: ["Kill…", "cluster forget…"],
    start: { 7000: /master/, 7003: /replica/ },
    clicks: ["7000: Kill", "7001: cluster forget… / 7000"],
    won: { 7000: /killed/, 7003: /replica/ },
  },
  "old-votes": {
    tools: ["cluster failover…"],
    start: { 7003: /replica/ },
    clicks: [
      ...["7003: cluster failover", "+1 s", "+1 s"],
      ...["7000: cluster failover", "+1 s", "+1 s"],
      "7003: cluster failover",
    ],
    won: { 7003: /master/ },
  },
  "comeback": {
    tools: ["Kill…", "Start…", "cluster bumpepoch…"],
    start: { 7000: /master/, 7003: /replica/ },
    clicks: ["7000: cluster bumpepoch", "7000: Kill", "+5 s", "+5 s", "+5 s", "7000: Start"],
    won: { 7000: /master/, 7003: /replica/ },
  },
  "two-seconds": {
    tools: ["Kill…", "Start…"],
    start: { 7000: /master/, 7003: /replica/ },
    clicks: ["7000: Kill", "+5 s", "+5 s", "7000: Start", "+1 s", "7003: Kill"],
    won: { 7000: /replica/, 7003: /killed/ },
  },
  "both-sides": {
    tools: ["Partition…", "cluster setslot…"],
    start: { 7004: /master/, 7005: /master/ },
    clicks: [
      "7000: Partition… / 7004 / 7005",
      ...[7000, 7004, 7005].map((node) => setslot(node, 0, 7004)),
      ...[7000, 7004, 7005].map((node) => setslot(node, 1, 7005)),
    ],
    won: { 7000: /master/, 7003: /master/ },
  },
};

const panel = (page) => page.locator("#task");
const verdict = (page) => panel(page).locator(".verdict");
const press = (within, name) => within.getByRole("button", { name, exact: true }).click();
const opened = (page, name) =>
  page.waitForFunction((name) => challenge?.name === name && challenge.drawn.length, name);

async function open(t, link, options = LAPTOP) {
  const page = await openPlayground(t, `${NATIVE}#challenge=${link}`, options);
  await opened(page, decodeURIComponent(link).split(".")[1]);
  return page;
}

// Performs an action. If `tools` is given, a node's menu must offer those that suit the node.
async function click(page, action, tools) {
  const [, node, names] = /^(?:(\d+): )?(.*)$/.exec(action);
  const [first, ...choices] = names.split(" / ");
  if (node) await nodeButton(page, node).click();
  if (node && tools) {
    const bare = (text) => text.replace("…", "");
    const menu = await cluster(page).locator(".menu").locator("button, select").allTextContents();
    assert.deepEqual(menu.map(bare), tools.map(bare).filter((tool) => (tool === "Start") === (first === "Start")));
  }
  await press(node ? cluster(page).getByRole("group", { name: `Actions for ${node}` }) : page, first);
  for (const choice of choices) await press(panel(page), choice);
  await settle(page);
  await assertOneMoment(page);
}

async function assertRoles(page, expected, message) {
  for (const [node, text] of Object.entries(expected)) {
    // The compact form shows the role without a word, so read the node's sheet.
    await nodeButton(page, node).click();
    const role = await cluster(page).locator(".inspector h2 span").textContent();
    await page.keyboard.press("Escape");
    assert.match(role, text, `${message}: ${node}`);
  }
}

// Runs in the page. Records every verdict that is on the screen before the moment that decides it.
function watchVerdicts() {
  window.earlyVerdicts = [];
  const check = () => {
    const shown = document.querySelector("#task .verdict");
    const decided = Math.min(challenge?.reviews.get(TEXT.value)?.decided, challenge?.end);
    if (shown && now < decided) earlyVerdicts.push([shown.textContent, now, decided]);
  };
  new MutationObserver(check).observe(document.body, { subtree: true, childList: true, characterData: true });
}

for (const [device, options] of Object.entries({ laptop: LAPTOP, phone: PHONE })) {
  test(`challenges can be solved by clicking on a ${device}`, async (t) => {
    const page = await open(t, "1.one-kill", options);
    await page.evaluate(watchVerdicts);
    const all = Object.entries(CHALLENGES);
    const challenges = options === PHONE ? firstFew(3, all) : all;
    for (const [name, { tools, start, clicks, won }] of challenges) {
      await opened(page, name);
      await assertOneMoment(page);
      await assertRoles(page, start, `${name} at the start`);
      await assertFits(page);
      const isScrolled = (body) => body.scrollHeight > body.clientHeight + 1;
      assert.ok(!(await page.locator("#task-body").evaluate(isScrolled)), `${name}: the task does not fit`);
      const offered = panel(page).getByRole("group", { name: "Allowed actions" }).getByRole("button");
      assert.deepEqual(await offered.allTextContents(), tools);
      assert.ok(await page.locator("#heal").isHidden());
      for (const action of clicks) {
        assert.equal(await verdict(page).count(), 0, `${name}: before ${action}`);
        await click(page, action, tools);
      }
      // Some goals are reached as soon as the node has executed the last command.
      if (!(await verdict(page).count())) await click(page, "Play the outcome");
      assert.match(await verdict(page).textContent(), /^Solved in \d steps?, matching the best/, name);
      await assertOneMoment(page);
      await assertRoles(page, won, `${name} at the win`);
      const labels = (await cluster(page).locator(".scene .label").allTextContents()).join();
      if (name === "one-kill" || name === "two-seconds") assert.match(labels, /not served.*not served/);
      if (name === "lost-write") assert.match(labels, /\d\d writes lost/);
      if (name !== challenges.at(-1)[0]) await panel(page).getByRole("link", { name: "Next challenge" }).click();
    }
    assert.deepEqual(await page.evaluate(() => earlyVerdicts), []);
    assert.deepEqual(await axeViolations(page), []);
  });
}

test("a failed attempt is played and explained, and rewinding removes the verdict", async (t) => {
  const page = await open(t, "1%2Elost-write%2E3");
  await page.getByText("The sender solved this in 3 steps.").waitFor();
  await press(panel(page), "Kill…");
  assert.deepEqual(await axeViolations(page), []);
  await click(page, "7000");
  assert.deepEqual(await axeViolations(page), []);
  await click(page, "Play the outcome");
  assert.match(await verdict(page).textContent(), /^Not yet/);
  const account = await panel(page).textContent();
  assert.match(account, /7003 replaced 7000 by election\. Service returned after [\d.]+ s\./);
  assert.match(account, /No acknowledged write was lost; the goal is at least 10\./);
  await assertRoles(page, { 7003: /master/ }, "after the failover");
  assert.deepEqual(await axeViolations(page), []);
  await click(page, "Previous step");
  assert.equal(await verdict(page).count(), 0);
  await click(page, "Remove kill 7000");
  assert.doesNotMatch(await textOf(page), /kill 7000/);
  // Dragging cuts a link, but cannot heal it, because the challenge does not allow that.
  for (let drags = 0; drags < 2; drags++) {
    await nodeButton(page, 7000).dragTo(nodeButton(page, 7003));
    await settle(page);
  }
  assert.deepEqual((await textOf(page)).match(/(cut|heal) 7000 <-> 7003/g), ["cut 7000 <-> 7003"]);
  for (const action of ["Play the outcome", "Back to my last step", "Kill… / Cancel", "Start over"]) {
    await click(page, action);
  }
  await page.evaluate(() => skip(100));
  await page.getByText("You made no move.").waitFor();
  await click(page, "Try again");
  assert.deepEqual([await verdict(page).count(), await page.evaluate(() => now)], [0, 0]);
});

test("the setup cannot be rewound, and typos and forbidden commands do not enter the attempt", async (t) => {
  const page = await open(t, "1.one-kill");
  await click(page, "Previous step");
  assert.equal(await page.evaluate(() => now), 5_000_000);
  const before = await textOf(page);
  const refusals = {
    "cluster forget 7001": /Ignored .*Unknown node 7001/,
    "clustr nodes": /Ignored .*unknown command/,
    "cluster delslots 0": /not allowed in this challenge/,
  };
  for (const [command, reason] of Object.entries(refusals)) {
    await page.locator("#command").fill(command);
    await page.locator("#command").press("Enter");
    await page.locator("#notice").getByText(reason).waitFor();
    assert.equal(await textOf(page), before);
  }
  await page.locator("#command").fill("cluster info");
  await page.locator("#command").press("Enter");
  await page.locator("#printed").getByText("cluster_state:ok").waitFor();
  for (const action of ["7001: Kill", "Play the outcome", "Share"]) await click(page, action);
  assert.match(await page.getByLabel("Link", { exact: true }).inputValue(), /#challenge=1\.one-kill\.1$/);
  await click(page, "Previous step");
  assert.equal(await verdict(page).count(), 0);
});

test("a win describes the player's run, labels the author's solution, and offers a replay", async (t) => {
  const page = await open(t, "1.lost-write");
  for (const action of ["+5 s", "7000: Kill", "+½ s", "7000: Start", "Play the outcome"]) await click(page, action);
  const [own, authors] = (await panel(page).textContent()).split("The author's solution");
  assert.match(own, /Solved in 2 steps.*7000 was killed/);
  assert.doesNotMatch(own, /promoted/);
  assert.match(authors, /cut 7000 -> 7003.*promoted/);

  await press(panel(page), "Copy a link that replays your steps");
  const link = await page.getByLabel("Link", { exact: true }).inputValue();
  const replay = await openPlayground(t, link, { ...LAPTOP, isolated: true });
  assert.match(await textOf(replay), /kill 7000.*start 7000/s);
  const unspaced = async (tab) => (await textOf(tab)).replaceAll(" ", "");
  assert.equal(await unspaced(replay), await unspaced(page));
});

test("a failed request is an error with a retry, and not a verdict", async (t) => {
  const page = await open(t, "1.one-kill");
  await page.route("**/engine?*", (route) => route.fulfill({ body: "a truncated reply" }));
  await page.evaluate(() => skip(100));
  await page.locator("#failure").getByText("The request failed").waitFor();
  assert.equal(await verdict(page).count(), 0);
  await page.unroute("**/engine?*");
  await press(page.locator("#failure"), "Retry");
  await panel(page).getByText("Not yet: You have not killed any node yet.").waitFor();
});

test("a stored attempt of an earlier release keeps its verdict, whatever else was edited", async (t) => {
  const stored = (replicas, step) =>
    `[cluster]\nmasters = 3\nreplicas-per-master = ${replicas}\nformed = true\n` +
    `[script]\nsteps = [\n  "${step}",\n  "wait 90s",\n]\n`;
  const attempts = [
    [stored(1, "after 1ms kill 7001"), /^Solved in 1 step/],
    [stored(0, "after 5s kill 7000"), /^Not yet/],
  ];
  for (const [text, expected] of attempts) {
    const session = `{ address: location.href, text: ${JSON.stringify(text)}, now: 1000 }`;
    const script = `sessionStorage.setItem("playground", JSON.stringify(${session}))`;
    const page = await open(t, "1.one-kill", { ...LAPTOP, script: `if (top === window) ${script}` });
    await click(page, "Play the outcome");
    assert.match(await verdict(page).textContent(), expected);
    await assertRoles(page, { 7004: /killed/ }, "the setup is restored");
  }
});

test("an invalid link reports the reason", async (t) => {
  const page = await openPlayground(t, `${NATIVE}#challenge=9.one-kill.1`);
  await page.getByText("this link was created by a newer version of the simulator").waitFor();
  await page.evaluate(() => (location.hash = "#challenge=1.pineapple"));
  await page.getByText("one of: one-kill, lost-write").waitFor();
});

test("a move has the same time in the list and in the account, which leaves out the setup", async (t) => {
  const page = await open(t, "1.healthy-master");
  for (const action of ["7000: Cut one way… / 7004", "Play the outcome"]) await click(page, action);
  await page.locator("#task .verdict").waitFor();
  const time = await page.locator(".challenge-moves .challenge-time").textContent();
  const account = await page.locator("#task .verdict + p").textContent();
  assert.ok(account.startsWith(`The link from 7000 to 7004 was cut at ${time}.`), `${time}: ${account}`);
});
