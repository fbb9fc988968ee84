// Browser tests of the output of `sim page`. Run by `.ci/page`.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { directory, headline, open, stepTo, toggleDetails, write } from "./pages.mjs";

const tags = (page, name) => page.locator(`.node[data-node="${name}"] .label`).allTextContents();

const masterDies = write("scenarios/master_dies.toml", "master_dies");

test("the arrow keys step from the kill to the promotion", async (t) => {
  const page = await open(t, masterDies);
  assert.match(await headline(page), /All nodes are healthy/);
  const headlines = [
    /^7000 is killed/,
    /^7004 flags 7000 as PFAIL/,
    /^7\d+, 7\d+, 7\d+ and 7\d+ flag 7000 as PFAIL/,
    /gets a failure report for 7000 from/,
    /marks 7000 as FAIL/,
    /mark 7000 as FAIL/,
    /^7003 requests votes/,
    /votes for 7003/,
    /^7003 is promoted to master of 0-5460/,
  ];
  for (const what of headlines) await stepTo(page, what);
  assert.deepEqual(await tags(page, "7003"), ["slots 0–5460", "epoch 7"]);
  const last = await headline(page);
  await page.keyboard.press("ArrowLeft");
  assert.notEqual(await headline(page), last);
  await page.keyboard.press("Home");
  assert.match(await headline(page), /All nodes are healthy/);
});

test("a link restores the moment, even between simultaneous events", async (t) => {
  const page = await open(t, masterDies);
  // The last failure report and the resulting FAIL have the same timestamp.
  await stepTo(page, /marks 7000 as FAIL/);
  for (const key of ["ArrowLeft", "ArrowRight"]) {
    await page.keyboard.press(key);
    const other = await open(t, await page.locator("#link").evaluate((link) => link.href));
    assert.equal(await headline(other), await headline(page));
  }
});

test("the slider and the timeline seek to any time", async (t) => {
  const page = await open(t, masterDies);
  await page.locator("#time").fill("10000");
  const end = await headline(page);
  assert.ok(await page.locator("#next").isDisabled());
  assert.deepEqual(await tags(page, "7003"), ["slots 0–5460"]);
  const box = await page.locator(".lanes").boundingBox();
  await page.mouse.click(box.x + box.width * 0.3, box.y + box.height / 2);
  assert.notEqual(await headline(page), end);
});

test("time is drawn to scale, and a long idle period is a marked break", async (t) => {
  const page = await open(t, masterDies);
  const xOf = (part) => part.evaluate((path) => path.getBoundingClientRect().x);
  const tick = (text) => xOf(page.locator(".tick", { has: page.getByText(text, { exact: true }) }).locator("path"));
  const zero = await tick("0 s");
  const second = (await tick("1 s")) - zero;
  assert.ok(second > 100, "the idle period should not crush the failover");
  for (let milestone = 0; milestone < 5; milestone++) {
    await page.keyboard.press("PageDown");
    const seconds = parseFloat(await page.locator("#clock b").textContent());
    assert.ok(Math.abs((await xOf(page.locator(".present"))) - zero - seconds * second) < 3, await headline(page));
  }
  assert.match(await page.locator(".break").first().textContent(), /^\d\d s skipped$/);
});

test("milestones can be reached by clicking and with the page keys", async (t) => {
  const page = await open(t, masterDies);
  const moments = { "first PFAIL": /flags? 7000 as PFAIL/, "marked FAIL": /marks 7000 as FAIL/, "new master": /^7003 is promoted/ };
  for (const [name, pattern] of Object.entries(moments)) {
    await page.locator(".names").getByRole("button", { name, exact: true }).click();
    assert.match(await headline(page), pattern, name);
  }
  await page.keyboard.press("Home");
  for (const pattern of [/^7000 is killed/, ...Object.values(moments).slice(0, 2), /requests votes/, /is promoted/, /serve clients again/]) {
    await page.keyboard.press("PageDown");
    assert.match(await headline(page), pattern);
  }
  await page.keyboard.press("PageUp");
  assert.match(await headline(page), /is promoted/);
});

