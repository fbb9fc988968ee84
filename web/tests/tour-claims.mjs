// The facts that each sentence of the tour states, in the order of the steps. Each function checks
// them against the reference at the displayed time, and returns the numbers that the sentence must
// contain.

import assert from "node:assert/strict";

const [A, B, C, D] = [0, 1, 2, 3];
const seconds = (us) => Number((us / 1e6).toFixed(1));
const SUSPECTS_A = /NODE A possibly failing/;
const WINS = /Failover election won/;
const READS = /Processing packet/;

const crash = (run) => run.whenStep(/^power-off/);
const wonEpoch = (run) => Number(/\d+/.exec(run.lines(D, /^configEpoch set to/)[0].text));
// Formats a message as `ping B>A`, or as `ping BxA` if it does not arrive.
const arrow = ({ kind, from, to, delivered }) => `${kind} ${"ABCD"[from]}${delivered ? ">" : "x"}${"ABCD"[to]}`;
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
};
