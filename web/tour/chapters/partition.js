import { SPLIT } from "#web/tour/layout.js";
import { OTHERS, demotion, promotion } from "#web/tour/moments.js";
import { A, D, seconds } from "#web/tour/names.js";

/** @import { Run } from "../run.js" */
/** @import { Chapter } from "../types.d.ts" */

/**
 * Returns the client's writes, named after their fate.
 * @param {Run} run
 */
function writes(run) {
  const [copied, lost, refused] = run.commands("SET ");
  return { copied, lost, refused };
}

/** @param {Run} run */
function suspectsAll(run) {
  return Math.max(...OTHERS.map((node) => run.whenFlags(A, node, "pfail")));
}

/** @param {Run} run */
function servingTime(run) {
  return run.when(A, ({ serving }) => !serving, run.whenCut()) - run.whenCut();
}

/** @type {Chapter} */
export const PARTITION = {
  name: "Partition",
  runs: [{ scenario: "partition" }],
  layouts: SPLIT,
  show: { roles: true, traffic: true, slots: [A, D] },
  steps: [
    {
      action: "Continue with a client",
      title: "A client writes",
      find(run) {
        const { copied } = writes(run);
        const at = Math.max(copied.reply.at, run.whenValueChanges(D));
        return {
          from: copied.sent,
          at,
          calls: [copied],
          during: "The cluster is healthy again. Now a shop stores its stock on A.",
          text: `The *client*, a shop, sets the *key* “${run.key}” to ${run.value(A, at)}. A *acknowledges* the write
            with OK. It also sends a copy to its replica, D.`,
        };
      },
    },
    {
      action: "Split the network",
      title: "Partition",
      find: (run) => ({
        // By this time, the messages that were in flight at the cut have arrived.
        at: run.whenCut() + run.latency,
        calls: [writes(run).copied],
        text: `The network has split into sides: a *partition*. Every node still runs, but no message can cross. The
          client is on A’s side.`,
      }),
    },
    {
      action: "Sell an item",
      question: {
        text: "The client is about to write again. A cannot reach its replica. What will A reply?",
        choices: [{ label: "OK", isRight: true }, { label: "Nothing" }, { label: "An error" }],
      },
      title: "Acknowledged, but not safe",
      find(run) {
        const { lost } = writes(run);
        const { at } = lost.reply;
        return {
          from: lost.sent,
          at,
          calls: [lost],
          during: "The client sends the new stock to A.",
          text: `A replies OK. It has not noticed the partition, and does not wait for its replica. Only A has the
            ${run.value(A, at)}. D still has ${run.value(D, at)}.`,
        };
      },
    },
    {
      action: "Let the timers run out",
      question: {
        text: "A gets no more pongs. Which flag will it give the other nodes?",
        choices: [{ label: "ok" }, { label: "PFAIL", isRight: true }, { label: "FAIL" }],
      },
      title: "What the minority believes",
      show: { opinions: [A], quorums: [A] },
      find(run) {
        const at = suspectsAll(run);
        const { reporters, masters } = run.state(A, at);
        return {
          from: writes(run).lost.reply.at,
          at,
          calls: [writes(run).lost],
          during: "A waits for pongs from the other side.",
          text: `To A, all the others seem dead. But A is only ${reporters[D].length} of ${masters} masters, a
            *minority*. Its PFAIL cannot become FAIL.`,
        };
      },
    },
    {
      action: "Look at the other side",
      title: "Why the quorum is a majority",
      show: { opinions: [A, D], quorums: [A, D] },
      find: (run) => ({
        at: run.whenFlags(D, A, "fail"),
        calls: [writes(run).lost],
        text: `Each side suspects the other. With a smaller quorum, both could act on that. But only one side can
          have a *majority*.`,
      }),
    },
    {
      action: "Let the majority vote",
      target: D,
      title: "Split brain",
      show: { epochs: [A, D] },
      find: (run) => ({
        from: run.whenFlags(D, A, "fail"),
        at: promotion(run),
        messages: run.all({ kind: "auth-ack", to: D }),
        calls: [writes(run).lost],
        during: "D asks the masters for their votes.",
        text: `D has replaced A as one of the ${run.state(D, promotion(run)).masters} masters. A does not know
          this. Both claim the same slots: a *split brain*.`,
      }),
    },
    {
      action: "Sell another item",
      question: {
        text: "A still considers itself a master. What will it reply to the next write?",
        choices: [{ label: "OK" }, { label: "Nothing" }, { label: "An error", isRight: true }],
      },
      title: "The minority stops serving",
      show: { epochs: [A, D] },
      find(run) {
        const { refused } = writes(run);
        return {
          from: refused.sent,
          at: refused.reply.at,
          calls: [refused],
          during: "The client sends another write to A.",
          text: `A noticed ${seconds(servingTime(run))} after the cut that it had no majority. It has refused writes
            since then. This limits the damage.`,
        };
      },
    },
    {
      action: "Heal the network",
      title: "The epoch settles it",
      show: { epochs: [A, D], claims: true },
      find(run) {
        const from = run.whenHealed();
        return {
          from,
          at: demotion(run),
          messages: [run.lastRead(A, demotion(run))],
          calls: [writes(run).lost],
          during: "Messages get through again. A and D compare their epochs.",
          text: `D’s epoch ${run.state(D, from).epoch} beats A’s epoch ${run.state(A, from).epoch}. A becomes D’s
            replica. But the client’s earlier write is still only on A.`,
        };
      },
    },
    {
      action: "Let A and D synchronise",
      question: {
        text: "A has the newer value, and the client got an OK for it. Which value will survive?",
        choices: [{ label: "A’s value" }, { label: "D’s value", isRight: true }],
      },
      title: "An acknowledged write is lost",
      find(run) {
        const from = demotion(run);
        const at = run.whenValueChanges(A, from);
        return {
          from,
          at,
          calls: [writes(run).lost],
          during: "A connects to its new master.",
          text: `A has replaced its data with D’s. Nothing is merged. The stock is ${run.value(A, at)} again, and the
            ${run.value(A, from)} is gone. Nobody tells the client.`,
        };
      },
    },
  ],
};
