// Browser tests of the playground. `.ci/page` sets SIM (the binary) and the variables of browser.mjs.

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";

import { NATIVE, WASM, clickAction, cluster, freezeClock, headline, nodeButton, open, perform, pick } from "./browser.mjs";
import { NEEDS_WASM, measureCpu, settle, textOf, withTool, write } from "./browser.mjs";
import { servePlayground } from "./server.mjs";
import { IS_EXTENDED, everyNth } from "./size.mjs";

const { SIM, PLAYGROUND } = process.env;
const directory = mkdtempSync(join(tmpdir(), "sim-playground-"));
after(() => rmSync(directory, { recursive: true }));

// Advances the clock without going through the controls.
const pass = (page, seconds) => page.evaluate((seconds) => seek(now + seconds * 1e6), seconds);

const scenario = (steps, above = "") => `${above}
[config]
cluster-node-timeout = 2000
[cluster]
masters = 3
replicas-per-master = 1
formed = true
[script]
steps = ${JSON.stringify(steps)}
`;

test("a saved scenario has the same fingerprint under sim run, and can be opened again", async (t) => {
  const page = await open(t);
  for (const action of ["Kill 7000", "+5 s", "7001> cluster nodes", "Tools"]) await perform(page, action);
  const [download] = await Promise.all([page.waitForEvent("download"), page.locator("#save").click()]);
  const file = join(directory, "saved.toml");
  await download.saveAs(file);
  assert.equal(readFileSync(file, "utf8"), await textOf(page));
  const { stdout, stderr } = spawnSync(SIM, ["run", "--stats", file], { encoding: "utf8" });
  assert.match(stdout, /redis-cli -p 7001 cluster nodes/);
  const fingerprint = await page.evaluate(() => runResult.page.fingerprint);
  assert.match(stderr, new RegExp(fingerprint));
  await pick(page, "Back too soon");
  await page.locator("#file").setInputFiles(file);
  await page.waitForFunction((fingerprint) => runResult.page.fingerprint === fingerprint, fingerprint);
  assert.equal(await page.locator("#kind").textContent(), "Scenario");
  const upload = (buffer) => page.locator("#file").setInputFiles({ name: "a.toml", mimeType: "text/plain", buffer });
  await upload(Buffer.alloc(1_000_001));
  await page.locator("#notice").getByText("a.toml is too large").waitFor();
  await upload(Buffer.from("nonsense"));
  await page.locator("#mistakes").getByText("Line 1").waitFor();
  assert.equal(await page.locator("#title").textContent(), "Invalid scenario");
});

test("the picker, links and the Back button switch the content", async (t) => {
  const page = await open(t);
  const kind = (text) => page.locator("#kind").getByText(text).waitFor();
  await pick(page, "Ten of twelve");
  await kind("Lesson 4 of 13");
  const start = await textOf(page);
  await perform(page, "Kill 7000");
  await page.getByRole("link", { name: "Experiment" }).click();
  await page.locator("#playground-screen").waitFor({ state: "hidden" });
  await page.goBack();
  await kind("Lesson 4 of 13");
  assert.match(await textOf(page), /kill 7000/);
  await pick(page, "Ten of twelve");
  assert.match(await textOf(page), /kill 7000/);
  await page.getByRole("button", { name: "Start afresh" }).click();
  await settle(page);
  assert.equal(await textOf(page), start);
  await pick(page, await page.locator('#catalogue a[href^="#scenario="]').first().textContent());
  await kind("Scenario");
  await page.goBack();
  await kind("Lesson 4 of 13");
  const problems = { "lesson=14": /no lesson 14/, "scenario=nope": /no scenario nope/, "challenge=%E0": /incomplete/ };
  for (const [hash, problem] of Object.entries(problems)) {
    await page.goto(`${NATIVE}#${hash}`);
    await page.locator("#notice").getByText(problem).waitFor();
    await kind("Lesson 1 of 13");
  }
});

