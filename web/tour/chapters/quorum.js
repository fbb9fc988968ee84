import { TRIANGLE } from "#web/tour/layout.js";
import { A, B, C } from "#web/tour/names.js";

/** @import { Run } from "../run.js" */
/** @import { Chapter } from "../types.d.ts" */

/** @param {Run} run */
function gossip(run) {
  return run.first({ from: B, to: C }, ({ failing }) => failing.includes(A));
}

/** @param {Run} run */
function whenReported(run) {
  return run.when(C, ({ reporters }) => reporters[A].includes(B));
}

/** @type {Chapter} */
export const QUORUM = {
  name: "Quorum",
  runs: [{ scenario: "broken_link" }],
  layouts: TRIANGLE,
  show: { roles: true, truth: true, traffic: true, slots: [A, B, C], opinions: [A, B, C] },
  steps: [
    {
      action: "Try it with three nodes",
      title: "Masters",
      show: { opinions: [B, C] },
      find: (run) => ({
        from: run.messages[0].sent,
        at: run.whenCut() - 1,
        during: "In this new cluster, every node pings every other node.",
        text: `This new cluster divides its data into numbered *slots*. It has ${run.state(B, run.whenCut()).masters}
          *masters*. Each is in charge of a share of the slots.`,
      }),
    },
    {
      action: "Cut the link between A and B",
      title: "Suspicions can be wrong",
      show: { timers: [A, B] },
      find: (run) => ({
        from: run.whenCut(),
        at: Math.max(run.whenFlags(B, A, "pfail"), run.whenFlags(A, B, "pfail")),
        messages: [run.unansweredPing(B, A), run.unansweredPing(A, B)],
        during: "All nodes are running. No message gets through between A and B.",
        text: "Only the link is broken. Yet A and B have timed out. Each flags the other as PFAIL.",
      }),
    },
    {
      action: "Let B tell C",
      target: B,
      title: "Gossip",
      show: { reports: [C], gossip: true },
      find: (run) => ({
        from: gossip(run).sent,
        at: whenReported(run),
        messages: [gossip(run)],
        during: `B adds its suspicion to an ordinary ${gossip(run).kind}.`,
        text: `Pings and pongs also carry *gossip*: news about other nodes. C now has a *failure report*. It says that
          B suspects A.`,
      }),
    },
    {
      action: "Count the reports",
      question: {
        text: "The link stays cut, and B keeps reporting A. Will the cluster declare that A has failed?",
        choices: [{ label: "Yes" }, { label: "No", isRight: true }],
      },
      title: "Quorum",
      show: { quorums: [B, C] },
      find(run) {
        const from = whenReported(run);
        const ping = run.first({ kind: "ping", from: C, to: A }, ({ sent }) => sent > from + run.timeout);
        const at = run.landing(run.pong(ping));
        const { masters, quorum } = run.state(B, at);
        return {
          from,
          at,
          messages: [ping, run.pong(ping)],
          during: "Each node counts the masters that suspect A.",
          text: `Declaring a failure takes a *quorum*: a majority of all masters, here ${quorum} of ${masters}. C still
            gets pongs from A. B’s report stays the only one.`,
        };
      },
    },
  ],
};
