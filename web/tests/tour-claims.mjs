// The facts that each sentence of the tour states, in the order of the steps. Each function checks
// them against the reference at the displayed time, and returns the numbers that the sentence must
// contain. Links refer to steps by number, so this order must not change.

import assert from "node:assert/strict";

const [A, B, C, D] = [0, 1, 2, 3];
const seconds = (us) => Number((us / 1e6).toFixed(1));
const SUSPECTS_A = /NODE A possibly failing/;
const WINS = /Failover election won/;
const READS = /Processing packet/;

const crash = (run) => run.whenStep(/^power-off/);
const wonEpoch = (run) => Number(/\d+/.exec(run.lines(D, /^configEpoch set to/)[0].text));
// Formats a message as `ping B>A`, or as `ping BxA` if it does not arrive.
const arrow = ({ kind, from, to, delivered }) => `${kind} ${from}${delivered ? ">" : "x"}${to}`;
const arrows = ({ messages }) => messages.map(arrow).sort();

function threeMasters(run, at) {
  run.expect(at, "B cluster_size = 3");
  return [2, 3];
}

// The timer must have run out within one cron period before PFAIL.
function assertTimeout(run, node, ping) {
  const late = run.when(node, SUSPECTS_A) - ping - run.timeout;
  assert.ok(late >= 0 && late < 120_000, `PFAIL is ${late} µs after the timer`);
}

// A promotion becomes visible once the node has saved it to disk.
function assertJustAfter(at, logged) {
  assert.ok(at >= logged && at < logged + 20_000, `${at} is not just after ${logged}`);
}

function slotOfKey(run) {
  return Number(/\d+/.exec(run.probe(0, "redis-cli -p 7000 CLUSTER KEYSLOT stock")));
}

function assertMigrating(run, at, { nodes }) {
  const slot = slotOfKey(run);
  assert.deepEqual(nodes.map(({ badge }) => badge), [`migrating ${slot}`, `importing ${slot}`]);
  assert.ok(run.probe(at, "redis-cli -p 7000 CLUSTER NODES").includes(`[${slot}->-bbbb`));
  assert.ok(run.probe(at, "redis-cli -p 7001 CLUSTER NODES").includes(`[${slot}-<-aaaa`));
  run.expect(at, `slot ${slot} owner A`, "B stock = 10", "not A stock = 10");
}

// Returns A's reply to a client that does not follow redirections, in the tour's notation.
function redirection(run, at) {
  return run.probe(at, "redis-cli -p 7000 GET stock").replace(/^\(error\) (.*) 127.0.0.1:7001\n$/, "$1 B");
}

// The right prediction of each step that asks for one. The step's claims check it.
export const ANSWERS = {
  "Opinion is not truth": "A is ok",
  "Quorum": "No",
  "Election": "Ask permission",
  "The higher epoch wins": "D",
  "Nobody can tell": "I can’t tell",
  "Acknowledged, but not safe": "OK",
  "What the minority believes": "PFAIL",
  "The minority stops serving": "An error",
  "An acknowledged write is lost": "D’s value",
  "ASK: just this once": "Try B",
};

