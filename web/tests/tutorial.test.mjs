// Does the tutorial in the empty sandbox, once by typing and once with the controls.

/* global ENGINE, TEXT, isPlaying, now, runResult, seek -- These run in the playground's document. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";

import { NATIVE, NEEDS_WASM, WASM, assertFits, axeViolations, clickAction, cluster, nodeButton } from "./browser.mjs";
import { open, perform, settle, textOf } from "./browser.mjs";
import { everyNth } from "./size.mjs";
import { parseTable } from "./truth/cluster-nodes.mjs";

const LAPTOP = { viewport: { width: 1280, height: 800 }, reducedMotion: "reduce" };
const PHONE = { viewport: { width: 390, height: 664 }, reducedMotion: "reduce", hasTouch: true };
const PROMPT = /^(127\.0\.0\.1:\d+> |not connected> |(?:Can I|How many|What is|Do you want).*?[:?] (?=\w+$)|Source node #\d: )(.*)$/;

// Splits the transcript of the tutorial into the typed lines, each with its prompt and its output.
function tutorialExchanges() {
  const transcript = execFileSync(process.env.SIM, ["run", "@tutorial"], { encoding: "utf8" });
  const exchanges = [];
  let current = null;
  for (const line of transcript.split("\n")) {
    const [, prompt, typed] = /^(\$ )(.*)$/.exec(line) ?? PROMPT.exec(line) ?? [];
    if (typed) exchanges.push((current = { prompt, typed, output: [] }));
    else if (prompt || line.startsWith("# ")) current = null;
    else current?.output.push(line);
  }
  return exchanges;
}

// Removes what depends on the time: timestamps, message counters and the dots of a wait. The order of the
// nodes is that of a randomly seeded hash table.
const comparable = (lines) =>
  lines
    .filter((line) => !/^(cluster_stats_messages|\.*$)/.test(line))
    .map((line) => line.trimEnd().replace(/ - \d+ \d+ /, " - "))
    .sort();

async function type(page, line) {
  await page.locator("#command").fill(line);
  await page.locator("#command").press("Enter");
  await settle(page);
}

const notice = (page) => page.locator("#notice p").textContent();
const lastEntry = (page, part) => page.locator(`#printed > :last-child > ${part}`).textContent();

async function wait(page, seconds) {
  for (let passed = 0; passed < seconds; passed += 5) await page.locator("#jumps button").last().dispatchEvent("click");
  await settle(page);
}

// Asserts that the picture agrees with each running node's CLUSTER NODES, and returns its summary. The
// commands run in a copy of the session.
async function checkedPicture(page) {
  const replies = await page.evaluate(async () => {
    const { text } = await ENGINE.ask({ ask: "act", text: TEXT.value, at: now, step: "on all cluster nodes", lasts: runResult.ended });
    const { commands } = await ENGINE.ask({ ask: "run", name: "copy", text });
    return commands.filter(({ at }) => at >= now).map(({ printed }) => printed);
  });
  const tables = replies.map((reply) => parseTable(reply));
  const members = tables.find(({ own }) => own.slots.length)?.entries ?? [];
  const drawn = await cluster(page).locator(".node-button").evaluateAll((buttons) =>
    buttons.map(({ ariaLabel, dataset }) => ({ port: ariaLabel, ...dataset })),
  );

  for (const { port, membership, role, slots } of drawn) {
    const listed = members.find((entry) => entry.port === port);
    const entry = tables.find(({ own }) => own.port === port)?.own ?? listed;
    assert.equal(membership, listed ? "member" : "outside", port);
    if (!entry) continue;
    const ranges = entry.slots.map((range) => range.split("-").map(Number));
    assert.equal(Number(slots), ranges.reduce((sum, [first, last = first]) => sum + last - first + 1, 0), port);
    assert.equal(role, entry.flags.includes("master") ? "master" : "replica", port);
    const isDrawnDown = await cluster(page).locator(`.node[data-node="${port}"].crashed`).count();
    assert.equal(isDrawnDown > 0, entry.flags.includes("fail"), port);
  }
  const summary = ({ port, membership, role, slots }) => `${port} ${membership === "outside" ? "-" : role === "master" ? slots : role}`;
  return drawn.map(summary).sort().join(", ");
}

async function typeTutorial(t, address) {
  const page = await open(t, `${address}#sandbox=empty`, LAPTOP);
  const started = await page.locator("#printed b").allTextContents();
  const exchanges = tutorialExchanges();
  assert.ok(exchanges.length > 50);

  const pictures = [];
  for (const { prompt, typed, output } of exchanges) {
    if (started.includes(prompt + typed)) {
      // The sandbox has started this server for the student.
      started.splice(started.indexOf(prompt + typed), 1);
      continue;
    }
    if (prompt !== "$ ") {
      assert.equal(await page.locator("#question").textContent(), prompt);
    } else if (typed.startsWith("redis-cli")) {
      await wait(page, 10);
      pictures.push(await checkedPicture(page));
    }

    await type(page, typed);
    assert.equal(await notice(page), "", typed);
    // The crash report takes longer than a command's second.
    if (typed === "debug segfault") await wait(page, 5);
    assert.equal(await lastEntry(page, "b"), prompt + typed);
    assert.deepEqual(comparable((await lastEntry(page, "pre")).split("\n")), comparable(output), typed);
  }

  await wait(page, 10);
  pictures.push(await checkedPicture(page));
  assert.deepEqual(pictures.filter((picture, index) => picture !== pictures[index - 1]), [
    "7000 -, 7001 -, 7002 -, 7003 -",
    "7000 5461, 7001 5462, 7002 5461, 7003 -",
    "7000 5461, 7001 5462, 7002 5461, 7003 0",
    "7000 5451, 7001 5462, 7002 5461, 7003 10",
    "7000 5441, 7001 5462, 7002 5461, 7003 20",
    "7000 5451, 7001 5462, 7002 5461, 7003 10",
    "7000 5461, 7001 5462, 7002 5461, 7003 0",
    "7000 5461, 7001 5462, 7002 5461, 7003 -",
  ]);
}

test("the tutorial's commands give its replies", (t) => typeTutorial(t, NATIVE));
test("the tutorial's commands give its replies on WebAssembly", NEEDS_WASM, (t) => typeTutorial(t, WASM));

// Fills in the open dialog, runs it, and lets the cluster converge.
async function confirm(page, choices = {}) {
  const dialog = page.locator("#operation");
  for (const [label, value] of Object.entries(choices)) {
    const field = dialog.getByLabel(label, { exact: true });
    await (label === "Slots" ? field.fill(value) : field.selectOption(value));
  }
  await dialog.getByRole("button", { name: "Run" }).click();
  await settle(page);
  assert.equal(await notice(page), "");
  await assertFits(page, await lastEntry(page, "b"));
  await wait(page, 10);
}

async function operate(page, title, choices) {
  await page.locator("#task-actions").getByRole("button", { name: title }).click();
  await confirm(page, choices);
}

async function sendFromMenu(page, command) {
  await page.locator("#toggle-commands").click();
  await page.locator("#command-list").getByRole("button", { name: command, exact: true }).click();
  await settle(page);
  return lastEntry(page, "pre");
}

async function clickTutorial(t, address, device) {
  const page = await open(t, `${address}#sandbox=empty`, device);
  assert.match(await sendFromMenu(page, "set b new"), /CLUSTERDOWN Hash slot not served/);
  await operate(page, "Create the cluster");
  assert.equal(await checkedPicture(page), "7000 5461, 7001 5462, 7002 5461, 7003 -");
  assert.equal(await sendFromMenu(page, "set b new"), "OK\n");

  for (const [action, reply] of [["Kill 7002", /CLUSTERDOWN The cluster is down/], ["Start 7002", /"new"/]]) {
    await perform(page, action);
    await page.keyboard.press("Escape");
    await wait(page, 15);
    await checkedPicture(page);
    await page.locator("#port").selectOption("7000");
    assert.match(await sendFromMenu(page, "get b"), reply);
  }

  await operate(page, "Add a node");
  assert.equal(await checkedPicture(page), "7000 5461, 7001 5462, 7002 5461, 7003 0");
  await operate(page, "Move slots", { From: "7000", Slots: "10" });
  assert.equal(await checkedPicture(page), "7000 5451, 7001 5462, 7002 5461, 7003 10");
  await operate(page, "Remove a node");
  assert.equal(await checkedPicture(page), "7000 5461, 7001 5462, 7002 5461, 7003 -");

  const commands = await page.locator("#printed b").allTextContents();
  const operations = commands.flatMap((line) => /^\$ redis-cli --cluster (\S+)/.exec(line)?.[1] ?? []);
  assert.deepEqual(operations, ["create", "add-node", "reshard", "reshard", "del-node"]);
  assert.equal(commands.at(-1), "$ redis-cli --cluster del-node 127.0.0.1:7000 548e9ebb259255e2d7e76ec9fa92c25803ebb172");
}

test("the controls do the tutorial on a phone", (t) => clickTutorial(t, NATIVE, PHONE));
test("the controls do the tutorial on WebAssembly", NEEDS_WASM, (t) => clickTutorial(t, WASM, LAPTOP));

test("a node's menu adds a replica on a new server, also with a password", async (t) => {
  const page = await open(t, `${NATIVE}#sandbox`, LAPTOP);
  for (const key of ["config.requirepass", "config.masterauth"]) {
    await page.evaluate(`enqueue(() => change({ ask: "set", key: "${key}", value: "se cret" }))`);
  }
  await clickAction(page, "7001", "Cluster…");
  await clickAction(page, "7001", "Add a replica");
  assert.deepEqual(await axeViolations(page), []);
  await confirm(page);
  assert.match(await lastEntry(page, "pre"), /New node added correctly/);
  assert.equal(await nodeButton(page, "7006").getAttribute("data-role"), "replica");
});

test("a click answers with an ID, output appears as it is produced, and Ctrl-C leaves the rest unmoved", async (t) => {
  const page = await open(t, `${NATIVE}#sandbox`, PHONE);
  await type(page, "redis-cli --cluster reshard 127.0.0.1:7000");
  await type(page, "300");
  await nodeButton(page, "7001").tap();
  assert.match(await page.locator("#command").inputValue(), /^[0-9a-f]{40}$/);
  await assertFits(page, "a prompt");
  await page.locator("#command").press("Enter");
  await settle(page);
  for (const answer of ["ID of 7000", "done"]) await sendFromMenu(page, answer);
  const before = await page.evaluate(() => now);
  assert.match(await sendFromMenu(page, "yes"), /Moving slot 299 /);

  await page.evaluate((at) => seek(at), before + 100_000);
  assert.match(await lastEntry(page, "pre"), /^Moving slot 0 [^]*\(not finished: the clock is stopped\)/);
  assert.doesNotMatch(await lastEntry(page, "pre"), /slot 299/);
  await page.locator("#interrupt").click();
  await settle(page);
  await wait(page, 5);
  const slots = Number(await nodeButton(page, "7001").getAttribute("data-slots"));
  assert.ok(slots > 5462 && slots < 5762, `${slots} slots`);
});

test("a session names the node that keeps it waiting, and goes on once that is resumed", async (t) => {
  const page = await open(t, `${NATIVE}#sandbox`, LAPTOP);
  for (const line of ["redis-cli -p 7000", "pause 7000", "ping"]) await type(page, line);
  assert.equal(await lastEntry(page, "pre"), "(no reply yet: 7000 is paused)\n");
  await type(page, "dbsize");
  assert.match(await notice(page), /waiting for a reply/);

  for (const line of ["resume 7000", "dbsize"]) await type(page, line);
  assert.equal(await lastEntry(page, "pre"), "(integer) 0\n");
  await type(page, "exit");
  assert.ok(await page.locator("#port").isVisible());
});

test("while the clock runs, a prompt appears at once, and a long reshard is played quickly", async (t) => {
  const page = await open(t, `${NATIVE}#sandbox`, { ...LAPTOP, reducedMotion: "no-preference" });
  await type(page, "redis-cli --cluster reshard 127.0.0.1:7000 --cluster-from {7000.id} --cluster-to {7001.id} --cluster-yes");
  assert.match(await page.locator("#question").textContent(), /^How many slots/);
  await type(page, "5461");
  assert.equal(await nodeButton(page, "7001").getAttribute("data-slots"), "10923");
  assert.ok(await page.evaluate(() => isPlaying()));
});

test("a running node accepts commands at the end of each built-in scenario", async (t) => {
  const page = await open(t, `${NATIVE}#sandbox`, LAPTOP);
  const library = await page.evaluate("LIBRARY.scenarios.filter(({ is_slow }) => !is_slow).map(({ name }) => name)");
  for (const name of new Set(["tutorial", "start", "add_node", "remove_node", "reshard", ...everyNth(40, library)])) {
    await page.evaluate((name) => (location.hash = `#scenario=${name}`), name);
    await page.waitForFunction(`openedHash === "#scenario=${name}" && session`);
    await settle(page);
    // A run that fails cannot go on.
    const node = await page.evaluate(`
      seek(runResult.ending === "done" ? runResult.ended : runResult.ended - 1e6);
      viewer.nodeStates().find(({ up, activity }) => up && !activity)?.name`);
    if (!node) continue;
    await page.locator("#port").selectOption(node);
    await type(page, "ping");
    assert.equal(await notice(page), "", name);
    assert.match(await page.locator("#printed > div").filter({ hasText: / ping/ }).last().textContent(), /PONG|NOAUTH/, name);
  }
});

test("an action in the past names the later step that it contradicts, and can replace it", async (t) => {
  const page = await open(t, `${NATIVE}#sandbox`, LAPTOP);
  for (const action of ["+5 s", "Kill 7000"]) await perform(page, action);
  await page.evaluate(() => seek(1e6));
  await clickAction(page, "7000", "Kill");
  await settle(page);
  assert.match(await notice(page), /the later step after \S+ kill 7000 impossible/);

  await page.getByRole("button", { name: "Discard the later steps" }).click();
  await settle(page);
  assert.equal((await textOf(page)).match(/kill 7000/g).length, 1);
  assert.equal(await cluster(page).locator('.node[data-node="7000"].crashed').count(), 1);
});

test("each fault has an opposite, also while the clock stands still", async (t) => {
  const page = await open(t, `${NATIVE}#sandbox`, LAPTOP);
  const original = await textOf(page);
  const pairs = [["Slow down 7000", "Speed up 7000"], ["Pause 7001", "Resume 7001"], ["Cut off 7002", "Heal network"]];
  for (const action of pairs.flat()) await perform(page, action);
  assert.equal(await textOf(page), original);

  for (const [fault, repair] of pairs) for (const action of [fault, "+1 s", repair]) await perform(page, action);
  assert.equal((await textOf(page)).match(/"after /g).length, 6);
  assert.equal(await page.evaluate(() => runResult.ending), "done");
});

test("each quick click on a jump counts", async (t) => {
  const page = await open(t, `${NATIVE}#sandbox`, LAPTOP);
  const before = await page.evaluate(() => now);
  await page.getByRole("button", { name: "+5 s" }).click({ clickCount: 4 });
  await settle(page);
  assert.equal((await page.evaluate(() => now)) - before, 20e6);
});

test("Start over runs the clock again, and offers to restore the changes", async (t) => {
  const page = await open(t, `${NATIVE}#sandbox`, { ...LAPTOP, reducedMotion: "no-preference" });
  await perform(page, "Kill 7000");
  await page.getByRole("button", { name: "Start over" }).click();
  await page.getByRole("button", { name: "Restore my changes" }).waitFor();
  assert.ok(await page.evaluate(() => isPlaying()));
  await page.getByRole("button", { name: "Restore my changes" }).click();
  await page.waitForFunction(() => TEXT.value.includes("kill 7000"));
});
