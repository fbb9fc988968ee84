// The reference for the tour's tests: what `sim run` reports about the tour's scenarios. It uses
// the servers' debug logs and `expect` steps, neither of which the tour's code reads.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";

const SCENARIOS = new URL("../tour/scenarios/", import.meta.url);
const port = (node) => `${7000 + Number(node)}`;
const PACKET_TYPES = { "ping": 0, "pong": 1, "fail": 3, "auth-req": 5, "auth-ack": 6 };

export class Reference {
  constructor({ scenario, timeout }) {
    this.text = readFileSync(new URL(`${scenario}.toml`, SCENARIOS), "utf8");
    this.options = timeout ? ["--set", `config.cluster-node-timeout=${timeout}`] : [];
    this.timeout = 1000 * (timeout ?? /cluster-node-timeout = (\d+)/.exec(this.text)[1]);
    this.records = this.run(this.text, "--log", "all", "--set", "config.loglevel=debug");
    this.conditions = [];
    // Replace node IDs with the letters that the tour uses.
    for (const { node, text } of this.records.filter(({ text }) => / I'm \w{40}$/.test(text))) {
      const [id, letter] = [text.slice(-40), "ABCD"[node - 7000]];
      for (const record of this.records) record.text &&= record.text.replaceAll(id, letter);
    }
  }

  run(input, ...options) {
    const command = ["run", "-", "--format", "json", ...this.options, ...options];
    const { status, stdout, stderr } = spawnSync(process.env.SIM, command, { input, encoding: "utf8", maxBuffer: 1e8 });
    assert.equal(status, 0, stderr || stdout.slice(-2000));
    return stdout.trim().split("\n").map((line) => JSON.parse(line));
  }

  // Returns the output of an additional command at time `at`, in a separate run.
  probe(at, command) {
    const script = `"at +${at}us ${command}", $&`;
    const records = this.run(this.text.replace(/"wait \d+s"/, script));
    return records.filter(({ type, background }) => type === "output" && !background).map(({ text }) => text).join("");
  }

  // Returns the output of the last redis-cli that started with `command` by time `at`, and its time.
  output(command, at) {
    const steps = this.records.filter(({ type, at_us }) => type === "step" && at_us <= at);
    const step = steps.findLast(({ text }) => text.endsWith(command));
    const { text, at_us } = this.records.find(({ type, at_us }) => type === "output" && at_us > step.at_us);
    return { port: /-p (\d+)/.exec(step.text)[1], text: text.trim(), at: at_us };
  }

  hasStep(pattern, at) {
    return this.records.some(({ type, text, at_us }) => type === "step" && pattern.test(text) && at_us <= at);
  }

  // Returns a node's log lines that match the pattern, up to and including time `until`.
  lines(node, pattern, until = Infinity) {
    return this.records.filter((line) => line.node === port(node) && line.at_us <= until && pattern.test(line.text));
  }

  when(node, pattern) {
    const [line] = this.lines(node, pattern);
    assert.ok(line, `${port(node)} never logs ${pattern}`);
    return line.at_us;
  }

  whenStep(pattern) {
    return this.records.find(({ type, text }) => type === "step" && pattern.test(text)).at_us;
  }

  // Returns the state of A's process. No other node has a fault.
  process(at) {
    const states = { "power-off": "crashed", "pause": "frozen", "start": "running" };
    const steps = this.records.filter(({ type, at_us }) => type === "step" && at_us <= at);
    const stateAfter = ({ text }) => (/^pause.*: over$/.test(text) ? "running" : states[text.split(" ")[0]]);
    return steps.map(stateAfter).findLast(Boolean) ?? "running";
  }

  // Notes conditions that must hold at a time. `verify` checks them all in one run.
  expect(at, ...conditions) {
    const withPorts = (condition) => condition.replace(/\b[A-D]\b/g, (letter) => port("ABCD".indexOf(letter)));
    this.conditions.push(...conditions.map((condition) => [at, withPorts(condition)]));
  }

  verify() {
    const steps = this.conditions.sort(([a], [b]) => a - b).map(([at, it]) => `"at +${at}us expect ${it}",\n`);
    this.run(this.text.replace(/"wait \d+s"/, (wait) => `\n${[...new Set(steps)].join("")}${wait}`));
  }

  // Checks everything that a picture shows at time `at`.
  checkPicture({ nodes, messages, isCut, sides, client }, at) {
    assert.equal(isCut, this.hasStep(/^cut/, at));
    const isSplit = this.hasStep(/^partition 7000 clients \| rest/, at) && !this.hasStep(/^heal/, at);
    assert.deepEqual(sides.map(({ members }) => members), isSplit ? ["A Client", "B C D"] : []);
    sides.forEach((side) => this.checkSide(side, nodes, at));
    if (client?.rows[0]?.includes("SET")) this.checkWrite(client, nodes, at);
    nodes.forEach((shown, node) => this.checkNode(shown, node, at));
    messages.forEach((message) => this.checkMessage(message));
  }

  checkSide({ members, enclosed, label }, nodes, at) {
    assert.equal(enclosed, members);
    const masters = nodes.filter(({ name, role }) => role === "master" && members.split(" ").includes(name));
    const isReplaced = masters[0].name === "A" && nodes.at(-1).role === "master";
    const count = isReplaced ? "1 replaced master" : `${masters.length} of 3 masters`;
    assert.equal(label, `${masters.length >= 2 ? "majority" : "minority"}: ${count}`);
    for (const { name } of masters) this.expect(at, `${name} cluster_size = 3`);
  }

  checkWrite({ rows: [prompt, reply], write }, nodes, at) {
    const [, to, command, value] = /^(.)> (SET stock (\d+))$/.exec(prompt);
    const output = this.output(command, at);
    assert.equal(output.port, port("ABCD".indexOf(to)));
    if (at < output.at) return assert.deepEqual([reply, write], ["…", undefined]);

    assert.equal(reply, /[A-Z]+/.exec(output.text)[0]);
    const holders = nodes.filter(({ key }) => key === `stock = ${value}`).map(({ name }) => name);
    const names = holders.join(" and ");
    const unwritten = reply === "OK" ? "✕ acknowledged, but lost" : "✕ refused: not written";
    assert.equal(write, [unwritten, `! not safe: only on ${names}`, `✓ copied: on ${names}`][holders.length]);
  }

  checkNode({ process, role, data, key, epoch, opinion, reports, votes }, node, at) {
    const name = "ABCD"[node];
    if (process === "hidden") return;
    assert.equal(process, node ? "running" : this.process(at));
    if (process !== "running") return;
    if (role) this.expect(at, `${name} is ${role}`);
    if (epoch) this.expect(at, `${name} cluster_my_epoch = ${epoch}`);
    for (const about of opinion?.about ?? []) this.expect(at, `${name} sees ${about} ${opinion.flag}`);
    for (const [, value] of this.text.matchAll(/SET stock (\d+)/g)) {
      this.expect(at, key ? `${name} ${key}` : `not ${name} stock = ${value}`);
    }
    if (data?.startsWith("owns ")) {
      this.expect(at, `${data.replace("owns ", "")} owner ${name}`);
    } else if (data) {
      // Only A and its replica D ever exchange ranges of slots.
      this.expect(0, `${"ABCA"[node]} owns slots ${/\d+–\d+/.exec(data)[0].replace("–", "-")}`);
      assert.equal(data.startsWith("slots"), role === "master");
    }
    if (reports) {
      const own = opinion.flag === "ok" || role === "replica" ? [] : [name];
      for (const about of opinion.about) {
        const lines = this.lines(node, new RegExp(`^Node . reported node ${about} as not reachable`), at);
        assert.deepEqual(reports, [...own, ...lines.map(({ text }) => text[5])]);
      }
    }
    if (votes) {
      assert.equal(votes.length, this.lines(node, /Processing packet of type 6/, at).length);
      for (const voter of votes) assert.ok(this.when("ABCD".indexOf(voter), /auth granted to D/) < at);
    }
  }

  checkMessage({ kind, from: sender, to, delivered, label }) {
    if (!delivered) return;
    const lines = this.lines("ABCD".indexOf(to), /./).filter(({ at_us }) => at_us === Number(delivered));
    const text = lines.map(({ text }) => text).join("\n");
    assert.match(text, new RegExp(`Processing packet of type ${PACKET_TYPES[kind]},`));
    if (kind === "fail") assert.match(text, new RegExp(`FAIL message received from ${sender} about A`));
    if (kind === "auth-req") assert.match(text, new RegExp(`auth granted to ${sender}`));
    if (label.includes("I suspect A")) assert.match(text, new RegExp(`Node ${sender} reported node A`));
    const [, epoch] = /my epoch is (\d+)/.exec(label) ?? [];
    if (epoch) this.expect(Number(delivered), `${sender} cluster_my_epoch = ${epoch}`);
  }
}
