// Compares the milestones and the fates of writes on a page with the output of `sim timeline`.

/* global showRuns -- This runs in the page. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";

import { directory, open, write, writeSteps } from "./pages.mjs";
import { IS_EXTENDED } from "./size.mjs";

// In session 50, the first flag of the timeline shares its instant with one that the timeline omits.
const SEEDS = IS_EXTENDED ? Array.from({ length: 200 }, (_, index) => index + 1) : [1, 2, 3, 4, 5, 50];
const ACTIONS = [
  [/^\d+.* (?:is|are) killed/, "kill"],
  [/^\d+.* (?:is|are) paused/, "pause"],
  [/^the network is partitioned|cut off from|cannot reach/, "cut"],
];
const OTHERS = [
  [/^\d+.* (?:restarts?|starts?)$/, "start"],
  [/^\d+.* resumes?/, "resume"],
  [/^\d+.* requests? votes/, "election"],
  [/^\d+ (?:is promoted|wins)/, "new master"],
  [/acknowledged .*(?:is|are) lost/, "writes lost"],
];
const FIRSTS = [
  [/^(?:\d+.*|each side) flags? .* as PFAIL/, "first PFAIL"],
  [/^\d+ (?:also )?marks .* as FAIL.*quorum/, "marked FAIL"],
];

// Returns steps that write equal values to one key, wherever a fault has left a client.
function session(seed) {
  let state = seed;
  const below = (count) => (state = (Math.imul(state, 1664525) + 1013904223) >>> 0, (state >>> 12) % count);
  const pick = (...choices) => choices[below(choices.length)];
  const writeAt = (port) =>
    `after 1ms beside ${port}: redis-cli -p ${port} ${pick("set b 1", "set b 1", "set b 2", "incr b", "del b")}`;
  const wait = () => `wait ${pick(2, 300, 1500, 4500, 6000) + below(90)}ms`;

  const steps = [`wait ${1000 + below(1000)}ms`];
  for (let round = 0; round < 2; round++) {
    const port = pick(7000, 7000, 7003);
    const others = [7000, 7001, 7002, 7003, 7004, 7005].filter((other) => other !== port);
    const cut = [`partition ${port} | ${others.join(" ")}`, "heal"];
    const [fault, repair] = pick(cut, cut, [`kill ${port}`, `start ${port}`], [`pause ${port}`, `resume ${port}`]);
    steps.push(writeAt(pick(7000, 7003)), wait(), fault, writeAt(7000), wait(), writeAt(7003), writeAt(7000), wait());
    if (round === 0 || below(4)) steps.push(repair, wait());
  }
  return [...steps, "wait 1s"];
}

function timelineOf(name) {
  const run = (...options) =>
    execFileSync(process.env.SIM, ["timeline", join(directory, `${name}.toml`), ...options], { encoding: "utf8" });
  const [header, ...rows] = run("--format", "json").trim().split("\n").map((line) => JSON.parse(line));
  return { header, rows, text: run().replace(/\s+/g, " ") };
}

// Finds the milestones by the wording of the rows, as a reader would.
function milestonesOf({ header, rows }) {
  const found = [];
  const seen = new Set();
  for (const { at_us: at, text } of rows) {
    const labelIn = (patterns) => patterns.find(([pattern]) => pattern.test(text))?.[1];
    const first = labelIn(FIRSTS);
    const label = first ?? labelIn([...ACTIONS, ...OTHERS]);
    if (label && !seen.has(label)) found.push(`${label} ${(Math.trunc((at - header.zero_us) / 1000) / 1000).toFixed(3)}`);
    if (first) seen.add(first);
    else if (labelIn(ACTIONS) || /heal|restored/.test(text)) seen.clear();
  }
  return found;
}

// Runs in the page. Clicks each milestone and reads the clock, and then reads the cards at the end.
function readPage() {
  const milestones = [...document.querySelectorAll(".names button")].map((button) => {
    button.click();
    return `${button.textContent} ${/^[\d.]+/.exec(document.querySelector("#clock b").textContent)}`;
  });
  const [{ requests, ended, narration }] = showRuns.current.data;
  showRuns.current.seek(ended);
  const verdicts = [...document.querySelectorAll(".client .write")].map(({ textContent }) => textContent);
  const recoveries = narration.milestones.filter(({ text }) => text === "all served").map(({ at }) => at);
  return { milestones, recoveries, verdicts, writes: requests.flatMap(({ writes }) => writes) };
}

function assertFates({ writes, verdicts }, { rows, text }, message) {
  const ending = (kind) => writes.filter(({ states }) => states.at(-1)?.is === kind);
  const lost = ending("lost");
  const reported = rows.filter(({ what }) => what === "loses-writes").map((row) => {
    const count = Number(/^(\d+) acknowledged/.exec(row.text)?.[1] ?? 1);
    return { at: row.at_us, count, first: /`(.*?)`/.exec(row.text)[1] };
  });
  const lostAt = ({ states }) => states.at(-1).at;
  assert.deepEqual(
    lost.map(lostAt).sort((a, b) => a - b),
    reported.flatMap(({ at, count }) => Array(count).fill(at)),
    message,
  );
  for (const { at, first } of reported) assert.ok(lost.some((it) => lostAt(it) === at && it.text === first), message);
  for (const verdict of verdicts.filter((verdict) => verdict.startsWith("✕"))) {
    assert.ok(lost.some((it) => verdict.startsWith(`✕ lost: ${it.text} on ${7000 + it.node}`)), message);
  }

  // The heading also counts the writes that only a replaced master still has.
  const [counted, number] = /(?:(\d+) acknowledged writes|The acknowledged `[^`]*`) (?:was|were|is|are) (?:lost|missing)/.exec(text) ?? [];
  const total = counted ? Number(number ?? 1) : 0;
  assert.equal(lost.length + ending("missing").length, total, message);
  return { lost: lost.length, kept: ending("held").length };
}

test("milestones and the fates of writes equal those of the timeline", async (t) => {
  const page = await open(t, "about:blank");
  const totals = { lost: 0, kept: 0, milestones: 0 };
  for (const seed of SEEDS) {
    const steps = session(seed);
    const message = `session ${seed}: ${JSON.stringify(steps)}`;
    await page.goto(writeSteps(`session-${seed}`, steps));
    const shown = await page.evaluate(readPage);
    const timeline = timelineOf(`session-${seed}`);

    const milestones = shown.milestones.filter((text) => !/^(?:heal|all served|service returns|command) /.test(text));
    const expected = milestonesOf(timeline);
    assert.deepEqual(milestones, expected, `${message}\n${milestones}\n${expected}`);
    const { service } = timeline.header;
    for (const at of shown.recoveries) assert.ok(service.clients.outages.some(({ to_us }) => to_us === at), message);

    const { lost, kept } = assertFates(shown, timeline, message);
    totals.lost += lost;
    totals.kept += kept;
    totals.milestones += milestones.length;
  }
  t.diagnostic(`${SEEDS.length} sessions: ${JSON.stringify(totals)}`);
  assert.ok(Object.values(totals).every((count) => count > 0));
});

test("the first PFAIL is shown at its own time", async (t) => {
  const page = await open(t, write("scenarios/node_down.toml", "node-down"));
  await page.locator(".names").getByRole("button", { name: "first PFAIL" }).click();
  assert.equal(await page.locator("#clock b").textContent(), "3.705 s after the crash");
  assert.match(await page.locator(".what").textContent(), /^7001 flags 7002 as PFAIL/);
});

test("the writes of a session have their own times and fates", async (t) => {
  const session = ["set b 1", "set b 1", "multi", "incr b", "incr b", "exec", "wait 2 1000"].map((line) => `> ${line}`);
  // A delayed step, as the playground adds it, prints its transcript only when it ends.
  const writing = ["after 1ms redis-cli -p 7000", ...session, "wait 2s"];
  const failover = ["kill 7000", "wait 6s", "heal", "start 7000", "wait 5s"];
  const steps = ["wait 1s", "cut 7000 <-> 7003", ...writing, ...failover];
  const page = await open(t, writeSteps("session", steps));
  const requests = await page.evaluate(() => showRuns.current.data[0].requests);
  assert.deepEqual(
    requests.map(({ writes }) => writes.length),
    [1, 1, 0, 0, 0, 2, 0],
  );

  await page.evaluate((at) => showRuns.current.seek(at + 500_000), requests[0].at);
  assert.deepEqual(await page.locator(".client .write").allTextContents(), ["! INCR b not safe: only on 7000"]);
  await page.keyboard.press("End");
  assert.deepEqual(await page.locator(".client .write").allTextContents(), ["✕ lost: INCR b on 7000, and 3 more"]);
});

for (const command of ["set b 1", "incr b"]) {
  test(`\`${command}\` on both sides of a cut is two writes, of which one is lost`, async (t) => {
    const writeAt = (port) => `beside ${port}: redis-cli -p ${port} ${command}`;
    const cut = ["partition 7000 | 7001 7002 7003 7004 7005", writeAt(7000), "wait 7s", writeAt(7003), "wait 1s"];
    const page = await open(t, writeSteps(command.split(" ")[0], ["wait 1s", ...cut, "heal", "wait 8s"]));
    const verdictsAt = async (find) => {
      await page.evaluate(`showRuns.current.seek((${find})(showRuns.current.data[0]))`);
      return page.locator(".client .write").allTextContents();
    };

    const name = command.replace(/^\w+/, (verb) => verb.toUpperCase());
    assert.deepEqual(await verdictsAt(({ events }) => events.find(({ is }) => is === "heal").at - 1), [
      `! not safe: 7003 lacks 7000's ${name}`,
      `! ${name} not safe: only on 7003`,
    ]);
    assert.deepEqual(await verdictsAt(({ ended }) => ended), [
      `✕ lost: ${name} on 7000`,
      `✓ ${name} copied: on 2 nodes`,
    ]);
  });
}
