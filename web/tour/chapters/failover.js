import { SQUARE } from "#web/tour/layout.js";
import { OTHERS, demotion, mastersSuspect, promotion, recovery, unansweredPings } from "#web/tour/moments.js";
import { A, B, C, D, seconds } from "#web/tour/names.js";
import { lastArrival } from "#web/tour/run.js";

/** @import { Run } from "../run.js" */
/** @import { Chapter } from "../types.d.ts" */

/** @param {Run} run */
function requests(run) {
  return run.all({ kind: "auth-req", from: D });
}

/** @param {Run} run */
function restart(run) {
  return run.when(A, ({ process, slots }) => process === "running" && slots.length > 0, promotion(run));
}

/** @type {Chapter} */
export const FAILOVER = {
  name: "Failover",
  runs: [{ scenario: "crash" }],
  layouts: SQUARE,
  show: { roles: true, truth: true, traffic: true, slots: [A, B, C, D], opinions: OTHERS },
  steps: [
    {
      action: "Start over with a spare node",
      title: "Replica",
      find: (run) => ({
        at: run.whenStops(A) - 1,
        text: `This healthy cluster also has D, a *replica* of A. It keeps a copy of A’s data. It can take over if A
          fails.`,
      }),
    },
    {
      action: "Crash A",
      target: A,
      title: "This time it is real",
      show: { timers: OTHERS, quorums: [B, C] },
      find: (run) => ({
        from: run.whenStops(A),
        at: mastersSuspect(run),
        messages: unansweredPings(run),
        during: "A has crashed, so it answers no pings.",
        text: `All three flag A as PFAIL. Only masters count towards the quorum. B and C do not have each other’s
          report yet.`,
      }),
    },
    {
      action: "Let C gossip",
      target: C,
      title: "FAIL: the verdict",
      show: { quorums: [B, C], gossip: true },
      find(run) {
        const at = run.whenFlags(B, A, "fail");
        const report = run.lastRead(B, at);
        const { reporters, masters } = run.state(B, at);
        return {
          from: report.sent,
          at,
          messages: [report],
          during: `C’s ${report.kind} carries its failure report to B.`,
          text: `With C’s report, B counts ${reporters[A].length} of ${masters} masters. That is a quorum. B turns its
            suspicion into a verdict: *FAIL*.`,
        };
      },
    },
    {
      action: "Let B announce it",
      target: B,
      title: "Everyone is told",
      show: { quorums: [B] },
      find: (run) => ({
        from: run.whenFlags(B, A, "fail"),
        at: Math.max(run.whenFlags(C, A, "fail"), run.whenFlags(D, A, "fail")),
        messages: run.all({ kind: "fail", from: B }),
        during: "B sends a FAIL message to the other nodes.",
        text: `B has *broadcast* the verdict to every node. C and D mark A as FAIL at once. They need no quorum of
          their own.`,
      }),
    },
    {
      action: "Let D react",
      target: D,
      question: {
        text: "D knows that its master has failed. What will it do next?",
        choices: [{ label: "Ask permission", isRight: true }, { label: "Take over" }],
      },
      title: "Election",
      show: { votes: [D] },
      find(run) {
        const at = lastArrival(requests(run));
        const { masters, quorum } = run.state(D, at);
        return {
          from: requests(run)[0].sent,
          at,
          messages: requests(run),
          during: "D asks the masters for permission to replace A.",
          text: `D starts an *election*. It needs votes from ${quorum} of the ${masters} masters. If A had several
            replicas, only one could win.`,
        };
      },
    },
    {
      action: "Count the votes",
      title: "Failover",
      show: { votes: [D] },
      find: (run) => ({
        from: lastArrival(requests(run)),
        at: promotion(run),
        messages: run.all({ kind: "auth-ack", to: D }),
        during: "Each master votes only once per election. There can be only one winner.",
        text: `Each master has one vote. B and C gave theirs to D, which takes over A’s slots. This *failover* comes
          ${seconds(promotion(run) - run.whenStops(A))} after the crash.`,
      }),
    },
    {
      action: "Restart A",
      target: A,
      title: "Epoch",
      show: { epochs: [A, B, C, D], slots: [A, D] },
      find(run) {
        const at = restart(run);
        return {
          at,
          text: `A and D now claim the same slots. Each claim has a version number, its *epoch*. A still has
            ${run.state(A, at).epoch}. D’s election took the next unused one, ${run.state(D, at).epoch}.`,
        };
      },
    },
    {
      action: "Let A and D talk",
      question: {
        text: "A and D are about to compare their claims. Which one will keep the slots?",
        choices: [{ label: "A" }, { label: "D", isRight: true }, { label: "Both" }],
      },
      title: "The higher epoch wins",
      show: { epochs: [A, B, C, D], slots: [A, D], claims: true },
      find: (run) => ({
        from: restart(run),
        at: recovery(run),
        messages: [run.lastRead(A, demotion(run))],
        during: "A reconnects to the other nodes and compares epochs.",
        text: `Epoch ${run.state(D, demotion(run)).epoch} is newer than epoch ${run.state(A, restart(run)).epoch}. A
          has become D’s replica. It answers again, so the others have cleared FAIL.`,
      }),
    },
  ],
};