test("a caption announces every shard that starts refusing clients", async (t) => {
  for (const scenario of ["partition", "minority_with_clients"]) {
    const page = await open(t, write(`scenarios/${scenario}.toml`, `${scenario}-service`));
    const steps = await page.evaluate(() => {
      const captions = [];
      for (const next = document.querySelector("#next"); !next.disabled; next.click()) {
        const outages = [...document.querySelectorAll(".label.outage")].filter(({ textContent }) => textContent.includes("not served"));
        captions.push({ refused: outages.length, text: [".what", ".why"].map((name) => document.querySelector(name).textContent).join(" ") });
      }
      return captions;
    });
    assert.ok(steps.some(({ refused }) => refused));
    steps.slice(1).forEach(({ refused, text: caption }, at) => refused > steps[at].refused && assert.match(caption, /refuses? clients|are not served|No slots are served/));
  }
});

test("nodes show their zone, and the clock names the first of two kills", async (t) => {
  const page = await open(t, write("teaching/lessons/07-all-green-again.toml", "zones"));
  await stepTo(page, /are killed/);
  assert.match(await page.locator("#clock b").textContent(), /after the kill$/);
  await stepTo(page, /^7001 and 7003 are killed/);
  assert.match(await page.locator("#clock b").textContent(), /after the first kill$/);
  assert.equal(await page.locator(".zone-region", { hasText: "m2" }).getAttribute("data-members"), "7001 7003");
});

test("lost writes get a milestone, a count and a cause", async (t) => {
  const page = await open(t, write("scenarios/minority_with_clients.toml", "lost"));
  await page.locator(".names").getByRole("button", { name: "writes lost" }).click();
  const [, writes] = /^(\d+) acknowledged writes are lost/.exec(await headline(page));
  assert.ok(Number(writes) > 100);
  assert.match(await page.locator(".why").textContent(), /7003 was promoted without them/);
  const shares = await page.locator(".client .write.fail").allTextContents();
  assert.equal(shares.reduce((sum, text) => sum + Number(/\d+/.exec(text)), 0), Number(writes));
  await toggleDetails(page);
  assert.equal(await page.locator(".bar.lost").count(), 2);
  await page.locator(".names").getByRole("button", { name: "all served" }).click();
  assert.match(await headline(page), /All clients can write again/);
});

test("the page leads with the outcome, and shows refused writes with their cause", async (t) => {
  const scenario = join(directory, "refused.toml");
  writeFileSync(
    scenario,
    `config = { cluster-node-timeout = 2000, min-replicas-to-write = 1 }
cluster = { masters = 3, replicas-per-master = 1, formed = true }
script.steps = ["wait 3s", "kill 7000", "wait 20s"]`,
  );
  const page = await open(t, `${write(scenario, "refused")}#t=20000000`);
  await page.locator(".outcome summary").click();
  assert.match(await page.locator(".outcome").innerText(), /run ended after 20.00 s[^]*Writes refused for/);
  assert.match(await page.locator(".lanes .on-down").first().textContent(), /^node timeout/);
  assert.equal(await headline(page), "7000 is down. Writes to slots 0-5460 are refused.");
  assert.match(await page.locator(".why").textContent(), /NOREPLICAS because of min-replicas-to-write/);
  assert.match(await page.locator(".label.outage").textContent(), /writes refused/);
  assert.equal(await page.getByRole("button", { name: "all served" }).count(), 0);
});

test("a partition shows unsafe writes and the service on each side", async (t) => {
  const page = await open(t, write("@minority_with_clients", "sides"));
  await stepTo(page, /^The network is partitioned:/);
  assert.match(await page.locator(".client").first().textContent(), /not safe: 7000 has no majority/);
  await stepTo(page, /^7003 is promoted/);
  assert.ok((await tags(page, "7000")).includes("not served"));
  assert.ok(!(await tags(page, "7003")).includes("not served"));
  await toggleDetails(page);
  assert.match(await page.locator(".divisions").innerText(), /^On the side of 7000, no slots are served\. On the side of 7001/);
});

