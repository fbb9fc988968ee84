// Checks the membership, the open slots and the activities in the picture against the nodes' own replies.

/* global showRuns -- This runs in the page. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";

import { NATIVE, evaluateJson, measureCpu } from "./browser.mjs";
import { directory, open, write } from "./pages.mjs";
import { IS_EXTENDED } from "./size.mjs";
import { membershipErrors, parseTable, tableErrors } from "./truth/cluster-nodes.mjs";

const ROUNDS_MAX = IS_EXTENDED ? 200 : 16;
/** No probe takes longer, in microseconds, even if its reply waits for a save of nodes.conf. */
const PROBE_MAX = 4000;
const SHARDS = "cluster = { masters = 3, replicas-per-master = 1, formed = true }";
const SLOW_BUS = [7000, 7001, 7002].map((port) => `delay ${port} <-> ${port + 1} 7006 150ms`);
const ADD_NODE = ["start 7006", "wait 1s", "redis-cli --cluster add-node 127.0.0.1:7006 127.0.0.1:7000", "wait 8s"];
const reshard = (slots, from = "{7000.id}") =>
  `redis-cli --cluster reshard 127.0.0.1:7000 --cluster-from ${from} --cluster-to {7006.id} --cluster-slots ${slots} --cluster-yes`;

const withSpare = (steps, cluster = SHARDS) => `config.cluster-node-timeout = 3000
network.latency = "80us..120us"
${cluster}
node = [{ port = 7006 }]
script.steps = ${JSON.stringify(steps)}`;

function pageOf(name, text) {
  const file = join(directory, `${name}.toml`);
  writeFileSync(file, text);
  return write(file, name);
}

// Like `pageOf`, but with the playground's data, which also has the creation of a cluster.
async function playgroundPageOf(name, text) {
  const ask = async (request) => {
    const options = { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(request) };
    return (await fetch(new URL("/engine?life-cycle", NATIVE), options)).json();
  };
  const [{ html }, { page }] = [await ask({ ask: "viewer" }), await ask({ ask: "run", name, text })];
  const file = join(directory, `${name}.html`);
  writeFileSync(join(directory, `${name}.toml`), text);
  writeFileSync(file, `${html}<script type="application/json">${JSON.stringify(page).replaceAll("<", "\\u003c")}</script>`);
  return pathToFileURL(file).href;
}

// Runs in the page. Returns the picture at a time, and the sheet of one node or the summaries of all.
function readNodes(at, port) {
  const viewer = showRuns.current;
  const [view] = viewer.views;
  const all = (root, selector) => [...root.querySelectorAll(selector)];
  const sheetOf = (name, selector) => {
    view.inspector.draw(view.state, view.run.data.nodes.findIndex((node) => node.name === name));
    return document.querySelector(`.inspector ${selector}`).textContent;
  };
  viewer.seek(at);
  const nodes = viewer.nodeStates().map((node) => {
    const drawn = document.querySelector(`.node[data-node="${node.name}"]`);
    return {
      ...node,
      button: { ...document.querySelector(`.node-button[title="${node.name}"]`).dataset },
      classes: [...drawn.classList],
      tags: all(drawn, ".label").map((tag) => tag.textContent),
      summary: port ? "" : sheetOf(node.name, "h2 span"),
    };
  });
  return {
    nodes,
    listing: port && sheetOf(port, ".cluster-nodes"),
    arrows: all(document, ".transfer.migration").map(({ dataset }) => `${dataset.from} ${dataset.to}`),
    progress: all(document, ".transfer-labels text").map((line) => line.textContent).join(" "),
    description: document.querySelector(".scene").getAttribute("aria-label"),
  };
}

const screenAt = (page, at, port) => evaluateJson(page, `(${readNodes})(${at}, ${JSON.stringify(port)})`);

async function show(page, address) {
  await page.goto(address);
  // Without a layout, the picture has its default size, and is much cheaper to draw.
  await page.addStyleTag({ content: "main { display: none !important; }" });
  return evaluateJson(page, `showRuns.current.views.map(({ run }) => ({ ...run.data, changes: run.slotChanges }))[0]`);
}

const spread = (items, count) => items.filter((_, index) => index % Math.ceil(items.length / count) === 0);