test("shortcuts work everywhere except in text fields", async (t) => {
  const page = await open(t);
  await perform(page, "Kill 7000");
  const at = () => page.evaluate(() => now);
  const before = await at();
  for (const key of ["0", "1", "5"]) await page.keyboard.press(key);
  assert.equal(await at(), before + 6_500_000);
  await page.keyboard.press("PageUp");
  assert.notEqual(await at(), before + 6_500_000);
  await page.keyboard.press("Home");
  assert.match(await headline(page), /All nodes are healthy/);
  await page.keyboard.press("ArrowRight");
  assert.match(await headline(page), /^7000 is killed/);
  await nodeButton(page, "7001").focus();
  const then = await at();
  await page.keyboard.press("1");
  assert.equal(await at(), then + 1_000_000);
  await page.locator("#command").focus();
  await page.keyboard.type("15");
  assert.equal(await at(), then + 1_000_000);
  await page.locator("#command").fill("");
  await page.keyboard.press("Enter");
  await page.waitForFunction((at) => now === at, then + 2_000_000);
});

test("actions are queued while the engine is busy", async (t) => {
  const page = await open(t);
  const before = await page.evaluate(() => now);
  await nodeButton(page, "7000").click();
  await page.evaluate(() => {
    const buttons = [...FRAME.contentDocument.querySelectorAll(".menu button"), ...document.querySelectorAll("#playback button")];
    const press = (name) => buttons.find(({ textContent }) => textContent === name).click();
    ["Kill", "+1 s", "+1 s", "+1 s"].forEach(press);
  });
  await page.waitForFunction((at) => now >= at, before + 3_000_000);
  await cluster(page).locator('.node[data-node="7000"]').getByText("killed").waitFor();
});

test("the timeline hides the future but keeps what was already seen", async (t) => {
  const page = await open(t);
  await perform(page, "Kill 7000");
  const name = (text) => cluster(page).locator(".names button").getByText(text, { exact: true });
  await name("kill").waitFor();
  assert.equal(await name("new master").isVisible(), false);
  const hidden = () => cluster(page).locator(".unseen").evaluate((veil) => veil.parentElement.getBoundingClientRect().right - veil.getBoundingClientRect().left);
  assert.ok((await hidden()) > 100);
  await perform(page, "+5 s");
  await perform(page, "+5 s");
  await name("new master").waitFor();
  const width = await hidden();
  await page.keyboard.press("Home");
  assert.equal(await hidden(), width);
});

test("the terminal accepts a redis-cli prefix, and a wait step advances the clock", async (t) => {
  const page = await open(t);
  await page.locator("#port").selectOption("7002");
  await perform(page, "7002> redis-cli get a");
  assert.match(await page.locator("#printed").textContent(), /redis-cli -p 7002 get a/);
  const before = await page.evaluate(() => now);
  await perform(page, "wait 2.5s");
  await page.waitForFunction((at) => now === at, before + 2_500_000);
});

