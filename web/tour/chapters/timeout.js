import { PAIR } from "#web/tour/layout.js";
import { A, B, seconds } from "#web/tour/names.js";

/** @import { Run } from "../run.js" */
/** @import { Chapter } from "../types.d.ts" */

/** @param {Run} run */
function firstPing(run) {
  return run.first({ kind: "ping", from: B, to: A });
}

/** @param {Run} run */
function halfway(run) {
  return run.unansweredPing(B, A).sent + run.timeout / 2;
}

/** @type {Chapter} */
export const TIMEOUT = {
  name: "Timeout",
  runs: [{ scenario: "ping" }],
  layouts: PAIR,
  show: {},
  steps: [
    {
      title: "How do you know that a computer has died?",
      find: (run) => ({
        at: firstPing(run).sent - 1,
        text: `Redis can run on a *cluster* of computers, called *nodes*. Each knows about the others only through
          messages.`,
      }),
    },
    {
      action: "Send a ping from B",
      target: B,
      title: "Ping and pong",
      show: { opinions: [B] },
      find(run) {
        const ping = firstPing(run);
        const pong = run.pong(ping);
        return {
          from: ping.sent,
          at: run.landing(pong),
          messages: [ping, pong],
          during: "B asks whether A is still there.",
          text: `B sent a *ping*. A’s *pong* came back ${seconds(run.landing(pong) - ping.sent)} later. B considers A
            alive, and will keep checking.`,
        };
      },
    },
    {
      action: "Crash A",
      target: A,
      question: {
        text: "A is about to lose power. What will B think right afterwards?",
        choices: [{ label: "A is ok", isRight: true }, { label: "A has crashed" }],
      },
      title: "Opinion is not truth",
      show: { opinions: [B], truth: true },
      find: (run) => ({
        at: run.whenStops(A),
        text: "B still thinks that A is ok. In truth, A has crashed. But a dead node cannot announce its death.",
      }),
    },
    {
      action: "Send the next ping",
      target: B,
      title: "Timeout",
      show: { opinions: [B], truth: true, timers: [B] },
      find(run) {
        const ping = run.unansweredPing(B, A);
        return {
          from: ping.sent,
          at: halfway(run),
          messages: [ping],
          during: "B pings A and starts a timer.",
          text: `B sent this ping ${seconds(halfway(run) - ping.sent)} ago. The ring is its timer. It runs out at the
            *node timeout* of ${seconds(run.timeout)}.`,
        };
      },
    },
    {
      action: "Let the timer run out",
      title: "PFAIL: a suspicion",
      show: { opinions: [B], truth: true, timers: [B] },
      find: (run) => ({
        from: halfway(run),
        at: run.whenFlags(B, A, "pfail"),
        messages: [run.unansweredPing(B, A)],
        during: "B keeps waiting for the pong.",
        text: `Time is up. B flags A as *PFAIL*, “possibly failing”. This is only a suspicion: B has seen nothing but
          silence.`,
      }),
    },
  ],
};