// Returns times in milliseconds, shortly after the changes of membership and while slots are open.
function probeTimes({ events, changes, ended }) {
  const millis = (list) => [...new Set(list.map(({ at }) => Math.ceil(at / 1000) + 1))];
  const joins = millis(events.filter(({ is }) => ["membership", "down", "promoted"].includes(is)));
  const starts = millis(events.filter(({ is }) => is === "identity")).map((at) => at + 100);
  const moves = millis(changes.filter(({ is }) => is === "migrating" || is === "importing")).map((at) => at - 1);
  const times = [...starts, ...spread(joins, ROUNDS_MAX), ...spread(moves, ROUNDS_MAX / 2), Math.floor(ended / 1000) - 50];
  return [...new Set(times)].sort((a, b) => a - b);
}

// Returns the replies to the probes, each with the time at which its probe started.
function repliesOf(name, { nodes, requests }, times) {
  const options = { encoding: "utf8", maxBuffer: 1 << 26, stdio: "pipe" };
  const output = execFileSync(process.env.SIM, ["run", join(directory, `${name}.toml`), "--format", "json"], options);
  const records = output.trim().split("\n").map((line) => JSON.parse(line));
  const replies = records.filter(({ type, text }, index) => type === "output" && text.includes("myself") && records[index + 1].background);
  const answered = requests.filter(({ at, reply }) => times.includes(at / 1000) && /^\w{40} /.test(reply?.first_line));
  assert.equal(replies.length, answered.length);
  return replies.map(({ text }) => {
    const table = parseTable(text);
    const [{ at }] = answered.splice(answered.findIndex(({ node }) => nodes[node].name === table.own.port), 1);
    return { at, table };
  });
}

