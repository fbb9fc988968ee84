// Shared helpers for the playground tests. `.ci/page` sets the variables: CHROMIUM (the browser), TOOLS
// (a directory with playwright-core) and, for the WebAssembly tests, PLAYGROUND (the output of `web/build`).

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { after, before } from "node:test";
import { pathToFileURL } from "node:url";

import { servePlayground } from "./server.mjs";

const { CHROMIUM, TOOLS, PLAYGROUND } = process.env;
const { chromium } = createRequire(join(TOOLS, "package.json"))("playwright-core");

// The playground on WebAssembly, and on the native server.
export const WASM = PLAYGROUND && pathToFileURL(join(PLAYGROUND, "playground.html")).href;
export const NATIVE = await servePlayground();
// The options of a test that opens WASM.
export const NEEDS_WASM = { skip: !PLAYGROUND && "needs the WebAssembly build: run `.ci/run wasm`" };
export let browser;

before(async () => {
  const args = ["--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"];
  browser = await chromium.launch({ executablePath: CHROMIUM, args: [...args, "--process-per-site"] });
});
after(() => browser?.close());

let sharedContext;

// Creates a tab for `address`. Tabs share a renderer process and its compiled code, which makes
// pages much cheaper to load. They share no state, because the pages only use `sessionStorage`.
// A tab gets its own context and process if it is `isolated` or emulates a device.
export async function newTab(address, { isolated = false, viewport = { width: 1600, height: 900 }, ...options }) {
  const { colorScheme, reducedMotion, ...device } = options;
  if (isolated || Object.keys(device).length) return browser.newPage({ viewport, ...options });

  if (!sharedContext) {
    sharedContext = await browser.newContext();
    // This idle tab keeps the process alive between tests.
    const idle = await sharedContext.newPage();
    await idle.emulateMedia({ reducedMotion: "reduce" });
    await idle.goto(address.split("#")[0]);
  }

  const page = await sharedContext.newPage();
  await page.setViewportSize(viewport);
  await page.emulateMedia({ colorScheme, reducedMotion });
  return page;
}

// Stops the playground's timers and animation frames, so that only `page.clock` advances them.
export async function freezeClock(page) {
  assert.notEqual(page.context(), sharedContext, "a clock belongs to a context, so the tab must be isolated");
  // A pending request could no longer cancel its real timeout.
  await page.evaluate(() => ENGINE.last.then(() => {}));
  await page.clock.install({ time: 0 });
  await page.clock.pauseAt(3_600_000);
}

// Returns the result of `action` and the CPU time of all the browser's processes during it. Unlike
// wall-clock time, that does not grow when other programs compete for the machine.
export async function measureCpu(action) {
  const session = await browser.newBrowserCDPSession();
  const processes = async () => (await session.send("SystemInfo.getProcessInfo")).processInfo;
  const start = new Map((await processes()).map(({ id, cpuTime }) => [id, cpuTime]));
  const result = await action();

  let cpuMs = 0;
  for (const { id, cpuTime } of await processes()) {
    // A process that is exiting may report zero.
    cpuMs += 1000 * Math.max(0, cpuTime - (start.get(id) ?? 0));
  }
  await session.detach();
  return { result, cpuMs };
}

// Evaluates an expression with a large result. JSON is much faster than Playwright's serialisation.
export const evaluateJson = async (page, expression) => JSON.parse(await page.evaluate(`JSON.stringify(${expression})`));

// Opens an address in a new page. Any console or page error fails the test.
export async function openPage(t, address, { script, ...options } = {}) {
  const page = await newTab(address, options);
  const errors = [];
  page.on("console", (message) => message.type() === "error" && errors.push(message.text()));
  page.on("pageerror", (error) => errors.push(error.stack));
  t.after(async () => {
    await page.close();
    assert.deepEqual(errors, []);
  });
  if (script) await page.addInitScript(script);
  await page.goto(address);
  return page;
}

