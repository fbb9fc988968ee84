// Checks that the headline, the picture and the clock of `sim page` always describe one moment.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { evaluateJson } from "./browser.mjs";
import { atEveryStep, directory, headline, open, stepTo, toggleDetails, write, writeSteps } from "./pages.mjs";
import { assertOneMoment, momentErrors, readRuns, readScreen } from "./truth.mjs";

// These cover every kind of fault, lost writes, moving slots, epoch ties and two separate clusters.
const SCENARIOS = [
  "@master_dies",
  "@minority_with_clients",
  "@partition",
  "@one_way_loss",
  "@gray_failure",
  "@manual_failover",
  "@two_masters_die",
  "@replica_migration",
  "@replica_too_old",
  "@power_failure",
  "@add_node",
  "@start",
  "@clusters_merge_by_address",
  "@found/empty_replica_takes_over",
  "@found/old_master_wins_back_its_slots",
  "teaching/lessons/10-cut-off-with-its-clients.toml",
];

const masterDies = write("@master_dies", "master_dies");

// Seeks to each time and returns what the screen shows.
const screensAt = (page, times) =>
  evaluateJson(
    page,
    `${JSON.stringify(times)}.map((at) => {
    history.replaceState(null, "", "#t=" + at);
    dispatchEvent(new Event("hashchange"));
    return (${readScreen})();
  })`,
  );

// Checks every step, a moment between each two steps, and a moment long after the last step.
// Returns the number of moments.
async function checkMoments(page, name) {
  await toggleDetails(page);
  // The checker only reads text, so skipping the layout saves most of the time.
  await page.addStyleTag({ content: "main { display: none !important; }" });
  const steps = await atEveryStep(page, readScreen, 60);
  const between = steps.map(({ at }, index) => Math.ceil((at + (steps[index + 1]?.at ?? at + 60e6)) / 2));
  const screens = [...steps, ...(await screensAt(page, between))];
  const runs = await evaluateJson(page, `(${readRuns})()`);
  assert.deepEqual(
    screens.flatMap((screen) => momentErrors(screen, runs)),
    [],
    name,
  );
  return screens.length;
}

test("every moment agrees with the run", async (t) => {
  const page = await open(t, write("@master_dies", "two", "--beside", "config.cluster-node-timeout=5000"));
  let moments = await checkMoments(page, "two runs");
  for (const [index, scenario] of SCENARIOS.entries()) {
    await page.goto(write(scenario, `moments-${index}`));
    moments += await checkMoments(page, scenario);
  }
  t.diagnostic(`${moments} moments`);
  assert.ok(moments > 700, `${moments} moments`);
});

test("the slots of a dead master can end up with several other masters", async (t) => {
  const scenario = join(directory, "stale.toml");
  const move = "--cluster-from {7003.id} --cluster-to {7001.id} --cluster-slots 10 --cluster-yes";
  const steps = ["kill 7000", "wait 10s", `redis-cli --cluster reshard 127.0.0.1:7001 ${move}`, "wait 5s"];
  writeFileSync(
    scenario,
    `config.cluster-node-timeout = 2000
cluster = { masters = 3, replicas-per-master = 1, formed = true }
script.steps = ${JSON.stringify(steps)}`,
  );
  const page = await open(t, write(scenario, "stale"));
  await checkMoments(page, scenario);
  assert.equal(await headline(page), "7000 is down. All slots are served.");
});

test("every shape of a network fault is drawn as it is", async (t) => {
  const faults = [
    "partition 7000 7004 | 7001 7005 | rest",
    "partition 7000 7003 clients | rest",
    "cut 7000 7003 <-> 7002 7005",
    "cut clients -> 7000",
  ];
  const page = await open(t, "about:blank");
  for (const [index, fault] of faults.entries()) {
    const writes = ["redis-cli -p 7000 set b 1", "wait 500ms", "beside 7001: redis-cli -p 7001 set c 2"];
    await page.goto(writeSteps(`shape-${index}`, ["wait 2s", `${fault} for 5s`, ...writes, "wait 8s"]));
    await checkMoments(page, fault);
  }
});

