// The text and the steps of the guided tour. web/tests/tour-claims.mjs checks every sentence
// against the run.
//
// - `action` labels the button that leads to the step. A click on the node `target` does the same.
// - `runs` are the `tour` requests that the step displays.
// - `show` selects the parts of the picture (see picture.js).
// - `find` looks the step up in the runs. The step plays from `from` to `at` and draws `messages`
//   as labelled arrows. `during` is true while it plays, and `sentence` is true at `at`. Without
//   `from`, the step jumps to `at`. Asterisks mark a new term.

const TOUR_STEPS = (() => {
  const [A, B, C, D] = [0, 1, 2, 3];
  const seconds = tourSeconds;
  const chapter = (name, runs, common, steps) =>
    steps.map((step) => ({ chapter: name, runs, ...step, show: { ...common, ...step.show } }));
  const justBefore = (at) => at - 1;
  const lastArrival = (messages) => Math.max(...messages.map(({ delivered }) => delivered ?? 0));

  const firstPing = (run) => run.first({ kind: "ping", from: B, to: A });
  const halfway = (run) => run.unansweredPing(B, A).sent + run.timeout / 2;
  const timeouts = chapter("Timeout", [{ scenario: "ping" }], {}, [
    {
      title: "How do you know that a computer has died?",
      find: (run) => ({
        at: justBefore(firstPing(run).sent),
        sentence: `Databases such as Redis can run on a *cluster* of computers, called *nodes*, and a node knows
          about the others only through the messages that it receives.`,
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
          at: pong.delivered,
          messages: [ping, pong],
          during: "B asks whether A is still there.",
          sentence: `B sent a *ping* and got A’s *pong* back ${seconds(pong.delivered - ping.sent)} later, so B
            considers A alive, and it will repeat this check again and again.`,
        };
      },
    },
    {
      action: "Crash A",
      target: A,
      title: "Opinion is not truth",
      show: { opinions: [B], truth: true },
      find: (run) => ({
        at: run.whenStops(A),
        sentence: "A has crashed, but a dead node cannot announce its death, so B still thinks that A is ok.",
      }),
    },
    {
      action: "Send the next ping",
      target: B,
      title: "Timeout",
      show: { opinions: [B], truth: true, timers: [B] },
      find: (run) => ({
        from: run.unansweredPing(B, A).sent,
        at: halfway(run),
        messages: [run.unansweredPing(B, A)],
        during: "B pings A and starts a timer.",
        sentence: `B started a timer, the ring, when it sent this ping ${seconds(run.waited(B, A, halfway(run)))} ago,
          and it will wait for the pong only until the *node timeout* of ${seconds(run.timeout)}.`,
      }),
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
        sentence: `The timeout has passed, so B flags A as *PFAIL*, “possibly failing”, which is only B’s own
          suspicion, because all that B has seen is silence.`,
      }),
    },
  ]);

  const whenCut = (run) => run.cuts[0][0];
  const bothSuspect = (run) => Math.max(run.whenFlags(B, A, "pfail"), run.whenFlags(A, B, "pfail"));
  const gossip = (run) => run.first({ from: B, to: C }, ({ failing }) => failing.includes(A));
  const everyone = { roles: true, slots: true, truth: true, traffic: true };
  const quorums = chapter("Quorum", [{ scenario: "broken_link" }], { ...everyone, opinions: [A, B, C] }, [
    {
      action: "Try it with three nodes",
      title: "Masters",
      show: { opinions: [B, C] },
      find: (run) => ({
        from: run.messages[0].sent,
        at: justBefore(whenCut(run)),
        during: "In this new cluster, every node pings every other node.",
        sentence: `This new cluster divides its data into numbered *slots*, and has
          ${run.majority(B, whenCut(run)).masters} *masters*: nodes that are each in charge of a share of the slots.`,
      }),
    },
    {
      action: "Cut the link between A and B",
      title: "Suspicions can be wrong",
      show: { timers: [A, B] },
      find: (run) => ({
        from: whenCut(run),
        at: bothSuspect(run),
        messages: [run.unansweredPing(B, A), run.unansweredPing(A, B)],
        during: "All nodes are running, but no message gets through between A and B.",
        sentence: `Only the link is broken, yet A and B have timed out and flag each other as PFAIL, so one node’s
          word is not enough to declare a failure.`,
      }),
    },
    {
      action: "Let B tell C",
      target: B,
      title: "Gossip",
      show: { reports: [C], gossip: true },
      find: (run) => ({
        from: gossip(run).sent,
        at: run.when(C, ({ reporters }) => reporters[A].includes(B)),
        messages: [gossip(run)],
        during: `B adds its suspicion to an ordinary ${gossip(run).kind}.`,
        sentence: `Pings and pongs also carry *gossip*, news about other nodes, so B’s ${gossip(run).kind} has
          brought C a *failure report*, which says that B suspects A.`,
      }),
    },
    {
      action: "Count the reports",
      title: "Quorum",
      show: { quorums: [B, C] },
      find(run) {
        const pings = run.all({ kind: "ping", from: C, to: A });
        const ping = pings.find(({ sent }) => sent > gossip(run).delivered + run.timeout);
        const at = run.pong(ping).delivered;
        const { masters, quorum } = run.majority(B, at);
        return {
          from: run.when(C, ({ reporters }) => reporters[A].includes(B)),
          at,
          messages: [ping, run.pong(ping)],
          during: "Each node counts the masters that suspect A.",
          sentence: `Declaring a failure takes a *quorum*, reports from a majority of all masters, here ${quorum} of
            ${masters}, but C still gets pongs from A, so B’s report stays the only one.`,
        };
      },
    },
  ]);

  const others = [B, C, D];
  const unanswered = (run) => others.map((node) => run.unansweredPing(node, A));
  const mastersSuspect = (run) => Math.max(run.whenFlags(B, A, "pfail"), run.whenFlags(C, A, "pfail"));
  const verdict = (run) => run.whenFlags(B, A, "fail");
  const requests = (run) => run.all({ kind: "auth-req", from: D });
  const promotion = (run) => run.when(D, ({ slots }) => slots.length > 0);
  const restart = (run) => run.when(A, ({ process, slots }) => process === "running" && slots.length, promotion(run));
  const demotion = (run) => run.when(A, ({ master }) => master === D);
  const recovery = (run) =>
    Math.max(demotion(run), ...others.map((node) => run.whenFlags(node, A, "ok", promotion(run))));
  const failovers = chapter("Failover", [{ scenario: "crash" }], { ...everyone, opinions: others }, [
    {
      action: "Start over with a spare node",
      title: "Replica",
      find: (run) => ({
        at: justBefore(run.whenStops(A)),
        sentence: `This healthy cluster also has D, a *replica* of A, which keeps a copy of A’s data so that it can
          take over if A fails.`,
      }),
    },
    {
      action: "Crash A",
      target: A,
      title: "This time it is real",
      show: { timers: others, quorums: [B, C] },
      find: (run) => ({
        from: run.whenStops(A),
        at: mastersSuspect(run),
        messages: unanswered(run),
        during: "A has crashed, so it answers no pings.",
        sentence: `All three flag A as PFAIL, but only masters count towards the quorum, and B and C do not have each
          other’s report yet.`,
      }),
    },
    {
      action: "Let C gossip",
      target: C,
      title: "FAIL: the verdict",
      show: { quorums: [B, C], gossip: true },
      find(run) {
        const at = verdict(run);
        const report = run.lastRead(B, at);
        return {
          from: report.sent,
          at,
          messages: [report],
          during: `C’s ${report.kind} carries its failure report to B.`,
          sentence: `With C’s report, B counts ${run.reporters(B, A, at).length} of ${run.majority(B, at).masters}
            masters, a quorum, so it turns its suspicion into *FAIL*: a verdict that the cluster will act on.`,
        };
      },
    },
    {
      action: "Let B announce it",
      target: B,
      title: "Everyone is told",
      show: { quorums: [B] },
      find: (run) => ({
        from: verdict(run),
        at: Math.max(run.whenFlags(C, A, "fail"), run.whenFlags(D, A, "fail")),
        messages: run.all({ kind: "fail", from: B }),
        during: "B sends a FAIL message to the other nodes.",
        sentence: `B has *broadcast* the verdict to every node, and C and D have marked A as FAIL without waiting for
          a quorum of their own.`,
      }),
    },
    {
      action: "Let D ask for votes",
      target: D,
      title: "Election",
      show: { votes: [D] },
      find(run) {
        const at = lastArrival(requests(run));
        const { masters, quorum } = run.majority(D, at);
        return {
          from: requests(run)[0].sent,
          at,
          messages: requests(run),
          during: "D asks the masters for permission to replace A.",
          sentence: `A master can have several replicas and only one may replace it, so D has started an *election*, in
            which it needs the votes of ${quorum} of the ${masters} masters.`,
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
        during: "Each master votes only once per election, so there can be only one winner.",
        sentence: `Each master has one vote per election, and B and C gave theirs to D, which is now the master of A’s
          slots: a *failover*, ${seconds(promotion(run) - run.whenStops(A))} after the crash.`,
      }),
    },
    {
      action: "Restart A",
      target: A,
      title: "Epoch",
      show: { epochs: [A, B, C, D] },
      find(run) {
        const at = restart(run);
        return {
          at,
          sentence: `A and D now claim the same slots, but each claim has a version number, its *epoch*: A still
            has epoch ${run.state(A, at).epoch}, and D’s election took the next unused one,
            ${run.state(D, at).epoch}.`,
        };
      },
    },
    {
      action: "Let A and D talk",
      title: "The higher epoch wins",
      show: { epochs: [A, B, C, D], claims: true },
      find: (run) => ({
        from: restart(run),
        at: recovery(run),
        messages: [run.lastRead(A, demotion(run))],
        during: "A reconnects to the other nodes and compares epochs.",
        sentence: `Epoch ${run.state(D, demotion(run)).epoch} is newer than epoch ${run.state(A, restart(run)).epoch},
          so A has become D’s replica, and the others have cleared FAIL because A answers again.`,
      }),
    },
  ]);

  const twins = (timeout) => ["crash", "freeze"].map((scenario) => ({ scenario, timeout }));
  const thaw = (run) => run.when(A, ({ process }) => process === "running", run.whenStops(A));
  const frozenFor = (run) => thaw(run) - run.whenStops(A);
  const watchers = { roles: true, truth: true, traffic: true, opinions: others, timers: others };
  const limits = chapter("Slow or dead", twins(), watchers, [
    {
      action: "Take a test",
      title: "Slow or dead?",
      show: { hidden: A },
      find: (crash, freeze) => ({
        from: crash.whenStops(A),
        at: mastersSuspect(crash),
        messages: [...unanswered(crash), ...unanswered(freeze)],
        during: "In one of these runs A has crashed, and in the other it is only slow.",
        sentence: `We start again, twice: in one run A has crashed, and in the other it is so slow that it freezes
          for a while, so can B, C and D tell which run has the crash?`,
      }),
    },
    {
      // Each answer leads to this step, under its own title.
      answers: [
        { action: "Run 1", title: "Right, but only by luck" },
        { action: "Run 2", title: "Wrong, but nobody could know" },
        { action: "I can’t tell", title: "Right: nobody can tell" },
      ],
      title: "Nobody can tell",
      find: (crash, freeze) => ({
        from: mastersSuspect(crash),
        at: promotion(crash),
        during: "The cluster cannot tell either, so it treats both runs alike.",
        outcomes: [["dead", "Failover"], ["only slow", "Failover"]],
        sentence: `The timeout and the quorum form a *failure detector* that can only observe silence, and slow nodes
          are as silent as dead ones, so D has replaced A in both runs.`,
      }),
    },
    {
      action: "Wait for the slow node",
      title: "A false alarm",
      find: (crash, freeze) => ({
        from: promotion(crash),
        at: recovery(freeze),
        during: "The crashed node stays silent, but the slow one is about to continue.",
        outcomes: [["dead", "Useful failover"], ["only slow", "Needless failover"]],
        sentence: `In run 2, A came back after ${seconds(frozenFor(freeze))}, so its failover was needless, and every
          failover risks losing the latest writes, which the replica may not have copied yet.`,
      }),
    },
    {
      action: "Try a longer timeout",
      title: "The timeout is a trade-off",
      runs: twins(15_000),
      find: (crash) => ({
        from: crash.whenStops(A),
        at: promotion(crash),
        during: `The same two runs are repeated with a timeout of ${seconds(crash.timeout)}.`,
        outcomes: [["dead", "Late failover"], ["only slow", "No failover"]],
        sentence: `The timeout of ${seconds(crash.timeout)} outlasts this freeze, but after the real crash, A’s slots
          had no working master for ${seconds(promotion(crash) - crash.whenStops(A))}: the price of fewer false alarms
          is a slower recovery.`,
      }),
    },
    {
      action: "Sum it up",
      title: "This is how Redis Cluster detects failures",
      runs: [],
      find: () => ({ sentence: "Every message that you saw came from a simulator, which is now yours to play with." }),
      terms: [
        ["Node timeout", "How long a node waits after a ping before it suspects the other node."],
        ["PFAIL", "One node’s own suspicion. It may be wrong."],
        ["Gossip", "News about other nodes, carried by pings and pongs. It spreads failure reports."],
        ["Quorum", "A majority of all masters. It keeps one node’s mistake from becoming a verdict."],
        ["FAIL", "The verdict once a quorum suspects a node. It is broadcast to all."],
        ["Election", "To replace its failed master, a replica needs the votes of a quorum."],
        ["Epoch", "The version number of a claim to slots. Each election takes a higher one, and the highest wins."],
        ["Slow or dead", "Both are silent, so a timeout can only guess, and even a quorum can be wrong."],
      ],
      links: [
        ["#experiment", "Experiment with the timeout"],
        ["#lesson=1", "Take the lessons"],
        ["#playground", "Open the playground"],
      ],
    },
  ]);

  return [...timeouts, ...quorums, ...failovers, ...limits];
})();