// Opens the playground screen and waits for the cluster to appear.
export async function open(t, address = NATIVE, options = {}) {
  const page = await openPage(t, address.includes("#") ? address : `${address}#playground`, options);
  await cluster(page).locator(".node-button").first().waitFor();
  await settle(page);
  return page;
}

// Waits until the playground has finished opening its content and has no queued actions.
export const settle = (page) =>
  page.evaluate(async () => {
    let last;
    while (last !== queue) await (last = queue).then(() => opening).then(() => addressing).then(() => new Promise(setTimeout));
  });

// Chooses a lesson, challenge or scenario in the picker.
export async function pick(page, name) {
  await page.locator("#pick").click();
  const link = page.locator("#catalogue").getByRole("link", { name }).first();
  const hash = await link.getAttribute("href");
  await link.click();
  await page.waitForFunction((hash) => openedHash === hash, hash);
  await settle(page);
}

// Calls `action` while a tool (Scenario, Settings or Glossary) is open in the drawer.
export async function withTool(page, name, action) {
  if (await page.locator("#drawer").isHidden()) await page.locator("#tools").click();
  await page.locator("#drawer-tabs").getByRole("button", { name }).click();
  const result = await action();
  await page.locator("#close-tools").click();
  return result;
}

// Replaces the editor's text and waits for the scenario to run. The editor stays open.
export async function write(page, text) {
  const before = await page.evaluate(() => (showTool("script"), runCount));
  await page.locator("#text").fill(text);
  await page.waitForFunction((before) => runCount > before, before);
  await page.evaluate(() => ENGINE.last.then(() => {}));
}

export const cluster = (page) => page.frameLocator("#view");
export const headline = (page) => cluster(page).locator(".what").textContent();
export const textOf = (page) => page.locator("#text").inputValue();
export const nodeButton = (page, name) => cluster(page).locator(`.node-button[aria-label="${name}"]`);
export const drawnNode = (page, name) => cluster(page).locator(`.node[data-node="${name}"]`);

// Clicks an action in a node's menu.
export async function clickAction(page, name, action) {
  const menu = cluster(page).getByRole("group", { name: `Actions for ${name}` });
  if (!(await menu.isVisible())) await nodeButton(page, name).click();
  await menu.getByRole("button", { name: action, exact: true }).click();
}

// Returns the bounding box of a node. Retries because a new run replaces the nodes.
async function boxOf(page, name) {
  for (;;) {
    await nodeButton(page, name).waitFor();
    const place = await nodeButton(page, name).boundingBox();
    if (place) return place;
  }
}

// Cuts a link by dragging between two nodes, or through the menu on touch devices.
async function drawLine(page, one, other) {
  if (await page.evaluate(() => navigator.maxTouchPoints)) {
    await clickAction(page, one, "Cut link to…");
    return clickAction(page, one, other);
  }
  const [from, to] = [await boxOf(page, one), await boxOf(page, other)];
  await page.mouse.move(from.x + from.width / 2, from.y + from.height / 2);
  await page.mouse.down();
  await page.mouse.move(to.x + to.width / 2, to.y + to.height / 2, { steps: 5 });
  await page.mouse.up();
}

// Performs a user action and waits for the result:
//
// - `Kill 7000` clicks an action in a node's menu.
// - `+5 s` or `Heal network` clicks a button.
// - `7003> get b` runs a command in the terminal.
// - `cut 7000 7001` drags between two nodes.
// - Anything else is entered as a scenario step.
export async function perform(page, action) {
  const [, port, command] = /^(\d+)> (.*)$/.exec(action) ?? [];
  const [, name, node] = /^([A-Z][a-z ]+)(?: (\d+))?$/.exec(action) ?? [];
  const [, one, other] = /^cut (\d+) (\d+)$/.exec(action) ?? [];
  if (port) {
    await page.locator("#port").selectOption(port);
    await page.locator("#command").fill(command);
    await page.locator("#command").press("Enter");
  } else if (node) {
    await clickAction(page, node, name);
  } else if (name || action.startsWith("+")) {
    await page.getByRole("button", { name: action, exact: true }).click();
  } else if (one) {
    await drawLine(page, one, other);
  } else {
    await withTool(page, "Scenario", async () => {
      await page.locator("#step").fill(action);
      await page.locator("#step").press("Enter");
    });
  }
  await settle(page);
  assert.equal(await page.locator("#notice p").textContent(), "", action);
}