test("a write in a minority is unsafe, and is only called lost once its master has given way", async (t) => {
  const page = await open(t, write("teaching/lessons/10-cut-off-with-its-clients.toml", "stranded"));
  const runs = await page.evaluate(readRuns);
  const [{ zero, ended, events }] = runs;
  const screens = await screensAt(page, [zero + 1e6, events.find(({ is }) => is === "heal").at - 1, ended]);
  const verdicts = screens.map((screen) => screen.runs[0].clients.flatMap((client) => client.verdicts).join("; "));
  assert.equal(verdicts[0], "! not safe: 7000 has no majority; ! SET b red not safe: only on 7000");
  assert.match(verdicts[1], /^! new master lacks \d+ writes; ! not safe: 7003 lacks 7000's SET b red$/);
  assert.equal(verdicts[2], `✕ ${/\d+/.exec(verdicts[1])} writes lost; ✕ lost: SET b red on 7000`);
  assert.deepEqual(
    screens[1].runs[0].sides.map(({ label }) => label),
    ["minority: 1 replaced master", "majority: 3 of 3 masters"],
  );

  const [screen] = screens;
  assert.deepEqual(
    screen.runs[0].sides.map(({ label }) => label),
    ["minority: 1 of 3 masters", "majority: 2 of 3 masters"],
  );
  assert.deepEqual(momentErrors(screen, runs), []);
  const falsifications = [
    (run) => (run.sides = []),
    ({ sides }) => (sides[0].label = sides[1].label),
    ({ nodes }) => (nodes[3].centre = nodes[0].centre),
    ({ cuts }) => cuts.push({ from: "7001", to: "7002", cut: "one-way" }),
    ({ clients }) => clients.pop(),
    ({ clients, nodes }) => (clients[0].centre = nodes[1].centre),
    ({ clients, nodes }) => (clients[1].centre = nodes[0].centre),
    ({ clients }) => (clients[0].verdicts = screens[2].runs[0].clients[0].verdicts),
    ({ clients }) => (clients[1].verdicts = screens[2].runs[0].clients[1].verdicts),
    (run) => (run.meter = ["Election of 7003", "7001", "1 of 3, quorum is 2"]),
  ];
  for (const falsify of falsifications) {
    const copy = structuredClone(screen);
    falsify(copy.runs[0]);
    assert.notDeepEqual(momentErrors(copy, runs), [], `${falsify}`);
  }
});

test("a write that is lost before any sample has it is reported", async (t) => {
  const steps = ["redis-cli -p 7000 set b old", "wait 2s", "after 1s redis-cli -p 7000 set b new"];
  const page = await open(t, writeSteps("asleep", [...steps, "redis-cli -p 7000 debug sleep 6", "wait 3s"]));
  await checkMoments(page, "asleep");
  assert.equal(await page.locator(".client .write").textContent(), "✕ lost: SET b new on 7000");
});

test("a recorded page shows the replies and the redirection of a script's commands", async (t) => {
  const page = await open(t, write("@node_down", "replies"));
  const screens = (await atEveryStep(page, readScreen)).map(({ runs: [run] }) => run);
  assert.equal(screens[0].clients[0].note, "redirected to 7002");

  const restart = screens.find(({ what }) => what === "7002 restarts.");
  assert.equal(restart.clients[0].line, "7000> get key → CLUSTERDOWN");
  assert.match(restart.clients[0].verdicts[0], /on no running node/);
  assert.ok(!restart.nodes[2].tags.includes("key = Hello"), "the new process has the old one's key");
  assert.equal(screens.at(-1).clients[0].line, '7000> get key → "Hello"');
});

test("after an event, the headline describes the state and the event is marked as past", async (t) => {
  const page = await open(t, masterDies);
  const [event] = await stepTo(page, /^7003 requests votes.*/);
  const { at, clock } = await page.evaluate(readScreen);
  const [
    {
      runs: [later],
    },
  ] = await screensAt(page, [at + 1]);
  assert.equal(later.what, "7000 is down. No slots are served.");
  assert.equal(later.why, "7003 is waiting for votes. 7000 is flagged as FAIL by 5 nodes.");
  assert.equal(later.earlier, `Earlier, at ${clock.replace(" after the kill", "")}: ${event}`);
  assert.deepEqual(later.arrows, []);
});

test("a node that refuses clients does not hide that all slots are served", async (t) => {
  // After the heal, a delayed packet makes the former master forget who owns its old slots.
  const page = await open(t, write("@minority_with_clients", "rejoined"));
  await page.keyboard.press("End");
  const [
    {
      runs: [{ what, why }],
    },
  ] = await screensAt(page, [(await page.evaluate(readScreen)).at + 500_000]);
  assert.equal(what, "All slots are served.");
  assert.equal(why, "7000 is refusing clients. In the view of 7000, no master owns slots 0-5460.");
});

test("the checker rejects any part of the screen that shows another moment", async (t) => {
  const page = await open(t, masterDies);
  await toggleDetails(page);
  const runs = await page.evaluate(readRuns);
  const steps = await atEveryStep(page, readScreen);
  const event = steps.find(({ runs: [{ what }] }) => /mark 7000 as FAIL/.test(what));
  const [before, after] = await screensAt(page, [event.at - 500_000, event.at + 10_000_000]);
  const mixed = (screen, other, field) => ({ ...screen, runs: [{ ...screen.runs[0], [field]: other.runs[0][field] }] });
  for (const screen of [before, event, after]) assert.deepEqual(momentErrors(screen, runs), []);
  // The last event poses as the present state.
  for (const field of ["what", "why", "arrows", "nodes"]) {
    assert.notDeepEqual(momentErrors(mixed(after, event, field), runs), [], `past ${field}`);
  }
  for (const field of ["what", "why", "earlier", "nodes", "cells", "log"]) {
    assert.notDeepEqual(momentErrors(mixed(before, after, field), runs), [], `future ${field}`);
  }
  assert.notDeepEqual(momentErrors({ ...after, clock: event.clock }, runs), [], "clock");
});

test("the log does not run ahead of a step with the same timestamp", async (t) => {
  const page = await open(t, masterDies);
  await toggleDetails(page);
  await stepTo(page, /marks 7000 as FAIL/);
  assert.match(await page.locator(".log").textContent(), /quorum reached/);
  await page.keyboard.press("ArrowLeft");
  assert.match(await headline(page), /a failure report/);
  assert.doesNotMatch(await page.locator(".log").textContent(), /quorum reached/);
});

test("every frame of playback agrees with the run", async (t) => {
  const page = await open(t, masterDies);
  await stepTo(page, /schedules an election/);
  const frames = await page.evaluate(`(async () => {
    const frames = [];
    document.getElementById("play").click();
    do {
      await new Promise(requestAnimationFrame);
      frames.push((${readScreen})());
    } while (!/requests votes/.test(frames.at(-1).runs[0].what));
    return frames;
  })()`);
  const runs = await page.evaluate(readRuns);
  assert.deepEqual(
    frames.flatMap((screen) => momentErrors(screen, runs)),
    [],
  );
  await page.locator("#play").click();
  await assertOneMoment(page);
});

test("a frame just before a step does not turn the clock back", async (t) => {
  const page = await open(t, masterDies);
  await stepTo(page, /schedules an election/);
  // A frame can fall on the end of a gap, give or take a rounding error.
  const frames = await evaluateJson(
    page,
    `(() => {
    let drawFrame;
    window.requestAnimationFrame = (callback) => ((drawFrame = callback), 1);
    document.getElementById("play").click();
    const frames = [];
    const { durationMs } = showRuns.current.player.segment;
    for (let wall = 0; !/requests votes/.test(frames.at(-1)?.runs[0].what); wall += durationMs / 8) {
      for (const time of [Math.max(0, wall - 5e-13), wall]) {
        drawFrame(time);
        frames.push((${readScreen})());
      }
    }
    return frames;
  })()`,
  );
  const times = frames.map(({ at }) => at);
  assert.deepEqual(
    times,
    times.toSorted((a, b) => a - b),
  );
  assert.equal(times.at(-2), times.at(-1) - 1);
});

test("a healthy reshard is one step, and its gaps are not separate outages", async (t) => {
  const move = "--cluster-from {7000.id} --cluster-to {7001.id} --cluster-slots 100 --cluster-yes";
  const page = await open(t, writeSteps("reshard", [`redis-cli --cluster reshard 127.0.0.1:7000 ${move}`, "wait 2s"]));
  const steps = await atEveryStep(page, readScreen, 5);
  assert.equal(steps.length, 3);
  assert.equal(await headline(page), "Slots 0-99 move from 7000 to 7001.");
  assert.match(steps[2].runs[0].why, /unserved for up to [\d.]+ ms/);
  assert.equal(await page.locator(".bar.down").count(), 0);
  await page.keyboard.press("Home");
  await checkMoments(page, "reshard");
});

test("a mass failure is packed, and is summarised truthfully", async (t) => {
  const victims = Array.from({ length: 26 }, (_, index) => 7000 + index).join(" ");
  const page = await open(t, writeSteps("mass", [`kill ${victims}`, "wait 6s"], 55));
  const stored = await page.locator("[type='application/json']").evaluate(({ text }) => text.length);
  const runs = await evaluateJson(page, `(${readRuns})()`);
  assert.ok(stored < JSON.stringify(runs).length / 3, `${stored} bytes`);
  assert.ok(runs[0].log.some(([, , , text]) => text.startsWith("Failover election won")));

  await page.addStyleTag({ content: "main { display: none !important; }" });
  const steps = await atEveryStep(page, readScreen, 40);
  assert.ok(steps.length < 40, `${steps.length} steps`);
  for (const summary of [/84 nodes mark 26 nodes as FAIL/, /nodes are promoted to master/]) {
    const screen = steps.find(({ runs: [{ what }] }) => summary.test(what));
    assert.deepEqual(momentErrors(screen, runs), []);
  }
});

test("the details list the steps behind a summary", async (t) => {
  const page = await open(t, write("@two_masters_die", "series"));
  await toggleDetails(page);
  const [, nodes] = await stepTo(page, /(\d+) nodes flag .* \(over /);
  const items = await page.locator(".series li").allTextContents();
  assert.equal(new Set(items.flatMap((item) => /: (.*) flags? /.exec(item)[1].split(/, | and /))).size, Number(nodes));
  await page.keyboard.press("Home");
  assert.ok(await page.locator(".series").isHidden());
});

test("a wait is explained while it lasts", async (t) => {
  const page = await open(t, write("@node_down", "hold"));
  const runs = await page.evaluate(readRuns);
  const hold = runs[0].outcome.phases.find(({ name }) => name === "FAIL hold");
  const [during, after] = await screensAt(page, [hold.to_us - 1, hold.to_us + 1]);
  assert.match(during.runs[0].why, /FAIL hold: 7002 is reachable, but \d+ keeps FAIL .* two node timeouts/);
  assert.deepEqual(momentErrors(during, runs), []);
  after.runs[0].why = during.runs[0].why;
  assert.notDeepEqual(momentErrors(after, runs), []);
});