// Sends CLUSTER NODES to all nodes at the interesting times of a scenario, and compares the page with the replies.
// Returns the states of membership and the number of open slots that were compared, and the run.
async function compareWithReplies(page, name, text) {
  const plain = await show(page, await playgroundPageOf(name, text));
  const times = probeTimes(plain);
  const ports = plain.nodes.filter(({ id }) => id).map((node) => node.name);
  const probes = times.flatMap((at) => ports.map((port) => `"after ${at}ms redis-cli -p ${port} cluster nodes",`));
  // The probes print too, and shift the random latencies.
  const probed = text
    .replace(/^ *"expect .*\n/gm, "")
    .replace(/,?\s*\]\s*$/, ', "wait 10s"]')
    .replace(/steps = \[/, (start) => start + probes.join("\n"));
  const run = await show(page, await playgroundPageOf(name, probed));
  const replies = repliesOf(name, run, times);
  const changesIn = (from, to) => [...run.events, ...run.changes].filter(({ at }) => from < at && at <= to);

  let openSlots = 0;
  for (const { at, table } of replies) {
    // The node executed the command at some time before its reply arrived.
    let errors;
    for (const time of new Set([at, ...changesIn(at, at + PROBE_MAX).map((change) => change.at)])) {
      errors = tableErrors(await screenAt(page, time, table.own.port), table);
      if (!errors.length) break;
    }
    assert.deepEqual(errors, [], `${name} at ${at} µs`);
    openSlots += table.own.slots.filter((field) => field.startsWith("[")).length;
  }

  const states = new Set();
  for (const start of times.map((at) => at * 1000)) {
    const end = start + PROBE_MAX;
    const round = replies.filter(({ at }) => at === start);
    const tables = new Map(round.map(({ table }) => [table.own.port, table]));
    const screen = await screenAt(page, start);
    const isChanging = changesIn(start, end).some(({ is }) => ["known", "forgotten", "membership", "up"].includes(is));
    if (isChanging || screen.nodes.some(({ name, up }) => up && !tables.has(name))) continue;

    assert.deepEqual(membershipErrors(screen, tables), [], `${name} at ${start} µs`);
    for (const { membership } of screen.nodes) states.add(membership);
  }
  return { states: [...states].sort(), openSlots, run: plain };
}

function historyOf({ events, nodes }, name) {
  const changes = events.filter(({ is, node }) => is === "membership" && nodes[node].name === name);
  return changes.map(({ membership }) => membership.status).filter((status, index, all) => status !== all[index - 1]);
}

for (const [name, port, history] of [
  ["start", "7000", []],
  ["add_node", "7003", ["joining", "member"]],
  ["remove_node", "7003", ["joining", "member", "leaving", "outside"]],
  ["reshard", "7003", ["joining", "member"]],
  ["tutorial", "7003", ["joining", "member", "leaving", "outside"]],
]) {
  test(`the picture of ${name} agrees with CLUSTER NODES`, async (t) => {
    const page = await open(t, "about:blank");
    const { states, openSlots, run } = await compareWithReplies(page, name, readFileSync(`scenarios/${name}.toml`, "utf8"));
    assert.deepEqual(historyOf(run, port), history);
    assert.ok(states.includes(history.at(-1) ?? "outside"), `${states}`);
    assert.equal(openSlots > 0, ["reshard", "tutorial"].includes(name));
  });
}

test("a join and a FORGET spread from table to table, and leave the other members alone", async (t) => {
  const forget = [7000, 7001, 7002, 7003, 7004, 7005].flatMap((port) => [`on ${port} cluster forget {7006.id}`, "wait 200ms"]);
  const steps = [...SLOW_BUS, ...ADD_NODE, ...forget, "on 7006 cluster reset", "wait 1s"];
  const { states, run } = await compareWithReplies(await open(t, "about:blank"), "spread", withSpare(steps));
  assert.deepEqual(states, ["joining", "leaving", "member", "outside"]);
  assert.deepEqual(historyOf(run, "7006"), ["joining", "member", "leaving", "outside"]);
  for (const { name } of run.nodes.slice(0, 6)) assert.deepEqual(historyOf(run, name), []);
});

test("a node with a new ID is no member, although its old ID is listed", async (t) => {
  const page = await open(t, "about:blank");
  const steps = ["wait 1s", "on 7005 cluster reset hard", "wait 8s", "on 7005 cluster meet 127.0.0.1 7000", "wait 8s"];
  const { run } = await compareWithReplies(page, "new-id", withSpare(steps));
  assert.deepEqual(historyOf(run, "7005"), ["outside", "joining", "member"]);
  for (const { name } of run.nodes.slice(0, 5)) assert.deepEqual(historyOf(run, name), []);

  const [before, after] = [await screenAt(page, run.zero - 1), await screenAt(page, run.zero + 1e6)];
  assert.notEqual(before.nodes[5].id, after.nodes[5].id);
  assert.deepEqual(after.nodes[5].tags, ["not a member", "old ID still listed"]);
  assert.deepEqual([after.nodes[6].id, after.nodes[6].tags], ["", ["not started"]]);
});

test("a reset removes only its own node, and a forgotten node stays out while the others are down", async (t) => {
  const page = await open(t, "about:blank");
  const histories = async (name, steps) => {
    const run = await show(page, pageOf(name, withSpare(steps, "cluster = { masters = 3, formed = true }")));
    return ["7000", "7001", "7002"].map((port) => historyOf(run, port));
  };
  assert.deepEqual(await histories("reset", ["kill 7000 7001", "on 7002 cluster reset", "wait 1s"]), [[], [], ["leaving"]]);
  const forget = ["kill 7001 7002", "on 7000 cluster forget {7002.id}", "wait 1s", "kill 7000", "wait 1s"];
  assert.deepEqual(await histories("forget", forget), [[], [], ["outside"]]);
});

for (const version of ["6.2.3", "valkey-8.1"]) {
  test(`open slots stay in the picture while the cluster is down, in ${version}`, async (t) => {
    const page = await open(t, "about:blank");
    const marks = ["on 7006 cluster setslot 12 importing {7000.id}", "wait 1s", "on 7000 cluster setslot 12 migrating {7006.id}"];
    const steps = [...ADD_NODE, ...marks, "wait 1s", "kill 7001 7004", "wait 8s"];
    const cluster = SHARDS.replace(" }", `, version = "${version}" }`);
    const { run } = await compareWithReplies(page, "open", withSpare(steps, cluster));

    const { nodes, arrows, description } = await screenAt(page, run.ended);
    assert.ok(nodes[0].tags.includes("migrating slot 12") && nodes[6].tags.includes("importing slot 12"));
    assert.deepEqual(arrows, ["7000 7006"]);
    assert.match(description, /Slots are migrating from 7000 to 7006 \(slot 12 open\)/);
  });
}

test("a reshard of a third of the slots shows its progress, and is quick to draw", async (t) => {
  const page = await open(t, "about:blank");
  const { reshards } = await show(page, pageOf("third", withSpare([...ADD_NODE, reshard(5461, "all"), "wait 1s"])));
  const [{ at, until }] = reshards;

  const times = Array.from({ length: 20 }, (_, index) => Math.round(until - ((index + 0.5) * (until - at)) / 20));
  const { result: screens, cpuMs } = await measureCpu(async () => {
    const all = [];
    for (const time of times) all.push(await screenAt(page, time));
    return all;
  });
  for (const { nodes, progress } of screens) {
    assert.equal(progress, `${nodes[6].slots.toLocaleString("en")} of 5,461 slots moved`);
  }
  assert.deepEqual([...new Set(screens.flatMap(({ arrows }) => arrows))].sort(), ["7000 7006", "7001 7006", "7002 7006"]);
  assert.deepEqual((await screenAt(page, until)).arrows, []);
  assert.ok(cpuMs / times.length < 200, `a jump backwards takes ${cpuMs / times.length} ms`);
});

for (const version of ["6.2.3", "redis-8.10"]) {
  test(`a run that ends during a reshard shows the same moments as a longer one, in ${version}`, async (t) => {
    const page = await open(t, "about:blank");
    const cluster = SHARDS.replace(" }", `, version = "${version}" }`);
    const endingAfter = (wait) => pageOf("cut-short", withSpare([...ADD_NODE, `after 1ms ${reshard(200, "all")}`, wait], cluster));
    const [{ at, until }] = (await show(page, endingAfter("wait 20s"))).reshards;
    const length = Math.round((0.8 * (until - at)) / 1000);
    const times = [0.3, 0.6, 0.9, 0.97].map((fraction) => at + Math.round(fraction * length * 1000));
    const screens = () => Array.fromAsync(times, (time) => screenAt(page, time, "7001"));

    const expected = await screens();
    assert.match(expected.at(-1).progress, /^\d+ of 200 slots moved$/);
    await show(page, endingAfter(`wait ${length}ms`));
    assert.deepEqual(await screens(), expected);
  });
}

const LARGE = `cluster = { masters = 3, replicas-per-master = 1, formed = true, version = "redis-7.4" }
data = { size = "20gb", writes = "50kb" }`;

// Runs in the page. Returns the successive activities of 7000, each with its start and with its appearance.
function readActivities() {
  const viewer = showRuns.current;
  const changes = viewer.data[0].events.filter(({ is, node }) => is === "activity" && node === 0);
  return changes.map(({ at }) => {
    viewer.seek(at);
    const { activity } = viewer.nodeStates()[0];
    const tag = document.querySelector('.node[data-node="7000"] .label.busy')?.textContent ?? null;
    return { at, activity, tag, stopped: viewer.stoppedNode(0)?.label ?? null };
  });
}

test("a restart with 20 GB shows each stage at the time of its log line, however early the run ends", async (t) => {
  const page = await open(t, "about:blank");
  const restart = (name, wait) => pageOf(name, `${LARGE}\nscript.steps = ["after 1s restart 7000", "wait ${wait}"]`);
  const { log } = await show(page, restart("restart", "16m"));
  const stages = await page.evaluate(readActivities);
  assert.deepEqual(
    stages.map(({ activity, stopped }) => [activity, stopped]),
    [
      ["shutting down", null],
      ["saving its data", "saving its data"],
      [null, null],
      ["loading its data", "loading its data"],
      [null, null],
      ["receiving a full resync", null],
      ["blocked", "blocked"],
      ["loading a full resync", "loading a full resync"],
      [null, null],
    ],
  );
  for (const { activity, tag } of stages) assert.equal(tag, activity);
  assert.equal(stages[0].at, 1e6);

  const lines = [
    [1, /^Saving the final RDB/], [2, /^DB saved on disk/], [4, /^DB loaded from disk/], [5, /^Full resync from/],
    [6, /Flushing old data/], [7, /Loading DB in memory/], [8, /Finished with success/],
  ];
  for (const [stage, pattern] of lines) {
    const [at] = log.find(([, node, , text]) => node === 0 && pattern.test(text));
    assert.ok(Math.abs(at - stages[stage].at) < 50_000, `${pattern} is logged at ${at}, not at ${stages[stage].at}`);
  }

  await show(page, restart("short-restart", "1m"));
  assert.deepEqual(await page.evaluate(readActivities), stages.slice(0, 2));
});

test("DEBUG SLEEP blocks a node at once, and a delay is reported at its sender", async (t) => {
  const steps = ["delay 7000 -> 7001 7002 200ms", "after 1s redis-cli -p 7000 debug sleep 1", "wait 3s"];
  const page = await open(t, pageOf("sleep", withSpare(steps)));
  const [blocked, awake] = await page.evaluate(readActivities);
  assert.deepEqual([blocked.stopped, awake.stopped, awake.at - blocked.at], ["blocked", null, 1e6]);
  const { nodes } = await screenAt(page, 2e6);
  assert.deepEqual([nodes[0].slowedTo, nodes[1].slowedTo], [["7001", "7002"], []]);
});