// Returns the serious and critical axe-core violations in the page and its iframe.
export async function axeViolations(page) {
  const source = readFileSync(join(TOOLS, "node_modules", "axe-core", "axe.min.js"), "utf8");
  const found = [];
  for (const frame of page.frames()) {
    // The viewer's frame is empty until the playground screen is opened.
    if (await frame.evaluate(() => window.frameElement?.checkVisibility() === false)) continue;
    if (await frame.evaluate(() => !window.axe)) await frame.evaluate(source);
    const { violations } = await frame.evaluate(() => axe.run(document, { iframes: false, resultTypes: ["violations"] }));
    const bad = violations.filter(({ impact }) => ["serious", "critical"].includes(impact));
    found.push(...bad.map(({ id, nodes }) => `${id}: ${nodes.map(({ target }) => target.join(" ")).join(", ")}`));
  }
  return found;
}

// Runs in the playground's document. Returns the parts that overlap or do not fit.
function layoutErrors() {
  const errors = [];
  const nameOf = (part) => part.id || `"${part.textContent.trim().slice(0, 30)}"`;
  const visible = (root, selector) => [...root.querySelectorAll(selector)].filter((part) => part.checkVisibility());
  // Checks that the parts lie within the container and do not overlap each other.
  function check(container, parts) {
    const { clientWidth, clientHeight } = container;
    const isRoot = container.tagName === "HTML";
    const outer = isRoot ? new DOMRect(0, 0, clientWidth, clientHeight) : container.getBoundingClientRect();
    const boxes = parts.map((part) => part.getBoundingClientRect());
    boxes.forEach((box, index) => {
      const excess = [outer.left - box.left, outer.top - box.top, box.right - outer.right, box.bottom - outer.bottom];
      if (Math.max(...excess) > 1) errors.push(`${nameOf(parts[index])} is cut off`);
      boxes.slice(0, index).forEach((other, earlier) => {
        const width = Math.min(box.right, other.right) - Math.max(box.left, other.left);
        const height = Math.min(box.bottom, other.bottom) - Math.max(box.top, other.top);
        if (width > 1 && height > 1) errors.push(`${nameOf(parts[index])} overlaps ${nameOf(parts[earlier])}`);
      });
    });
  }
  const [root, inner] = [document.documentElement, FRAME.contentDocument.documentElement];
  if (root.scrollWidth > root.clientWidth || root.scrollHeight > root.clientHeight) errors.push("the page scrolls");
  const controls = ":is(#top, #playback, #task-actions, #prompt, #commands) :is(a, button, input, select, output)";
  check(root, visible(root, `#view, #notice, #stages, #task-body, #printed, #drawer, ${controls}`));
  check(inner, visible(inner, ".what, .disc, .holdings .label, .client, .opinion, .sides .label"));
  for (const name of visible(inner, ".node .name")) {
    if (parseFloat(name.style.fontSize) * name.getScreenCTM().a < 11) errors.push(`${nameOf(name)} is tiny`);
  }
  check($("task-body"), visible(root, ".sentence, .choices button, #task .question, #task .verdict"));
  for (const part of visible(root, "#task-body, #printed")) {
    if (part.scrollWidth > part.clientWidth) errors.push(`${part.id} scrolls sideways`);
  }
  return errors;
}

// Asserts that the nodes, the current sentence and all controls are on the screen without overlap.
export async function assertFits(page, message) {
  // The viewer adapts to a new size on the next frame.
  await page.evaluate(() => new Promise(requestAnimationFrame));
  assert.deepEqual(await page.evaluate(layoutErrors), [], message);
}