test("an election without a delay is only called manual if it was requested", async (t) => {
  for (const [name, pattern] of [["master_dies", /an automatic failover/], ["manual_failover", /A manual failover/]]) {
    const page = await open(t, write(`@${name}`, `${name}-valkey`, "--as", "valkey-9.1"));
    await stepTo(page, /schedules an election/);
    assert.match(await page.locator(".why").textContent(), pattern);
  }
});

// Returns the WCAG contrast ratio of two CSS `rgb()` colours, from 1 to 21.
function contrast(one, other) {
  const light = (colour) => {
    const [red, green, blue] = colour.match(/\d+/g).map((part) => (part / 255 <= 0.03928 ? part / 255 / 12.92 : ((part / 255 + 0.055) / 1.055) ** 2.4));
    return 0.2126 * red + 0.7152 * green + 0.0722 * blue + 0.05;
  };
  const [dark, bright] = [light(one), light(other)].sort((a, b) => a - b);
  return bright / dark;
}

test("outages have the same distinct style in light and dark mode", async (t) => {
  const address = write("scenarios/minority_with_clients.toml", "colours");
  const colours = [];
  for (const colorScheme of ["light", "dark"]) {
    const page = await open(t, address, { colorScheme });
    await stepTo(page, /^7000 refuses clients/);
    const colourOf = (name) => page.locator(name).first().evaluate((it) => getComputedStyle(it).fill);
    colours.push(await colourOf(".bar.down"));
    assert.notEqual(colours.at(-1), await colourOf(".bar.served"));
    const stripes = await page.locator(".stripes").first().evaluate((it) => getComputedStyle(it).stroke);
    assert.ok(contrast(stripes, colours.at(-1)) >= 3, "the stripes should be visible");
    assert.equal(await colourOf(".label.outage rect"), colours.at(-1));
  }
  assert.equal(colours[0], colours[1]);
});

test("an unanswered ping is shown even if it never leads to PFAIL", async (t) => {
  const page = await open(t, write("scenarios/gray_failure.toml", "gray"));
  await stepTo(page, /^7000 resumes/);
  // The pause lasted 2.7 s, just under the node timeout of 3 s.
  const at = await page.evaluate(() => Number(/t=(\d+)/.exec(document.getElementById("link").href)[1]));
  await page.evaluate((at) => (location.hash = `t=${at - 50_000}`), at);
  await page.waitForFunction(() => document.querySelectorAll(".timer").length > 0);
  await page.evaluate((at) => (location.hash = `t=${at + 250_000}`), at);
  await page.waitForFunction(() => document.querySelectorAll(".timer").length === 0);
});

test("the caption explains that a replica has never synced", async (t) => {
  const page = await open(t, write("scenarios/replica_died_first.toml", "no-data"));
  await stepTo(page, /^7003 cannot fail over/);
  assert.match(await headline(page), /it has not synced since it started or got this master/);
});

test("a seed above 2^53 is displayed exactly", async (t) => {
  const page = await open(t, write("scenarios/master_dies.toml", "seed", "--seed", "9007199254740993"));
  assert.match(await page.locator("#run").textContent(), /seed 9007199254740993,/);
});

test("playback continues until it is stopped", async (t) => {
  const page = await open(t, masterDies);
  await page.locator("#play").click();
  await page.waitForFunction(() => /killed/.test(document.querySelector(".what").textContent));
  await page.locator("#play").click();
  assert.equal(await page.locator("#play").textContent(), "Run");
});

