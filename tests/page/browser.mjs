// Shared helpers for the playground tests. `.ci/page` sets the required variables: PLAYGROUND (the
// output of `web/build`), CHROMIUM (the browser) and TOOLS (a directory with playwright-core).

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { join } from "node:path";
import { after, before } from "node:test";
import { pathToFileURL } from "node:url";

const { CHROMIUM, TOOLS, PLAYGROUND } = process.env;
const { chromium } = createRequire(join(TOOLS, "package.json"))("playwright-core");

export const FILE = pathToFileURL(join(PLAYGROUND, "playground.html")).href;
export let browser;

before(async () => {
  const args = ["--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"];
  browser = await chromium.launch({ executablePath: CHROMIUM, args });
});
after(() => browser?.close());

// Opens an address in a new page. Any console or page error fails the test.
export async function openPage(t, address, { script, ...options } = {}) {
  const page = await browser.newPage({ viewport: { width: 1600, height: 900 }, ...options });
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
export async function open(t, address = FILE, options = {}) {
  const page = await openPage(t, address.includes("#") ? address : `${address}#playground`, options);
  await cluster(page).locator(".card").first().waitFor();
  return page;
}

export const cluster = (page) => page.frameLocator("#view");
export const headline = (page) => cluster(page).locator(".what").textContent();
export const textOf = (page) => page.locator("#text").inputValue();
export const card = (page, name) => cluster(page).locator(".card", { has: page.locator(`b:text-is("${name}")`) });

// Clicks an action in a node's menu.
export async function clickAction(page, name, action) {
  const menu = cluster(page).getByRole("group", { name: `Actions for ${name}` });
  if (!(await menu.isVisible())) await card(page, name).click();
  await menu.getByRole("button", { name: action, exact: true }).click();
}

// Returns the bounding box of a node's card. Retries because cards are briefly detached during a
// redraw.
async function boxOf(page, name) {
  for (;;) {
    await card(page, name).waitFor();
    const place = await card(page, name).boundingBox();
    if (place) return place;
  }
}

// Cuts a link by dragging between two cards, or through the menu on touch devices.
async function drawLine(page, one, other) {
  if (await page.evaluate(() => navigator.maxTouchPoints)) {
    await card(page, one).click();
    return cluster(page).getByLabel("Cut link to…").selectOption(other);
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
  const done = page.evaluate(() => runCount);
  const [, port, command] = /^(\d+)> (.*)$/.exec(action) ?? [];
  const [, name, node] = /^([A-Z][a-z ]+)(?: (\d+))?$/.exec(action) ?? [];
  const [, one, other] = /^cut (\d+) (\d+)$/.exec(action) ?? [];
  const before = await done;
  if (action.startsWith("+")) return page.getByRole("button", { name: action, exact: true }).click();
  if (port) {
    await page.locator("#port").selectOption(port);
    await page.locator("#command").fill(command);
    await page.locator("#command").press("Enter");
  } else if (node) {
    await clickAction(page, node, name);
  } else if (name) {
    await page.getByRole("button", { name, exact: true }).click();
  } else if (one) {
    await drawLine(page, one, other);
  } else {
    await page.locator("#step").fill(action);
    await page.locator("#step").press("Enter");
  }
  const isOver = (before) => !$("notice").hidden || (runCount > before && !$("command").value && !$("step").value);
  await page.waitForFunction(isOver, before);
  await page.evaluate(() => ENGINE.last);
  assert.ok(await page.locator("#notice").isHidden(), `${action}: ${await page.locator("#notice").textContent()}`);
}
