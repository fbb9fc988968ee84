// Tests that the playground loses no work, and that it recovers from failed requests.

/* global ENGINE, endOfRun, now, runResult, runText, seek, showTool, textFromLink -- These run in the playground's document. */

import assert from "node:assert/strict";
import { test } from "node:test";

import { NATIVE, NEEDS_WASM, WASM, assertFits, axeViolations, clickAction, cluster } from "./browser.mjs";
import { open, openPage, perform, settle, textOf, write } from "./browser.mjs";
import { firstFew } from "./size.mjs";

// Runs in the page. Once `sessionStorage.allowed` more requests have succeeded, all others fail in the
// transport of either engine: `fetch` for the server, and the worker for WebAssembly.
function injectFailures() {
  function fails() {
    if (sessionStorage.allowed === undefined) return false;
    sessionStorage.allowed--;
    return sessionStorage.allowed < 0;
  }
  const { fetch } = window;
  window.fetch = (url, options) => (url.startsWith("/engine?") && fails() ? Promise.reject(new TypeError()) : fetch(url, options));
  const { postMessage } = Worker.prototype;
  Worker.prototype.postMessage = function (message) {
    if (!message.question || !fails()) return postMessage.call(this, message);
    queueMicrotask(() => this.dispatchEvent(new MessageEvent("message", { data: { error: "injected failure" } })));
  };
}

const OPTIONS = { viewport: { width: 1280, height: 800 }, reducedMotion: "reduce", script: injectFailures };
const openAt = (t, hash) => open(t, `${NATIVE}${hash}`, OPTIONS);
const failAfter = (page, allowed) => page.evaluate((allowed) => (sessionStorage.allowed = allowed), allowed);
const retryButtons = (page) => page.getByRole("button", { name: "Retry" });
const noticeOf = (page) => page.locator("#notice p").textContent();
const show = (page, tool) => page.evaluate((tool) => showTool(tool), tool);

// Stops the failures, and returns true if there was one.
const stopFailing = (page) =>
  page.evaluate(() => {
    const hasFailed = sessionStorage.allowed < 0;
    delete sessionStorage.allowed;
    return hasFailed;
  });

// Waits until the page has followed its address, and has handled all input.
async function idle(page) {
  await page.waitForFunction("typeof currentScreen === 'object' && currentScreen === wantedScreen() && !typing");
  // The events of a navigation are fired in a later task.
  await page.evaluate(() => new Promise(requestAnimationFrame));
  await settle(page);
  await page.evaluate(() => ENGINE.last.then(() => {}));
}

async function retry(page) {
  await retryButtons(page).first().click();
  await idle(page);
}

// Calls `history.go`, and waits for the other entry.
async function go(page, delta) {
  const travel = (delta) => new Promise((done) => (addEventListener("popstate", () => done(), { once: true }), history.go(delta)));
  await page.evaluate(travel, delta);
  await idle(page);
}

async function reload(page) {
  await page.reload();
  await idle(page);
}

async function pickLink(page, hash) {
  await page.locator("#pick").click();
  await page.locator(`#picker a[href="${hash}"]`).first().evaluate((link) => link.click());
  await idle(page);
}

async function paste(page, text) {
  await show(page, "script");
  await page.locator("#text").fill(text);
  await idle(page);
}

async function typeComment(page, comment) {
  await show(page, "script");
  await page.locator("#text").press("Control+Home");
  await page.keyboard.type(`#${comment}\n`);
  await page.locator("#text").blur();
  await idle(page);
}

async function undo(page) {
  await show(page, "script");
  await page.locator("#undo").click();
  await idle(page);
}

async function enter(page, line) {
  await show(page, null);
  await page.locator("#command").fill(line);
  await page.locator("#command").press("Enter");
  await idle(page);
}

async function typeSeed(page, digits) {
  await show(page, "settings");
  await page.locator("#seed").press("Control+a");
  await page.keyboard.press("Backspace");
  await page.keyboard.type(digits);
  await page.locator("#seed").blur();
  await idle(page);
}

const addressedText = (page) => page.evaluate(() => textFromLink(location.hash.slice("#s=".length)));
const scenario = (title, step = "wait 1s") =>
  `title = "${title}"\ncluster = { masters = 3, replicas-per-master = 1, formed = true }\nscript.steps = ["${step}", "wait 1m"]\n`;