test("the matrix, log and CLUSTER NODES show the node's current view", async (t) => {
  const page = await open(t, masterDies);
  const [, name] = await stepTo(page, /^(\d+) marks 7000 as FAIL/);
  await toggleDetails(page);
  assert.equal(await page.locator(`td[title="${name} has FAIL set for 7000"]`).textContent(), "✕");
  await page.getByRole("button", { name, exact: true }).click();
  assert.match(await page.locator(".log").innerText(), /Marking node 7000 as failing \(quorum reached\)/);
  assert.match(await page.locator(".beliefs").innerText(), /^✕ FAIL 7000\n/);
  assert.match(await page.locator(".cluster-nodes").innerText(), /127\.0\.0\.1:7000 master,fail /);
  await page.getByRole("button", { name: "7003", exact: true }).click();
  assert.match(await page.locator(".cluster-nodes").innerText(), /:7003 myself,slave/);
  await page.locator(".node-select").selectOption({ label: "7000" });
  assert.doesNotMatch(await page.locator(".log").innerText(), /quorum reached/);
});

test("markup in a scenario is escaped", async (t) => {
  const title = "</script><script>window.obeyed = 1</script><img src=x onerror='window.obeyed = 1'>";
  const scenario = join(directory, "text.toml");
  writeFileSync(
    scenario,
    `title = ${JSON.stringify(title)}
[cluster]
masters = 3
formed = true
[script]
steps = ["redis-cli -p 7000 set '<script>window.obeyed=1</script>' 1", "kill 7000", "wait until 7001 sees 7000 fail within 1m"]
`,
  );
  const page = await open(t, write(scenario, "text"));
  await stepTo(page, /marks 7000 as FAIL/);
  assert.equal(await page.title(), title);
  assert.equal(await page.evaluate(() => window.obeyed), undefined);
});

// Returns the labels on the stage that the label of a message overlaps.
const crossed = (page) =>
  page.evaluate(() => {
    const lines = [...document.querySelectorAll(".message-labels .label")].map((line) => line.getBoundingClientRect());
    const meets = (a, b) =>
      a.left < b.right - 2 && b.left < a.right - 2 && a.top < b.bottom - 2 && b.top < a.bottom - 2;
    const texts = [...document.querySelectorAll(".node .name, .node .label")];
    return texts
      .filter((text) => lines.some((line) => meets(line, text.getBoundingClientRect())))
      .map((text) => text.textContent);
  });

test("a blocked message stops at the partition and is later shown as delayed", async (t) => {
  const page = await open(t, write("scenarios/partition.toml", "held"));
  await stepTo(page, /flags 70\d\d.* as PFAIL/);
  assert.match(await page.locator(".why").textContent(), /The ping is not delivered/);
  const wall = await page.locator(".boundary .gap").boundingBox();
  const tip = await page.locator(".message.stuck .arrowhead").first().boundingBox();
  assert.ok(Math.abs(tip.x + tip.width / 2 - wall.x) < 60, "the tip should be next to the partition");
  await stepTo(page, /marks 7000 and 7001 as FAIL/);
  assert.match(await page.locator(".why").textContent(), /The message does not reach 7000 and 7001/);
  await stepTo(page, /7000 marks 7001 as FAIL/);
  assert.match(await page.locator(".why").textContent(), /delayed by \d+ ms/);
  assert.deepEqual(await crossed(page), []);
});

test("two runs share a time axis, and d jumps to the first difference", async (t) => {
  const address = write("scenarios/master_dies.toml", "two", "--beside", "config.cluster-node-timeout=5000");
  const page = await open(t, address);
  const caption = await page.locator("#difference").textContent();
  assert.match(caption, /^First difference at 2\.\d+ s: only in master_dies\.toml, 7004 flags 7000 as PFAIL/);
  await page.keyboard.press("d");
  const [one, other] = await page.locator(".what").allTextContents();
  assert.ok(caption.endsWith(one), `${caption} / ${one}`);
  assert.match(other, /No node has noticed yet/);
  assert.equal(await page.locator("path.difference").count(), 2);
  await page.keyboard.press("End");
  const times = await page.locator(".present").evaluateAll((lines) => lines.map((line) => line.getBoundingClientRect().x));
  assert.equal(times[0], times[1]);
});