test("the command box accepts steps", async (t) => {
  const page = await open(t);
  for (const line of ["cut 7000 -> 7003", "wait 2s", "on 7002 ping"]) await perform(page, `7001> ${line}`);
  assert.match(await textOf(page), /s cut 7000 -> 7003",/);
  assert.match(await page.locator("#printed").textContent(), /-p 7002 pingPONG/);
  await page.locator("#command").fill("kill 7009");
  await page.keyboard.press("Enter");
  await page.locator("#notice").getByText("unknown node 7009").waitFor();
  assert.equal(await page.locator("#command").inputValue(), "kill 7009");
});

test("the terminal does not clip output, and IDs are copied in full", async (t) => {
  const page = await open(t, NATIVE, { viewport: { width: 1024, height: 768 } });
  await perform(page, "7001> cluster nodes");
  const { isCut, text } = await page.locator("#printed").evaluate((printed) => {
    getSelection().selectAllChildren(printed);
    return { isCut: printed.scrollWidth > printed.clientWidth, text: getSelection().toString() };
  });
  assert.equal(isCut, false);
  assert.equal(text.match(/\b[0-9a-f]{40} 127/g).length, 6);
});

test("an impossible action is reported and undone", async (t) => {
  const page = await open(t);
  await perform(page, "Kill 7000");
  await cluster(page).getByText(/^7000 is killed/).waitFor();
  await pass(page, 1);
  const text = await textOf(page);
  await perform(page, "Tools");
  await page.locator("#step").fill("kill 7000");
  await page.locator("#step").press("Enter");
  await page.locator("#notice").getByText(/Cannot apply this change/).waitFor();
  assert.equal(await textOf(page), text);
});

test("an action adds a step, and undo removes it", async (t) => {
  const page = await open(t);
  const before = await textOf(page);
  await clickAction(page, "7001", "Pause");
  await cluster(page).getByText(/^7001 is paused/).waitFor();
  assert.match(await textOf(page), /"after [\d.]+s pause 7001",/);
  await perform(page, "Undo");
  await page.waitForFunction(() => runResult.page.events.length === 0);
  assert.equal(await textOf(page), before);
});

test("moving a slider reruns the scenario", async (t) => {
  const page = await open(t);
  await clickAction(page, "7000", "Kill");
  await page.waitForFunction(() => runResult.page.events.some(({ is }) => is === "promoted"));
  const took = () => page.evaluate(() => runResult.page.events.find(({ is }) => is === "promoted").at - runResult.page.zero);
  const slow = await took();
  await withTool(page, "Settings", () => page.locator("#timeout").fill("0"));
  await page.waitForFunction(() => runResult.settings.timeout === 500);
  assert.ok((await took()) < slow / 2);
});

test("the server version can be changed", async (t) => {
  const page = await open(t);
  const choose = (version) => withTool(page, "Settings", () => page.locator("#server").selectOption(version));
  await choose("valkey-9.1");
  await page.waitForFunction(() => runResult.settings.version === "valkey-9.1");
  assert.match(await textOf(page), /^version = "valkey-9\.1"$/m);
  await choose("6.2.3");
  await page.waitForFunction(() => runResult.settings.version === "6.2.3");
});

test("benchmark: startup and redraw time", async (t) => {
  const { result: page, cpuMs: opened } = await measureCpu(() => open(t, undefined, { isolated: true }));
  async function edit(seed) {
    TEXT.value = TEXT.value.replace(/^seed = \d+/m, `seed = ${seed}`);
    await run();
    FRAME.contentDocument.body.getBoundingClientRect();
  }
  const times = [];
  for (let seed = 1; seed <= 20; seed++) times.push((await measureCpu(() => page.evaluate(edit, seed))).cpuMs);
  const redrawn = times.sort((a, b) => a - b)[10];
  t.diagnostic(`CPU time: opened in ${Math.round(opened)} ms, an edit redrawn in ${Math.round(redrawn)} ms`);
  assert.ok(opened > 0 && redrawn > 0, "the browser should report its CPU time");
  // The thresholds are generous because CI machines are slow and busy.
  assert.ok(opened < 6000 && redrawn < 400);
});

test("errors are underlined, and the last valid run stays visible", async (t) => {
  const page = await open(t);
  await write(page, scenario(["kill 7009", "wait 1m"]));
  assert.match(await page.locator("#mistakes").textContent(), /Line \d+: .*7009/);
  assert.equal(await page.locator("#marks mark").textContent(), "7009");
  assert.match(await headline(page), /All nodes are healthy/);
  await write(page, scenario(["kill 7000", "wait 1m"]));
  assert.equal(await page.locator("#mistakes").textContent(), "");
  assert.equal(await page.evaluate(() => runResult.ending), "done");
});

test("the page survives invalid, oversized and endless scenarios", NEEDS_WASM, async (t) => {
  const page = await open(t, WASM, { isolated: true });
  const errorText = () => page.locator("#mistakes").textContent();
  await write(page, "What happens if a master dies?");
  assert.match(await errorText(), /Line 1/);
  await write(page, scenario(["wait 1m"]).replace("masters = 3", "masters = 2500"));
  assert.match(await errorText(), /too many nodes for the playground: 5000/);
  const busy = "[[workload]]\nname = 'w'\nclients = 1000\nunbounded = true\nstarted = true";
  const endless = scenario(["wait 1000h"], "limit = '2000h'").replace("[script]", `${busy}\n[script]`);
  await freezeClock(page);
  await page.locator("#text").fill(endless);
  await page.clock.runFor(31_000);
  await page.clock.resume();
  assert.match(await errorText(), /was stopped after 30 seconds/);
  await Promise.all([write(page, `${await textOf(page)}\n`), page.locator("#computing").click()]);
  assert.match(await errorText(), /the simulation was stopped after \d+ seconds/);
  await write(page, scenario(["kill 7000", "wait 1m"]));
  assert.equal(await errorText(), "");
});

test("a long run on the server can be cancelled", async (t) => {
  const page = await open(t);
  const endless = scenario(["wait 1000h"], "limit = '2000h'");
  await Promise.all([write(page, endless), page.locator("#computing").click()]);
  assert.match(await page.locator("#mistakes").textContent(), /the simulation was stopped(?! after)/);
  await page.locator("#failure").getByRole("button", { name: "Retry" }).waitFor();
  await write(page, scenario(["kill 7000", "wait 1m"]));
  assert.equal(await page.locator("#mistakes").textContent(), "");
});

test("a link opens its scenario, and a truncated link is reported", async (t) => {
  const page = await open(t);
  const text = scenario(["kill 7002", "wait 1m"], 'title = "Größe 🙂"');
  await write(page, text);
  await page.locator("#share").click();
  const address = await page.locator("#notice input").inputValue();
  assert.equal(await textOf(await open(t, address)), text);
  const cut = await open(t, address.slice(0, -20));
  assert.match(await cut.locator("#notice").textContent(), /This link is incomplete/);
  assert.match(await headline(cut), /All nodes are healthy/);
});

test("a link from a newer version is reported", async (t) => {
  const page = await open(t, `${NATIVE}#s2=H4sIAAAA`);
  assert.match(await page.locator("#notice").textContent(), /created by a newer version/);
  assert.match(await headline(page), /All nodes are healthy/);
});

test("the session survives a reload, and links open in the same tab", async (t) => {
  const page = await open(t);
  const address = await page.evaluate((text) => urlOf(text), scenario(["wait 1m"], 'title = "Sent"'));
  for (const action of ["Observe", "Kill 7000"]) await perform(page, action);
  const left = () => page.evaluate(() => [TEXT.value, now, $("task").textContent]);
  const before = await left();
  await page.reload();
  await page.waitForFunction(([text, at]) => typeof now === "number" && TEXT.value === text && now === at, before);
  await settle(page);
  assert.deepEqual(await left(), before);
  await page.goto(address);
  await page.waitForFunction(() => TEXT.value.includes("Sent") && lesson === null);
});

// A link created by the first release of the playground. Such links must keep working.
const STORED = [
  "H4sIAAAAAAACA22PQW7DIBBF95xi5HWJ7LZpVj1Bj2CxIHjsoIDHYsa1cvsOdqVm0SW8x_8fiZIQPqH5iimBh-xZsDSGEQe97ozpA81jnJwJaa3MzjSglZiR",
  "VlHltW1btW7E4gx9YwmUcxS7-TLHeVJj9ImxBh0BzhwlrOjNFFxSDJ7totEH2HtHKnmfIGWtj_uNyj2RH5wzs8_7ZtS2x5WGh-4VX-",
  "TZ51Dioos0cKlNvQFo_Fjjz6f3tmO41x9fdH3z8se6X1hwiGxDimAD2KV6HUwocD3sf3gLXDncMCU6rM1HgTOfTh_8dHHp6smZHxCRhi18AQAA",
].join("");

test("a link from the first release gives the same run", async (t) => {
  const page = await open(t, `${NATIVE}#s=${STORED}`);
  assert.match(await textOf(page), /^title = "Kill a master"[^]*"after 5\.401s kill 7000",\n  "after 15\.401s redis-cli -c -p 7001 get b",/);
  const { down, commands, ending } = await page.evaluate(() => ({
    down: runResult.page.events.find(({ is }) => is === "down").at - runResult.began,
    commands: runResult.commands.map(({ line, printed }) => `${line} => ${printed}`),
    ending: runResult.ending,
  }));
  assert.deepEqual([ending, Math.round(down / 1000)], ["done", 5401]);
  assert.match(commands.at(-1), /-p 7001 get b => "hello"/);
});

// A link that release c99497dd created in its sandbox.
const STORED_SANDBOX = [
  "H4sIAAAAAAAAA12Pu27DMAxFd37FhbrahvJCJw_5h26BB0WhbSF6GCIDo39fGEnRoBx5zyUONWhk9DBfc2VGcqJcBWvQGQ6Vlxi8Azs_G6KLL3kM00A-",
  "PjauzeXGrYbE5aHocbTWEl0y61rqfaAPnCGxrHhtGkiBzk7hkFjETQzvMq4MYc4IGWMM06wdRaec_fdmtrc2SdcdTjaJoeymyAB6jC4Kb1JPmYF-5d-n",
  "x4FeX0i7cG2fEHrsaCw18Q3_eK2P7ar4GhYdSJQXQY8LAcaNW3cnEFZcMXOMxTR_yUFwDzHi01qLsVTsrbznRyuYtqppzOqC4pTMQD8rjul3hAEAAA",
].join("");

test("a link from a released sandbox gives the same run", async (t) => {
  const page = await open(t, `${NATIVE}#s=${STORED_SANDBOX}`);
  assert.match(await textOf(page), /"after 3s kill 7000 for 20s"/);
  const commands = await page.evaluate(() => runResult.commands.map(({ until, printed }) => [until, printed]));
  assert.deepEqual(commands, [
    [2110085, "OK\n"],
    [42138850, '"hello"\n'],
  ]);
});

// A link that release 69b092f3 created in its sandbox.
const STORED_PARTITION = [
  "H4sIAAAAAAACA22QzWrDMBCE73qKQb3GQfmjpxz6Dr0FHxRlbYvKktGuMYU-fNckpaFUF8Ho29kZSZREOMO-D5UIo2ehyliiDPCoNKUYPMiHwRpzCSV3",
  "sW9NSPPKNbncqJE4UplFTY7OOaUyyVLqR2te8AZOZcFD2YALZPCi1iMx-54QfMaVwEQZMaNLsR9ka5IXyuFzTbZ3buTt9nDSy5rsew0Mfeh8YlpD3cO0",
  "5if88znjYB4tuJk08h1SfWe6Uke64Q8vdV5dOdQ4SWuUnljliwGs79bZPevH3CI3IUU0Ac2EV22uHQRXDJRSsZtf_MCYfJUoseQ7-KXzLND92Dt-Zo_u",
  "X-8d-tXbbuzio-DkTmxb8w21XPHNvAEAAA",
].join("");

test("a link with a partition from a released sandbox gives the same run", async (t) => {
  const page = await open(t, `${NATIVE}#s=${STORED_PARTITION}`);
  assert.match(await textOf(page), /"after 3s partition 7000 \| rest for 20s"/);
  const commands = await page.evaluate(() => runResult.commands.map(({ until, printed }) => [until, printed]));
  assert.deepEqual(commands, [
    [3131800, "OK\n"],
    [42157757, '"hello"\n'],
  ]);
});

// A link that release dd1435a66 created in its sandbox.
const STORED_TERMINAL = [
  "H4sIAAAAAAAAA3WQQXKDMAxF9zqFhnVhTNMkq56gR2BYOEYknhjEWKJMbl8bmClddGn99_X1rV4D4ScWXz4EtDhYUYoFCFGXxjVA43js_b0FF-aslSN3",
  "VKofiGdNyLsxJlEPFm2Bvyk6Hgav5WLj6Md7InobhPKibUELW4gk6QSRpuCdlXJKqzdhze05DusJGudsbhaOz8C2a1sY7bDeTCntdePuVUC0mke1AVEb",
  "9egUF_2Ubkurp5zZAGJh-xx0rj5MLfjM3a-pR_H2q9VmEyN1XkoXPJZThmrce2D-CPljqf-zCCn2zPigEHizHCC3c2blbkdqsV7xLFV1kcPgcs2vFvwo",
  "tJc9wQ_n80K4ywEAAA",
].join("");

test("a link with typed commands from a released sandbox gives the same run", async (t) => {
  const page = await open(t, `${NATIVE}#s=${STORED_TERMINAL}`);
  assert.match(await textOf(page), /"after 11.401s redis-cli -p 7001 set foo hello"/);
  assert.equal(await page.evaluate(() => runResult.page.fingerprint), "b1065ef4f1a03307");
});

test("a challenge link of the releases 69b092f3 and dd1435a66 opens with its score", async (t) => {
  const page = await open(t, `${NATIVE}#challenge=1.one-kill.1`);
  assert.match(await page.locator("#kind").textContent(), /^Challenge 1\b/);
  assert.match(await page.locator("#task").textContent(), /1 step/);
});

test("neither a shared link nor the address has a password", async (t) => {
  const page = await open(t, `${NATIVE}#s=${STORED_PARTITION}`);
  const text = (await textOf(page)).replace("[config]", '[config]\nmasterauth = "hunter2"');
  await write(page, text);
  await page.locator("#share").click();
  const link = await page.locator("#notice input").inputValue();
  await page.waitForFunction((link) => location.href === link, link);

  const shared = await page.evaluate((code) => textFromLink(code), link.split("#s=")[1]);
  assert.equal(shared, text.replace("hunter2", "hidden-1").replace(/^#.*/m, ""));
  assert.equal(await textOf(page), text);
});

test("a challenge link from the second release opens its challenge", async (t) => {
  const page = await open(t, `${NATIVE}#challenge=1.lost-write.3`);
  assert.match(await page.locator("#kind").textContent(), /^Challenge 2\b/);
  assert.match(await page.locator("#task").textContent(), /3 steps/);
});

test("the scenario on the command line opens", async (t) => {
  const page = await open(t, await servePlayground("scenarios/segfault.toml"));
  assert.equal(await textOf(page), readFileSync("scenarios/segfault.toml", "utf8"));
});

test("stepping follows the script to its last reply", async (t) => {
  const page = await open(t, `${NATIVE}#scenario=node_down`);
  const marked = await page.evaluate(() =>
    Array.from({ length: 25 }, () => {
      $("next").click();
      return $("script-steps").querySelector("[aria-current]").textContent;
    }),
  );
  const order = /segfault 7002.*wait until.*get key.*CLUSTERDOWN.*cluster nodes.*master,fail .*"Hello".*expect 7002/s;
  assert.match(marked.join("\n"), order);
  assert.match(await cluster(page).locator(".client .command").textContent(), /get key → "Hello"/);

  await page.locator("#script-steps").getByRole("button", { name: "get key" }).first().click();
  assert.match(await cluster(page).locator(".client .command").textContent(), /CLUSTERDOWN/);
  assert.doesNotMatch(await page.locator("#script-steps").textContent(), /"Hello"/);
});

test("a click on a step shows that step, not the restart that follows at the same instant", async (t) => {
  const page = await open(t, `${NATIVE}#scenario=node_down`);
  await page.locator("#script-steps").getByRole("button", { name: "cluster nodes" }).first().click();
  assert.match(await page.locator("#script-steps [aria-current]").textContent(), /cluster nodes/);
  assert.match(await headline(page), /7002 is down/);
});

test("a reload picks up an edit of the file, and an invalid edit loses nothing", async (t) => {
  const file = join(directory, "edited.toml");
  writeFileSync(file, scenario(["wait 5s"]));
  const page = await open(t, await servePlayground(file));
  const reload = async (text) => {
    writeFileSync(file, text);
    await page.reload();
    await page.locator("#notice").waitFor();
    await settle(page);
  };
  await perform(page, "Kill 7000");
  const mine = await textOf(page);

  await reload(scenario(["kill 7009"]));
  assert.match(await page.locator("#notice").textContent(), /edited\.toml:9:16: .*7009/);
  assert.equal(await textOf(page), mine);

  await reload(scenario(["kill 7001"]));
  assert.equal(await textOf(page), scenario(["kill 7001"]));
  await perform(page, "Dismiss");
  await perform(page, "Undo");
  assert.equal(await textOf(page), mine);
});

test("the playground works without web workers", NEEDS_WASM, async (t) => {
  const page = await open(t, WASM, { script: "delete window.Worker" });
  await clickAction(page, "7000", "Kill");
  await cluster(page).getByText(/^7000 is killed/).waitFor();
});

test("markup in a scenario is escaped", async (t) => {
  const markup = "</script><script>top.obeyed = 1</script><img src=x onerror='top.obeyed = 1'>";
  const page = await open(t);
  await write(page, scenario([`redis-cli -p 7001 echo "${markup}"`, "kill 7000", "wait 1m"], `title = ${JSON.stringify(markup)}`));
  await pass(page, 20);
  assert.match(await page.locator("#printed").textContent(), /<img src=x/);
  assert.equal(await page.evaluate(() => window.obeyed), undefined);
});

// GitHub Pages serves a project's site below the name of its repository.
test("the static site runs a scenario under a sub-path", NEEDS_WASM, async (t) => {
  const base = "/some/repo/";
  const files = new Map([
    [base, { name: "index.html", type: "text/html" }],
    [`${base}engine.wasm.gz`, { name: "engine.wasm.gz", type: "application/gzip" }],
  ]);
  const requested = new Set();
  const server = createServer(({ url }, response) => {
    // The full browser requests an icon for any page.
    if (url === "/favicon.ico") return response.writeHead(204).end();
    requested.add(url);
    const file = files.get(url);
    if (!file) return response.writeHead(404).end();
    response.writeHead(200, { "content-type": file.type }).end(readFileSync(join(PLAYGROUND, file.name)));
  });
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  t.after(() => server.close());

  const page = await open(t, `http://127.0.0.1:${server.address().port}${base}`);
  assert.match(await headline(page), /All nodes are healthy/);

  const text = scenario(["kill 7000", "wait until 7003 is master"]);
  await write(page, text);
  await settle(page);
  const file = join(directory, "static.toml");
  writeFileSync(file, text);
  const { stderr } = spawnSync(SIM, ["run", "--quiet", "--stats", file], { encoding: "utf8" });
  assert.match(stderr, new RegExp(await page.evaluate(() => runResult.page.fingerprint)));
  assert.deepEqual([...requested], [...files.keys()]);
});

test("fingerprints match the native binary", NEEDS_WASM, async (t) => {
  const page = await open(t, WASM);
  const names = execFileSync(SIM, ["examples"], { encoding: "utf8" }).match(/^@\S+/gm);
  let compared = 0;
  for (const name of everyNth(4, names.filter((name) => name !== "@antirez_partitions"))) {
    const here = await page.evaluate(async (name) => {
      window.direct ??= await engineOf(ENGINE.module);
      const open = JSON.parse(direct({ ask: "open", name }));
      const reply = JSON.parse(direct({ ask: "run", name, text: open.shown ?? open.text }));
      return reply.page && { fingerprint: reply.page.fingerprint, nodes: reply.page.nodes.length };
    }, name.slice(1));
    assert.ok(here, `${name} should run in the browser`);
    if (here.nodes > 20) continue;
    const { stderr } = spawnSync(SIM, ["run", "--quiet", "--stats", name], { encoding: "utf8" });
    assert.match(stderr, new RegExp(here.fingerprint), name);
    compared++;
  }
  t.diagnostic(`${compared} scenarios`);
  assert.ok(compared > (IS_EXTENDED ? 60 : 15), `${compared}`);
});