const CHALLENGE = "#challenge=1.one-kill";
const LINKS = ["#sandbox", "#lesson=1", "#scenario=node_down", CHALLENGE];

// A random user, with a model of what the page must show: the texts of each piece of work, oldest first,
// and the work of each history entry.
class Walk {
  works = new Map();
  starts = new Map();
  entries = ["#sandbox"];
  index = 0;
  log = [];

  constructor(page, seed) {
    this.page = page;
    this.state = seed;
  }

  random(count) {
    this.state = (Math.imul(this.state, 1664525) + 1013904223) >>> 0;
    return Math.floor((this.state / 2 ** 32) * count);
  }

  choose(items) {
    return items[this.random(items.length)];
  }

  get id() {
    return this.entries[this.index];
  }

  get texts() {
    return this.works.get(this.id);
  }

  visit(id) {
    this.entries.splice(++this.index, Infinity, id);
  }

  // Returns the moves that are possible now. Each one acts on the page, and may return a function that
  // updates the model once the failed requests have been retried.
  moves() {
    const { page, id, texts } = this;
    const travel = (delta) => async () => {
      this.index += delta;
      await go(page, delta);
    };
    const moves = { reload: () => reload(page) };
    if (this.index > 0) moves.back = travel(-1);
    if (this.index < this.entries.length - 1) moves.forward = travel(1);

    moves.pick = async () => {
      const link = this.choose([...new Set([...LINKS, ...this.works.keys()])]);
      if (link !== id) this.visit(link);
      await pickLink(page, link);
    };
    moves.restart = async () => {
      if (texts.at(-1) !== this.starts.get(id)) texts.push(this.starts.get(id));
      await pickLink(page, id);
      await page.getByRole("button", { name: "Start afresh" }).press("Enter");
      await idle(page);
    };
    moves.click = async () => {
      const node = this.choose(["7000", "7001", "7002"]);
      await cluster(page).locator(`.node-button[aria-label="${node}"]`).press("Enter");
      const action = cluster(page).getByRole("group", { name: `Actions for ${node}` }).getByRole("button", { name: /^(Kill|Start)$/ });
      const isOffered = await action.first().isVisible();
      if (isOffered) await action.first().press("Enter");
      await idle(page);
      await page.keyboard.press("Escape");
      return isOffered ? () => this.expectEdit(RegExp(`(kill|start) ${node}`, "g")) : undefined;
    };
    if (texts.length > 1) {
      moves.undo = async () => {
        texts.pop();
        await undo(page);
      };
    }
    if (id === CHALLENGE) return moves;

    const word = `w${this.log.length}`;
    moves.command = async () => {
      await enter(page, `echo ${word}`);
      return () => this.expectEdit(RegExp(`echo ${word}\\b`, "g"));
    };
    moves.seed = async () => {
      const seed = String(100 + this.log.length);
      await typeSeed(page, seed);
      return () => this.expectEdit(RegExp(`^seed *= ${seed}$`, "gm"));
    };
    moves.type = async () => {
      texts.push(`#${word}\n${texts.at(-1)}`);
      await typeComment(page, word);
    };
    moves.paste = async () => {
      const text = scenario(word, this.choose(["wait 1s", "wait 2s", "kil 7000"]));
      await paste(page, text);
      this.entries[this.index] = await page.evaluate(() => history.state.session);
      this.works.set(this.id, [texts.at(-1), text]);
    };
    return moves;
  }

  // An action must add its line exactly once, or leave the text alone and give the reason.
  async expectEdit(line) {
    const [before, after] = [this.texts.at(-1), await textOf(this.page)];
    if (after === before) return assert.match(await noticeOf(this.page), /^(Cannot apply|Ignored)/);
    assert.equal(after.match(line)?.length, (before.match(line)?.length ?? 0) + 1, after);
    this.texts.push(after);
  }