test("a large cluster shows the shards with activity", async (t) => {
  const scenario = join(directory, "large.toml");
  writeFileSync(
    scenario,
    `[cluster]
masters = 150
replicas-per-master = 1
formed = true
[script]
steps = ["kill 7000", "wait until cluster fail", "wait until cluster ok", "wait 1s"]
`,
  );
  const page = await open(t, write(scenario, "large"));
  assert.match(await page.locator(".others").textContent(), /\d+ other nodes are left out of this page/);
  for (const what of [/nodes flag 7000 as PFAIL/, /marks 7000 as FAIL/, /votes? for 7150/, /^7150 is promoted/]) {
    await stepTo(page, what);
  }
});

test("similar events are merged, and nothing is clipped in presentation mode", async (t) => {
  const scenario = join(directory, "thirty.toml");
  const steps = ["kill 7000 7001 7002", "wait 10s", "start 7000 7001 7002", "wait 5s"];
  writeFileSync(scenario, `[config]\ncluster-node-timeout = 2000\n[cluster]\nmasters = 15\nreplicas-per-master = 1\nformed = true\n[script]\nsteps = ${JSON.stringify(steps)}\n`);
  const page = await open(t, write(scenario, "thirty"), { viewport: { width: 1024, height: 768 } });
  await page.keyboard.press("h");
  const [captions, cut] = await page.evaluate(() => {
    const [captions, cut] = [[], []];
    for (const next = document.querySelector("#next"); !next.disabled; next.click()) {
      const text = document.querySelector(".what").textContent;
      captions.push(text);
      const outer = document.querySelector(".scene").getBoundingClientRect();
      for (const part of document.querySelectorAll(".scene :is(.disc, .mark, .opinion)")) {
        const inner = part.getBoundingClientRect();
        const sign = part.matches(".mark") && part.querySelector("text");
        const size = sign ? parseFloat(getComputedStyle(sign).fontSize) * sign.getScreenCTM().a : inner.height;
        if (size < innerHeight / 30) cut.push(`${text}: ${part.textContent} is small (${size})`);
        if (inner.bottom > outer.bottom || inner.right > outer.right) cut.push(`${text}: ${part.textContent}`);
      }
    }
    return [captions.concat(document.querySelector(".what").textContent), cut];
  });
  assert.ok(captions.length < 40, `${captions.length} steps`);
  assert.equal(captions.filter((text) => /^\S+( nodes)? clears? P?FAIL for /.test(text)).length, 1, captions.join("\n"));
  assert.deepEqual(cut, []);
});

test("a master blocked by a command is replaced, and the command is the first step", async (t) => {
  const scenario = join(directory, "asleep.toml");
  const steps = ["after 5s redis-cli -p 7000 debug sleep 6", "wait 20s"];
  writeFileSync(scenario, `[config]\ncluster-node-timeout = 2000\n[cluster]\nmasters = 3\nreplicas-per-master = 1\nformed = true\n[script]\nsteps = ${JSON.stringify(steps)}\n`);
  const page = await open(t, write(scenario, "asleep"));
  await page.keyboard.press("ArrowRight");
  assert.match(await headline(page), /debug sleep 6/);
  await stepTo(page, /^7003 is promoted/);
});

test("a partition is drawn, and five shards fit a phone screen", async (t) => {
  const address = write("scenarios/partition.toml", "partition");
  const desk = await open(t, address);
  await stepTo(desk, /network is partitioned:/);
  assert.equal(await desk.locator(".boundary").count(), 1);
  const phone = await open(t, address, { viewport: { width: 390, height: 844 } });
  await stepTo(phone, /marks 7000.* as FAIL/);
  assert.ok(await phone.evaluate(() => document.documentElement.scrollWidth <= innerWidth));
});