export const CLAIMS = {
  "How do you know that a computer has died?"({ run, at }) {
    run.expect(at, "A knows 2", "B knows 2");
  },
  "Ping and pong"({ run, from, at, picture }) {
    assert.deepEqual(arrows(picture), ["ping B>A", "pong A>B"]);
    assert.equal(at, run.when(B, /packet of type 1/));
    assert.ok(run.lines(A, /packet of type 0/, crash(run)).length > 1, "B repeats the ping");
    return [seconds(at - from)];
  },
  "Opinion is not truth"({ run, at }) {
    run.expect(at, "A stopped", "B sees A ok");
  },
  "Timeout"({ run, from, at, picture }) {
    assert.deepEqual(arrows(picture), ["ping BxA"]);
    assertTimeout(run, B, from);
    assert.ok(run.lines(B, READS).at(-1).at_us < from);
    assert.equal(picture.nodes[B].timer, (at - from) / run.timeout);
    return [seconds(at - from), seconds(run.timeout)];
  },
  "PFAIL: a suspicion"({ run, at, picture }) {
    assert.equal(at, run.when(B, SUSPECTS_A));
    assert.equal(picture.nodes[B].timer, 1);
  },
  "Masters"({ run, at }) {
    run.expect(at, "A knows 3", "cluster is ok");
    return threeMasters(run, at).slice(1);
  },
  "Suspicions can be wrong"({ run, at, picture }) {
    assert.deepEqual(arrows(picture), ["ping AxB", "ping BxA"]);
    run.expect(at, "A running", "A sees B pfail", "B sees A pfail");
  },
  "Gossip"({ run, at, picture }) {
    assert.deepEqual(arrows(picture), ["ping B>C"]);
    assert.equal(at, run.when(C, /Node B reported node A/));
  },
  "Quorum"({ run, at, picture }) {
    assert.deepEqual(arrows(picture), ["ping C>A", "pong A>C"]);
    assert.deepEqual([picture.nodes[B].reports, picture.nodes[C].reports], [["B"], ["B"]]);
    for (const node of [A, B, C]) assert.deepEqual(run.lines(node, /Marking node|state changed: fail/), []);
    run.expect(at, "C sees A ok");
    return threeMasters(run, at);
  },
  "Replica"({ run, at }) {
    run.expect(at, "D is replica of A", "D sees A ok", "A running", "cluster is ok");
  },
  "This time it is real"({ run, at, picture }) {
    assert.deepEqual(arrows(picture), ["ping BxA", "ping CxA", "ping DxA"]);
    assert.deepEqual([picture.nodes[B].reports, picture.nodes[C].reports], [["B"], ["C"]]);
    run.expect(at, "A stopped", "B sees A pfail", "C sees A pfail", "D sees A pfail");
  },
  "FAIL: the verdict"({ run, at, picture }) {
    assert.match(arrows(picture).join(), /^p[io]ng C>B$/);
    assert.equal(at, run.when(B, /Marking node A as failing \(quorum reached\)/));
    assert.deepEqual(picture.nodes[B].reports, ["B", "C"]);
    return threeMasters(run, at);
  },
  "Everyone is told"({ run, at, picture }) {
    assert.deepEqual(arrows(picture), ["fail B>C", "fail B>D", "fail BxA"]);
    for (const node of [C, D]) assert.deepEqual(run.lines(node, /Marking node/), []);
    run.expect(at, "C sees A fail", "D sees A fail");
  },
  "Election"({ run, at, picture }) {
    assert.deepEqual(arrows(picture), ["auth-req D>B", "auth-req D>C", "auth-req DxA"]);
    assert.ok(run.when(D, /Starting a failover election/) < at && at < run.when(D, WINS));
    return threeMasters(run, at);
  },
  "Failover"({ run, at, picture }) {
    assert.deepEqual(arrows(picture), ["auth-ack B>D", "auth-ack C>D"]);
    assert.deepEqual(picture.nodes[D].votes.toSorted(), ["B", "C"]);
    assertJustAfter(at, run.when(D, WINS));
    return [seconds(at - crash(run))];
  },
  "Epoch"({ run, at, picture }) {
    assert.equal(picture.nodes[A].data, picture.nodes[D].data);
    run.expect(at, "A is master", "D is master", "A cluster_my_epoch = 1");
    assert.deepEqual(picture.nodes.map(({ epoch }) => Number(epoch)), [1, 2, 3, 4]);
    return [1, wonEpoch(run)];
  },
  "The higher epoch wins"({ run, at, picture }) {
    assert.match(arrows(picture).join(), /^p[io]ng D>A$/);
    assert.equal(Number(picture.messages[0].delivered), run.when(A, /Reconfiguring myself as a replica of D/));
    run.expect(at, "A is replica of D", "slot 0 owner D", "B sees A ok", "C sees A ok", "D sees A ok");
    return [wonEpoch(run), 1];
  },
  "Slow or dead?"({ runs, at, pictures }) {
    assert.deepEqual(runs.map((run) => run.process(at)), ["crashed", "frozen"]);
    assert.equal(pictures[0].markup, pictures[1].markup);
    // Until the failover, the other nodes log the same lines at the same times in both runs.
    const seen = (run) => [B, C, D].flatMap((node) => run.lines(node, /./, runs[0].when(D, WINS)));
    assert.deepEqual(seen(runs[0]), seen(runs[1]));
  },
  "Nobody can tell"({ runs, at }) {
    assert.deepEqual(runs.map((run) => run.process(at)), ["crashed", "frozen"]);
    for (const run of runs) run.expect(at, "D is master", "B sees A fail");
  },
  "A false alarm"({ runs: [dead, slow], at }) {
    dead.expect(at, "A stopped", "D is master");
    slow.expect(at, "A is replica of D", "D is master");
    return [2, seconds(slow.whenStep(/^pause.*: over$/) - slow.whenStep(/^pause/))];
  },
  "The timeout is a trade-off"({ runs: [dead, slow], at }) {
    assertJustAfter(at, dead.when(D, WINS));
    assert.equal(dead.process(at), "crashed");
    for (const node of [B, C, D]) assert.deepEqual(slow.lines(node, SUSPECTS_A), []);
    slow.expect(at, "A is master", "D is replica of A");
    return [seconds(dead.timeout), seconds(at - crash(dead))];
  },
  "This is how Redis Cluster detects failures"({ links }) {
    assert.deepEqual(links, ["#experiment"]);
  },
  "A client writes"({ run, at, picture }) {
    assert.deepEqual(picture.client.rows, ["A> SET stock 10", "OK"]);
    run.expect(at, "cluster is ok", "D is replica of A", "A stock = 10", "D stock = 10");
    return [10];
  },
  "Partition"({ run, at, picture }) {
    assert.equal(picture.sides[0].members, "A Client");
    assert.ok(run.lines(A, READS, run.whenStep(/^heal/)).at(-1).at_us <= at, "no further message reaches A");
    run.expect(at, "A running", "B running", "C running", "D running");
  },
  "Acknowledged, but not safe"({ run, at, picture }) {
    assert.deepEqual(picture.client, { rows: ["A> SET stock 9", "OK"], write: "! not safe: only on A" });
    run.expect(at, "A sees B ok", "A sees C ok", "A sees D ok", "A stock = 9", "D stock = 10");
    return [9, 10];
  },
  "What the minority believes"({ run, at }) {
    run.expect(at, "A sees B pfail", "A sees C pfail", "A sees D pfail", "A cluster_size = 3");
    assert.deepEqual(run.lines(A, /Marking node/), []);
    return [1, 3];
  },
  "Why the quorum is a majority"({ run, at }) {
    assert.equal(at, run.when(D, /Marking node A as failing \(quorum reached\)/));
    run.expect(at, "A sees B pfail", "A sees C pfail", "A sees D pfail", "not B sees A ok", "not C sees A ok");
  },
  "Split brain"({ run, at, picture }) {
    assert.deepEqual(arrows(picture), ["auth-ack B>D", "auth-ack C>D"]);
    assertJustAfter(at, run.when(D, WINS));
    assert.equal(picture.nodes[A].data, picture.nodes[D].data);
    run.expect(at, "A owns 5461 slots", "D owns 5461 slots", "A sees D replica of A", "D cluster_size = 3");
    return [3];
  },
  "The minority stops serving"({ run, at, picture }) {
    assert.deepEqual(picture.client.rows, ["A> SET stock 8", "CLUSTERDOWN"]);
    const change = run.lines(A, /Cluster state changed/, at).at(-1);
    assert.match(change.text, /fail$/);
    run.expect(at, "A is master", "A stock = 9");
    return [seconds(change.at_us - run.whenStep(/^partition/))];
  },
  "The epoch settles it"({ run, from, at, picture }) {
    assert.match(arrows(picture).join(), /^p[io]ng D>A$/);
    assert.equal(Number(picture.messages[0].delivered), run.when(A, /Reconfiguring myself as a replica of D/));
    run.expect(from, "A cluster_my_epoch = 1");
    run.expect(at, "A is replica of D", "A stock = 9", "D stock = 10");
    return [wonEpoch(run), 1];
  },
  "An acknowledged write is lost"({ run, at, picture }) {
    assert.deepEqual(picture.client, { rows: ["A> SET stock 9", "OK"], write: "✕ acknowledged, but lost" });
    assertJustAfter(at, run.when(A, /Flushing old data/));
    run.expect(at, "A stock = 10", "D stock = 10");
    return [10, 9];
  },
  "Every key has a slot"({ run, at, picture }) {
    assert.deepEqual(run.output("GET stock", at), { port: "7000", text: '"10"', at });
    assert.deepEqual(picture.client.rows, ["A> GET stock", '"10"']);
    run.expect(at, `slot ${slotOfKey(run)} owner A`);
    return [slotOfKey(run)];
  },
  "Resharding"({ run, at, picture }) {
    assertMigrating(run, at, picture);
  },
  "ASK: just this once"({ run, from, at, picture }) {
    assertMigrating(run, at, picture);
    const reply = redirection(run, from);
    assert.match(reply, /^ASK /);
    assert.deepEqual(picture.client.rows, ["A> GET stock", reply, "B> ASKING", "OK", "B> GET stock", '"10"']);
    assert.deepEqual(run.output("GET stock", at), { port: "7000", text: '"10"', at });
    assert.match(run.probe(at, "redis-cli -p 7001 GET stock"), /MOVED \d+ 127.0.0.1:7000/, "B requires ASKING");
  },
  "MOVED: from now on"({ run, from, at, picture }) {
    const reply = redirection(run, from);
    assert.match(reply, /^MOVED /);
    assert.deepEqual(picture.client.rows, ["A> GET stock", reply, "B> GET stock", '"10"']);
    assert.deepEqual(run.output("GET stock", at), { port: "7000", text: '"10"', at });
    assert.deepEqual(picture.nodes.map(({ badge }) => badge), [undefined, undefined]);
    run.expect(from, `slot ${slotOfKey(run)} owner B`);
  },
  "This is what happens to your data"({ links }) {
    assert.deepEqual(links, ["#lesson=1", "#experiment", "#sandbox"]);
  },
};