  async check() {
    const text = await textOf(this.page);
    if (!this.texts) this.works.set(this.id, [text]);
    if (!this.starts.has(this.id)) this.starts.set(this.id, this.texts.at(-1));
    // The engine writes a challenge's text again from its steps, without aligning the keys.
    const comparable = (text) => (this.id === CHALLENGE ? text.replace(/ += /g, " = ") : text);
    assert.equal(comparable(text), comparable(this.texts.at(-1)));
    assert.equal(await this.page.locator("#undo").isEnabled(), this.texts.length > 1);
    if (!text.includes("kil ")) assert.equal(await this.page.evaluate(() => runText), text);

    const isTask = /^#(lesson|challenge)/.test(this.id);
    if (this.id.startsWith("#draft") || (!isTask && text !== this.starts.get(this.id))) assert.equal(await addressedText(this.page), text);
    else assert.equal(new URL(this.page.url()).hash, this.id);
  }

  async step() {
    const [name, move] = this.choose(Object.entries(this.moves()));
    const allowed = this.random(3) ? null : this.random(name === "reload" ? 6 : 3);
    this.log.push(allowed === null ? name : `${name} (failing after ${allowed})`);

    if (allowed !== null) await failAfter(this.page, allowed);
    const updateModel = await move();
    if (await stopFailing(this.page)) await retry(this.page);
    assert.equal(await retryButtons(this.page).count(), 0);
    await updateModel?.();
    await this.check();
  }

  // Returns to every piece of work after a reload.
  async finish() {
    await reload(this.page);
    for (const id of [...this.works.keys()].filter((id) => id !== this.id)) {
      this.visit(id);
      await pickLink(this.page, id);
      await this.check();
    }
  }
}

// A browser keeps 50 history entries.
const WALK_STEPS = 30;

for (const [engine, address, options] of [["the server", NATIVE, {}], ["WebAssembly", WASM, NEEDS_WASM]]) {
  for (const seed of firstFew(2, [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12])) {
    test(`random walk ${seed} loses no edit on ${engine}`, options, async (t) => {
      const walk = new Walk(await open(t, `${address}#sandbox`, OPTIONS), Math.imul(seed, 0x9e3779b1));
      try {
        await walk.check();
        while (walk.log.length < WALK_STEPS) await walk.step();
        await walk.finish();
      } catch (error) {
        t.diagnostic(`in ${walk.id}, after: ${walk.log.join(", ")}`);
        throw error;
      }
    });
  }
}

test("the tour leads back to a pasted scenario, whose address opens its latest text", async (t) => {
  const page = await openPage(t, `${NATIVE}#tour`, OPTIONS);
  const leaveTour = () => page.getByRole("link", { name: "Playground →" }).click().then(() => idle(page));
  await leaveTour();
  await paste(page, scenario("Mine", "kil 7000"));
  await typeComment(page, "corrected");
  const text = await textOf(page);
  assert.equal(await textOf(await open(t, page.url(), OPTIONS)), text);

  await go(page, -1);
  await leaveTour();
  assert.equal(await textOf(page), text);
});

test("Undo removes one action, after a reload and after the script was extended", async (t) => {
  const page = await openAt(t, "#sandbox");
  const texts = [];
  for (const action of ["Kill 7000", "Start 7000", "7001> set b 1"]) {
    texts.push(await textOf(page));
    await perform(page, action);
  }
  await enter(page, "wait 6m");
  await reload(page);
  while (texts.length) {
    await undo(page);
    assert.equal(await textOf(page), texts.pop());
  }
  assert.ok(await page.locator("#undo").isDisabled());
});

test("restarting a lesson can be undone, with its stage and its clock", async (t) => {
  const page = await openAt(t, "#lesson=1");
  for (const action of ["Observe", "Kill 7000"]) await perform(page, action);
  const state = async () => [await textOf(page), await page.evaluate(() => now), await page.locator("#task").textContent()];
  const before = await state();
  await pickLink(page, "#lesson=1");
  assert.deepEqual(await state(), before);
  await page.getByRole("button", { name: "Start afresh" }).click();
  await idle(page);
  assert.doesNotMatch(await textOf(page), /kill 7000/);
  await page.getByRole("button", { name: "Restore my changes" }).click();
  await idle(page);
  assert.deepEqual(await state(), before);
});

