import { TWIN } from "#web/tour/layout.js";
import { OTHERS, mastersSuspect, promotion, recovery, unansweredPings } from "#web/tour/moments.js";
import { A, seconds } from "#web/tour/names.js";

/** @import { Run } from "../run.js" */
/** @import { Chapter } from "../types.d.ts" */

const LONG_TIMEOUT_MS = 15_000;

/** @param {Run} run */
function frozenFor(run) {
  return run.when(A, ({ process }) => process === "running", run.whenStops(A)) - run.whenStops(A);
}

/**
 * @param {string} ifDead
 * @param {string} ifSlow
 */
function outcomes(ifDead, ifSlow) {
  return [{ cause: "dead", effect: ifDead }, { cause: "only slow", effect: ifSlow }];
}

/** @type {Chapter} */
export const SLOW_OR_DEAD = {
  name: "Slow or dead",
  runs: [{ scenario: "crash" }, { scenario: "freeze" }],
  layouts: TWIN,
  show: { roles: true, traffic: true, opinions: OTHERS, timers: OTHERS, focus: A },
  steps: [
    {
      action: "Take a test",
      title: "Slow or dead?",
      show: { hidden: A },
      find: (crash, freeze) => ({
        from: crash.whenStops(A),
        at: mastersSuspect(crash),
        messages: [...unansweredPings(crash), ...unansweredPings(freeze)],
        during: "In one of these runs, A has crashed. In the other, it is only slow.",
        text: "We start again, twice. In one run, A has crashed. In the other, it only freezes for a while.",
      }),
    },
    {
      action: "Find the crash",
      question: {
        text: "You see what B, C and D see. Which run has the crash?",
        choices: [
          { label: "Run 1", isRight: true, verdict: "Right, by luck" },
          { label: "Run 2", verdict: "Bad luck" },
          { label: "I can’t tell", isRight: true },
        ],
      },
      title: "Nobody can tell",
      find: (crash) => ({
        from: mastersSuspect(crash),
        at: promotion(crash),
        during: "The cluster cannot tell. It treats both runs alike.",
        outcomes: outcomes("Failover", "Failover"),
        text: `This *failure detector* can only observe silence. Slow nodes are as silent as dead ones. D has replaced
          A in both runs.`,
      }),
    },
    {
      action: "Wait for the slow node",
      title: "A false alarm",
      find: (crash, freeze) => ({
        from: promotion(crash),
        at: recovery(freeze),
        during: "The crashed node stays silent. The slow one is about to continue.",
        outcomes: outcomes("Useful failover", "Needless failover"),
        text: `In run 2, A came back after ${seconds(frozenFor(freeze))}. Its failover was needless. It was also risky:
          a replica may lack the latest writes.`,
      }),
    },
    {
      action: "Try a longer timeout",
      title: "The timeout is a trade-off",
      runs: [{ scenario: "crash", timeout: LONG_TIMEOUT_MS }, { scenario: "freeze", timeout: LONG_TIMEOUT_MS }],
      find: (crash) => ({
        from: crash.whenStops(A),
        at: promotion(crash),
        during: `The same two runs are repeated with a timeout of ${seconds(crash.timeout)}.`,
        outcomes: outcomes("Late failover", "No failover"),
        text: `A timeout of ${seconds(crash.timeout)} outlasts this freeze. But replacing the dead node now takes
          ${seconds(promotion(crash) - crash.whenStops(A))}. Fewer false alarms mean a slower recovery.`,
      }),
    },
    {
      action: "Sum it up",
      title: "This is how Redis Cluster detects failures",
      text: "Next, see what a failure means for your data.",
      terms: {
        "Node timeout": "How long a node waits after a ping before it suspects the other node.",
        "PFAIL": "One node’s own suspicion. It may be wrong.",
        "Gossip": "News about other nodes, carried by pings and pongs. It spreads failure reports.",
        "Quorum": "A majority of all masters. It keeps one node’s mistake from becoming a verdict.",
        "FAIL": "The verdict once a quorum suspects a node. It is broadcast to all.",
        "Election": "To replace its failed master, a replica needs the votes of a quorum.",
        "Epoch": "The version number of a claim to slots. Each election takes a higher one, and the highest wins.",
        "Slow or dead": "Both are silent, so a timeout can only guess. Even a quorum can be wrong.",
      },
      links: [{ href: "#experiment", label: "Experiment with the timeout" }],
    },
  ],
};
