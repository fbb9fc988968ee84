import { PAIR_WITH_CLIENT } from "#web/tour/layout.js";
import { A } from "#web/tour/names.js";

/** @import { Run } from "../run.js" */
/** @import { Chapter } from "../types.d.ts" */

/** @param {Run} run */
function movingSlot(run) {
  return run.state(A, run.when(A, ({ migrating }) => migrating.length > 0)).migrating[0];
}

/** @type {Chapter} */
export const RESHARDING = {
  name: "Resharding",
  runs: [{ scenario: "reshard" }],
  layouts: PAIR_WITH_CLIENT,
  show: { roles: true },
  steps: [
    {
      action: "Move data on purpose",
      title: "Every key has a slot",
      find(run) {
        const [read] = run.commands("GET ");
        const slot = movingSlot(run);
        return {
          at: read.reply.at,
          slot,
          calls: [read],
          text: `The hash of its name puts “${run.key}” in slot ${slot}. In this new cluster, A owns that slot. The
            client reads the key there.`,
        };
      },
    },
    {
      action: "Start moving the slot to B",
      title: "Resharding",
      find: (run) => ({
        from: run.commands("CLUSTER SETSLOT ")[0].sent,
        at: run.commands("MIGRATE ")[0].reply.at,
        slot: movingSlot(run),
        calls: [],
        during: "An operator prepares both masters, and then moves the key.",
        text: `*Resharding* moves slots between running masters. The keys go first, and “${run.key}” is already on B.
          A still owns the slot.`,
      }),
    },
    {
      action: "Read the key from A",
      target: A,
      question: {
        text: "A owns the slot, but no longer has the key. What will it reply?",
        choices: [{ label: "The value" }, { label: "No such key" }, { label: "Try B", isRight: true }],
      },
      title: "ASK: just this once",
      find(run) {
        const [, redirected, repeated] = run.commands("GET ");
        return {
          from: redirected.sent,
          at: repeated.reply.at,
          slot: movingSlot(run),
          calls: run.calls.filter(({ sent }) => redirected.sent <= sent && sent <= repeated.sent),
          during: "The client sends its read to the slot’s owner.",
          text: `A replies *ASK*: try B, just this once. The client announces this to B with ASKING. Other keys of the
            slot could still be on A.`,
        };
      },
    },
    {
      action: "Finish the move, and read again",
      title: "MOVED: from now on",
      find(run) {
        const [redirected, repeated] = run.commands("GET ").slice(-2);
        return {
          from: redirected.sent,
          at: repeated.reply.at,
          slot: movingSlot(run),
          calls: [redirected, repeated],
          during: "The operator has given the slot to B. The client still tries A first.",
          text: "B owns the slot now, so A replies *MOVED*. The client should remember this, and go straight to B.",
        };
      },
    },
    {
      action: "Sum it up",
      title: "This is what happens to your data",
      text: "Everything that you saw came from a simulator. It is now yours to play with.",
      terms: {
        "Partition": "The network splits into sides. To each side, the other one seems dead.",
        "Majority": "More than half of the masters. At most one side has it, and can elect a master.",
        "Minority": "It accepts writes until the timeout reveals the partition. Then it refuses them.",
        "Lost write": "OK does not mean copied. A replaced master drops the writes that only it has.",
        "ASK": "The slot is moving. Try the other node for this one command.",
        "MOVED": "Another node owns the slot. Go there from now on.",
      },
      links: [
        { href: "#lesson=1", label: "Take the lessons" },
        { href: "#experiment", label: "Experiment with the timeout" },
        { href: "#sandbox", label: "Open the playground" },
      ],
    },
  ],
};