test("a session that the previous release stored opens", async (t) => {
  const stored = JSON.stringify({ hash: "#sandbox", text: scenario("Stored"), at: 3e6, givenText: null });
  const script = `if (top === window) sessionStorage.playground = ${JSON.stringify(stored)}`;
  const page = await open(t, `${NATIVE}#playground`, { ...OPTIONS, script });
  assert.deepEqual([await textOf(page), await page.evaluate(() => now)], [scenario("Stored"), 3e6]);
});

test("an invalid setting is refused with its reason, and the sliders reach the sandbox's values", async (t) => {
  const page = await openAt(t, "#sandbox");
  await perform(page, "Kill 7003");
  const text = await textOf(page);
  const slide = (id, key) => page.locator(id).press(key).then(() => idle(page));

  for (const seed of ["", "-1", "99999999999999999999999"]) {
    await typeSeed(page, seed);
    assert.match(await noticeOf(page), /^Cannot apply.*seed/, seed);
    assert.doesNotMatch(await textOf(page), /seed = (""|-|")/);
  }
  await typeSeed(page, "12345");
  assert.equal(await page.evaluate(() => runResult.settings.seed), "12345");
  while ((await textOf(page)) !== text) await undo(page);

  await show(page, "settings");
  await slide("#replicas", "Home");
  assert.match(await noticeOf(page), /^Cannot apply.*7003/);
  assert.deepEqual([await textOf(page), await page.locator("#replicas").inputValue()], [text, "1"]);

  assert.equal(await page.locator("#latency + output").textContent(), "200ms to 350ms");
  for (const id of ["#latency", "#timeout"]) {
    await slide(id, "ArrowLeft");
    assert.notEqual(await textOf(page), text);
    await slide(id, "ArrowRight");
    assert.equal(await textOf(page), text);
  }
});

test("an action after the end of a failed run is refused, but an earlier one is not", async (t) => {
  const page = await openAt(t, "#scenario=found/hears_itself");
  const text = await textOf(page);
  await page.evaluate(() => seek(endOfRun()));
  for (const line of ["cluster info", "kill 7001", "wait 1s"]) {
    await enter(page, line);
    assert.match(await noticeOf(page), /the run ends here/, line);
    assert.equal(await textOf(page), text);
  }

  await page.evaluate(() => seek(endOfRun() - 5e6));
  await perform(page, "7001> cluster info");
  assert.match(await page.locator("#printed").textContent(), /cluster_state/);
});

test("Save does not promise that an invalid scenario replays", async (t) => {
  const page = await openAt(t, "#sandbox");
  for (const [step, expected] of [["kil 7000", /has errors/], ["kill 7000", /replays it/]]) {
    await paste(page, scenario("Mine", step));
    await page.locator("#save").click();
    assert.match(await noticeOf(page), expected);
  }
});

test("Start over and the messages recover from failed requests", async (t) => {
  const page = await openAt(t, "#sandbox");
  const start = await textOf(page);
  await perform(page, "Kill 7000");
  await page.keyboard.press("Escape");
  await failAfter(page, 0);
  await page.evaluate(() => seek(100e6));
  await page.getByRole("alert").getByText("the server does not answer").waitFor();
  assert.deepEqual(await axeViolations(page), []);
  await assertFits(page, "a failure");
  await stopFailing(page);
  await retry(page);
  assert.ok(await page.evaluate("messageFeed.windowAt({ text: runText, at: now, nodes: 6, chosen: null }) !== null"));

  await failAfter(page, 0);
  await page.getByRole("button", { name: "Start over" }).click();
  await idle(page);
  assert.equal(await textOf(page), start);
  await stopFailing(page);
  await retry(page);
  await undo(page);
  assert.match(await textOf(page), /kill 7000/);
});

test("a scenario whose run keeps failing can still be edited", async (t) => {
  // Runs in the page. It stands for a scenario that exceeds the time limit.
  function failSlowRuns() {
    const { fetch } = window;
    window.fetch = (url, options) => (options?.body?.includes("# slow") ? Promise.reject(new TypeError()) : fetch(url, options));
  }
  const options = { ...OPTIONS, script: failSlowRuns };
  const sandbox = await open(t, `${NATIVE}#sandbox`, options);
  await typeComment(sandbox, " slow");
  const text = await textOf(sandbox);
  const linked = await open(t, sandbox.url(), options);
  await reload(sandbox);

  for (const page of [sandbox, linked]) {
    await page.bringToFront();
    assert.deepEqual([await textOf(page), await page.locator("#title").textContent()], [text, "The scenario has not run"]);
    await show(page, "script");
    await page.locator("#text").press("Control+Home");
    for (const key of ["Shift+ArrowDown", "Delete"]) await page.keyboard.press(key);
    await idle(page);
    assert.equal(await page.evaluate(() => runText), text.replace("# slow\n", ""));
    assert.equal(await retryButtons(page).count(), 0);
  }
});

test("a failed request is no verdict on a challenge", async (t) => {
  const page = await openAt(t, CHALLENGE);
  await clickAction(page, "7001", "Kill");
  await idle(page);
  await failAfter(page, 1);
  await page.getByRole("button", { name: "Remove kill 7001" }).click();
  await idle(page);
  assert.ok(await stopFailing(page));
  assert.equal(await page.locator("#task .verdict").count(), 0);
  await retry(page);
  assert.doesNotMatch(await page.evaluate(() => runText), /kill 7001/);
});

test("the experiment recovers from failed requests, and its address carries its sliders", async (t) => {
  const script = `sessionStorage.allowed ??= 0; (${injectFailures})()`;
  const page = await openPage(t, `${NATIVE}#experiment=jitter:200ms`, { ...OPTIONS, script });
  const jitter = page.getByRole("slider", { name: "Jitter" });
  const command = (text) => page.locator("#tradeoff-command").getByText(text).waitFor();
  await page.getByText("The experiment cannot start").waitFor();
  await stopFailing(page);
  await retryButtons(page).click();
  await command("--jitter 200ms");

  await failAfter(page, 0);
  await jitter.press("ArrowRight");
  await page.getByText("The experiment stopped").waitFor();
  assert.doesNotMatch(await page.locator("#tradeoff-example").textContent(), /^No /);
  await failAfter(page, 1e6);
  await retryButtons(page).click();
  await command("--jitter 300ms");

  await page.getByRole("slider", { name: "Node timeout" }).press("Home");
  await page.reload();
  await command("--jitter 300ms");
  await page.locator("#tradeoff-sentence").getByText("With a timeout of 500 ms").waitFor();
});

test("a step of the tour can be retried", async (t) => {
  const page = await openPage(t, `${NATIVE}#tour`, { ...OPTIONS, script: `sessionStorage.allowed ??= 0; (${injectFailures})()` });
  await page.getByText("Step 1 cannot be shown").waitFor();
  await failAfter(page, 1e6);
  await retryButtons(page).click();
  await page.locator("#tour-stages .node").first().waitFor();
});

test("the picker tells apart texts with the same title", async (t) => {
  const page = await openAt(t, "#sandbox");
  const untitled = (...steps) => `cluster = { masters = 3, formed = true }\nscript.steps = [\n${steps.map((step) => `  "${step}",\n`).join("")}]`;
  for (const steps of [["wait 1s"], ["kill 7000", "wait 1s"], ["pause 7001", "wait 1s"]]) await write(page, untitled(...steps));
  await idle(page);
  await page.locator("#pick").click();
  const titles = await page.locator("#catalogue section", { hasText: "Your work in this tab" }).locator("a").allTextContents();
  assert.match(titles.join("; "), /^Untitled: pause 7001; Untitled: kill 7000; Untitled \(\d\)$/);
});

test("Share reports whether it has copied the link, and a huge seed gets the limit", async (t) => {
  const page = await openAt(t, "#sandbox");
  await show(page, "script");
  for (const [isAllowed, report] of [[true, "Link copied."], [false, "Copy this link:"]]) {
    await page.evaluate((isAllowed) => {
      navigator.clipboard.writeText = async (text) => (isAllowed ? (window.copied = text) : Promise.reject(new Error("denied")));
    }, isAllowed);
    await page.locator("#share").press("Enter");
    await page.locator("#notice").getByText(report).waitFor();
    assert.equal(await page.locator("#notice input").inputValue(), await page.evaluate(() => window.copied));
  }

  await typeSeed(page, "9223372036854775807");
  assert.match(await textOf(page), /seed = 9223372036854775807/);
  await typeSeed(page, "9223372036854775808");
  assert.match(await noticeOf(page), /the seed must be a whole number from 0 to 9223372036854775807/);
});
