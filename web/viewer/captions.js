// Generates the caption for each step: a headline that describes the event and a line that explains
// it.

const GONE = {
  "killed": ["is killed", "are killed"],
  "crashed": ["crashes", "crash"],
  "paused": ["is paused", "are paused"],
  "without power": ["loses power", "lose power"],
  "shut down": ["shuts down", "shut down"],
};

const timeout = (node) => seconds(RUN.nodes[node].timeout);
const capitalise = (text) => `${text[0].toUpperCase()}${text.slice(1)}`;

// Removes the process ID, time and level from a log line.
const logMessage = (line) => line.replace(/^\d+:[A-Z] \d+ \w+ \d+ [\d:.]+ [-.*#] /, "");

// Formats a list of nodes followed by a singular or plural verb, such as "7001 votes" or "7001 and
// 7002 vote".
const withVerb = (nodes, single, several) => `${list(nodes)} ${plural(unique(nodes).length, single, several)}`;

// Returns the distinct nodes that appear in the given field of the events.
const named = (events, field) =>
  unique(events.map((event) => event[field])).filter((node) => node !== undefined && node !== null);

// Returns the oldest unanswered ping that has not yet led to PFAIL, or null if there is none.
function longestSilence(state) {
  let longest = null;
  for (const node of MEMBERS.filter((node) => state.nodes[node].up)) {
    for (const about of state.unhealthyPeers(node)) {
      const { health, since } = state.nodes[node].peers.of(about);
      if (health === "silent" && (!longest || since < longest.since)) longest = { node, about, since };
    }
  }
  return longest;
}

function undetectedDetail(state) {
  const now = state.time;
  const wait = longestSilence(state);
  if (!wait || now - wait.since < 50_000) {
    return `A node flags a peer as PFAIL once a ping has gone unanswered for ${timeout(MEMBERS[0])}.`;
  }
  const waited = `${((now - wait.since) / 1e6).toFixed(1)} s`;
  const [node, about] = [wait.node, wait.about].map(nameOf);
  return `${node} has waited ${waited} for a pong from ${about}. Its node timeout is ${timeout(wait.node)}.`;
}

function cutOff(ways) {
  const [from, to] = [0, 1].map((end) => unique(ways.map((way) => way[end])));
  if (ways.every(([a, b]) => ways.some(([c, d]) => a === d && b === c))) {
    return `${list(from)} cannot reach each other`;
  }
  const isAll = (nodes) => nodes.length >= CLUSTER.length - 1;
  if (isAll(from)) return `All traffic to ${list(to)} is blocked`;
  return `Traffic from ${list(from)} to ${isAll(to) ? "the other nodes" : list(to)} is blocked`;
}

// Explains which of the reporting nodes count towards the quorum.
function quorumDetail(state, nodes) {
  const masters = unique(nodes).filter((node) => state.countsItself(node));
  const who = masters.length ? withVerb(masters, "is a master", "are masters") : "None of them is a master with slots";
  return `${who}. Only masters count towards the quorum of ${state.needed(nodes[0])} of ${state.masters(nodes[0])}.`;
}

// Returns the nodes whose cluster state changes to `fail` in these events.
const refusing = (events) =>
  named(
    events.filter((event) => event.is === "state" && !event.ok),
    "node",
  );

const UNKNOWN_CAUSE = "The cause is unknown.";

// The recorded reasons for the cluster state `fail`.
const STATE_CAUSES = {
  "minority": "no majority of masters is reachable",
  "unassigned": "some slots have no master",
  "owner-failed": "some slots have no working master",
};

// Returns the recorded reasons why nodes refuse clients in these events, or an empty string.
function refusalCauses(events) {
  const refusals = events.filter(({ is, ok }) => is === "state" && !ok);
  if (!refusals.every(({ cause }) => cause)) return "";
  return unique(refusals.map(({ cause }) => STATE_CAUSES[cause])).join(" or ");
}

const because = (clause) => clause && ` because ${clause}`;

// Returns a sentence listing the nodes that missed a message, or an empty string if none did.
function lost(events) {
  const missed = unique(events.flatMap(({ missed }) => missed ?? []));
  return missed.length ? ` The message does not reach ${list(missed)}.` : "";
}

// Returns a sentence describing the message's delay, or an empty string if it was not delayed.
const late = ([{ at, sent }]) => (sent === undefined ? "" : ` The message was delayed by ${duration(at - sent)}.`);

// Explanations for a missing pong when the peer is still running.
const SILENCE = {
  ping: " The ping is not delivered.",
  pong: " The ping is delivered, but the pong is not.",
};

// Returns the caption for a node that reaches the quorum and marks its peers as FAIL.
function quorumCaption(events, state) {
  const [{ node, reporters, needed }] = events;
  const about = named(events, "about");
  const fraction = `${reporters.length} of ${state.masters(node)} masters`;
  const refuses = refusing(events).length ? ` and refuses clients${because(refusalCauses(events))}` : "";
  return [
    `${nameOf(node)} marks ${list(about)} as FAIL: ${fraction} agree.`,
    `The quorum of ${needed} is reached with ${list(reporters)}, so ${nameOf(node)} broadcasts FAIL${refuses}.${lost(events)}`,
  ];
}

// The explanations of a FAIL flag that has neither a list of reporters nor a FAIL message.
const FAIL_BASES = {
  "quorum": "It logs that the failure reports have reached the quorum.",
  "inherited": "The peer already had the flag when this node learned about it.",
  "other-id": "Another node ID replied at the peer's address, which Valkey treats as a failure without a quorum.",
};

// Returns the headline for nodes that clear a failure flag. In a large cluster, it also says when
// the last node did so.
function flagCleared({ events, nodes, at }, flag) {
  const took = CLUSTER.length > UNGROUPED_MAX && at > events[0].at ? `, by ${duration(at - RUN.zero)}` : "";
  return `${withVerb(nodes, "clears", "clear")} ${flag} for ${list(named(events, "about"))}${took}.`;
}

// Explains why acknowledged writes were lost.
function lossCause({ node, how, other }) {
  const [name, others] = [node, other].map((node) => node !== null && nameOf(node));
  switch (how) {
    case "failover":
      return others
        ? `${name} was promoted before ${others} had replicated them.`
        : `${name} was promoted without them.`;
    case "merge":
      return `${name} accepted them after ${others} had replaced it, and discards them when it resyncs from ${others}.`;
    case "deserted":
      return `${name} accepted them after ${others} had replaced it, so they will never be replicated.`;
    case "restart":
      return `${name} restarted without some of its data.`;
    case "flush":
      return `${name} deletes all its keys.`;
    default:
      if (RUN.real)
        return `${name} has acknowledged them by now, but the workload later finds them missing. The cause is unknown.`;
      return `${name} does not have them, and the cause is unknown.`;
  }
}

const CAPTIONS = {
  "typed": ({ events: [event] }) => ["A command is run in the terminal.", event.text],
  "fault": ({ events: [event] }) => [`${capitalise(event.text)}.`, ""],

  "down": ({ events: [{ how }], nodes }) => [`${withVerb(nodes, ...(GONE[how] ?? ["exits", "exit"]))}.`, ""],
  "up"({ events: [{ how }], nodes }) {
    if (how === "resumed") {
      return [
        `${withVerb(nodes, "resumes", "resume")}.`,
        "A resumed node still has the view of the cluster that it had before the pause.",
      ];
    }
    const what = `${withVerb(nodes, "starts", "start")}.`;
    return [what, "A node loads its view from nodes.conf, then updates it through gossip."];
  },
  "partition"(_, state) {
    const parts = unique(state.parts().filter((part) => part >= 0)).length;
    return [`The network splits into ${parts === 2 ? "two" : parts} partitions.`, ""];
  },
  "cut": ({ events: [{ ways }] }) => [`${cutOff(ways)}.`, ""],
  "mend": () => ["The link is restored.", "A node keeps its failure flags until the flagged peer responds again."],
  "heal": () => ["The network is healed.", "A node keeps its failure flags until the flagged peer responds again."],

  "suspect"({ events, nodes }, state) {
    const [node] = nodes;
    const about = named(events, "about");
    const silence = events[0].silent === null ? "" : `: no pong for ${timeout(node)}`;
    const what = `${withVerb(nodes, "flags", "flag")} ${list(about)} as PFAIL${silence}.`;
    const why = SILENCE[events[0].broken] ?? "";
    if (unique(nodes).length > 1) return [what, `${quorumDetail(state, nodes)}${why}`];
    const [count, needed] = [state.reportersOf(node, about[0]).length, state.needed(node)];
    if (count >= needed && !RUN.real) return [what, `${count} masters agree, which is a quorum.${why}`];

    const quorum = `quorum of ${needed} of ${state.masters(node)} masters.${why}`;
    if (state.countsItself(node)) return [what, `PFAIL is only one master's suspicion. FAIL requires a ${quorum}`];
    return [what, `${state.isMaster(node) ? "Masters without slots" : "Replicas"} do not count towards the ${quorum}`];
  },
  "relieved": (step) => [flagCleared(step, "PFAIL"), "The peer responded before PFAIL turned into FAIL."],
  "reported"({ events, nodes }, state) {
    const [node] = nodes;
    const about = named(events, "about");
    const by = named(events, "by");
    const reports = plural(by.length * about.length, "a failure report", "failure reports");
    const what = `${withVerb(by, "sends", "send")} ${list(nodes)} ${reports} for ${list(about)}.`;
    const [count, needed] = [state.reportersOf(node, about[0]).length, state.needed(node)];
    const { health } = state.nodes[node].peers.of(about[0]);
    if (count < needed) {
      const knows = `${nameOf(node)} counts ${count} of the ${needed} masters needed.`;
      return [what, `Reports are gossiped in pings and pongs. ${knows}${late(events)}`];
    }
    if (health !== "suspect" && health !== "fail") {
      return [
        what,
        `${count} masters agree, which is a quorum, but ${nameOf(node)} has not flagged the peer as PFAIL itself.`,
      ];
    }
    return count > needed
      ? [what, `${nameOf(node)} now counts ${count} masters. The quorum is ${needed}.`]
      : [what, `That makes ${count} of the ${needed} masters needed for a quorum.${late(events)}`];
  },
  "unheard"({ events }, state) {
    const [{ node, about }] = events;
    const [count, needed] = [state.reportersOf(node, about).length, state.needed(node)];
    return [
      `The failure report for ${list(named(events, "about"))} from ${list(named(events, "by"))} does not reach ${list(named(events, "node"))}.`,
      `${nameOf(node)} counts only ${count} of the ${needed} masters needed for a quorum.`,
    ];
  },
  "fail"({ events, nodes }, state) {
    const [{ by, basis, reporters }] = events;
    if (basis === "quorum" && reporters.length) return quorumCaption(events, state);
    const what = `${withVerb(nodes, "marks", "mark")} ${list(named(events, "about"))} as FAIL`;
    const refuse = refusing(events);
    const then = refuse.length
      ? ` ${withVerb(refuse, "refuses", "refuse")} clients${because(refusalCauses(events))}.`
      : "";
    if (by === null) return [`${what}.`, `${FAIL_BASES[basis] ?? UNKNOWN_CAUSE}${then}${lost(events)}`];
    const who = named(events, "by");
    return [
      `${what} after a broadcast from ${list(who)}.`,
      `A FAIL message is accepted without checking the quorum.${late(events)}${then}`,
    ];
  },
  "cleared": (step) => [
    flagCleared(step, "FAIL"),
    `${plural(named(step.events, "about").length, "The failed node is", "The failed nodes are")} reachable again.`,
  ],

  "service": (_, { service }) => [service.headline, service.causes.join(" ")],
  "state"({ events, nodes }, state) {
    const [{ ok, reaches }] = events;
    if (ok) {
      const again = nodes.every((node) => state.nodes[node].timesOk > 1) ? " again" : "";
      const what = `${withVerb(nodes, "serves", "serve")} clients${again}.`;
      return [what, "Every required slot is covered by a master that is not marked as FAIL."];
    }
    const what = `${withVerb(nodes, "refuses", "refuse")} clients.`;
    const causes = refusalCauses(events);
    if (!causes) return [what, UNKNOWN_CAUSE];
    if (!reaches || events.some((event) => event.is === "state" && `${event.reaches}` !== `${reaches}`)) {
      return [what, `In ${plural(unique(nodes).length, "its", "their")} view, ${causes}.`];
    }
    if (!reaches[1])
      return [
        what,
        plural(
          unique(nodes).length,
          "It knows of no master that owns slots.",
          "They know of no master that owns slots.",
        ),
      ];
    const reach = plural(unique(nodes).length, "It reaches", "They reach");
    return [what, `${reach} only ${reaches[0]} of ${reaches[1]} masters, which is not a majority.`];
  },

  "writable": ({ events: [{ at, from }] }) => [
    "All clients can write again.",
    `The workloads could not write to some slots for ${duration(at - from)}, including their timeouts and retry delays.`,
  ],
  "lost": ({ events }) => {
    const writes = events.reduce((sum, event) => sum + event.writes, 0);
    const what = `${writes.toLocaleString("en")} acknowledged ${plural(writes, "write is", "writes are")} lost.`;
    return [what, unique(events.map(lossCause)).join(" ")];
  },

  "candidate"({ events: [{ node, delay, rank, manual }] }, state) {
    const what = `${nameOf(node)} schedules an election to replace ${nameOf(state.own(node).master ?? node)}.`;
    if (manual && !delay) return [what, "A manual failover starts immediately because no FAIL message has to spread first."];
    if (manual) return [what, `This manual failover waits ${seconds(delay)}.`];
    if (!delay && manual === null) return [what, `It starts without a delay. ${UNKNOWN_CAUSE}`];
    if (!delay) return [what, "This automatic election starts without a delay."];
    const why = rank
      ? `It waits ${seconds(delay)}, because ${rank} other ${plural(rank, "replica ranks", "replicas rank")} higher and should go first.`
      : `It waits ${seconds(delay)}, which gives FAIL time to reach every master. A master only votes once it has set that flag.`;
    return [what, why];
  },
  "too-old": ({ events: [{ node, age, allowed }] }) => [
    `${nameOf(node)} cannot fail over.`,
    age === null
      ? "It has never synced with its master."
      : `Its data is ${seconds(age)} old, and the limit is ${seconds(allowed)}.`,
  ],
  "election": ({ events: [{ node, epoch }], events }, state) => [
    `${nameOf(node)} requests votes from the masters.`,
    `Each master has one vote in epoch ${epoch}. Winning takes ${state.needed(node)} of ${state.masters(node)}.${lost(events)}`,
  ],
  "vote"({ events, nodes }, state) {
    const [{ to, epoch }] = events;
    const what = `${withVerb(nodes, "votes", "vote")} for ${list(named(events, "to"))}.`;
    const [given, needed] = [state.nodes[to].election?.given.size ?? 0, state.needed(to)];
    const undelivered = lost(events);
    if (undelivered) return [what, undelivered.trim()];
    if (given >= needed && unique(nodes).length > 1) {
      return [what, `That makes ${given} votes in epoch ${epoch}, and the quorum is ${needed}.`];
    }
    return given > needed
      ? [what, `The quorum of ${needed} votes has already been reached.`]
      : [what, `That makes ${given} of the ${needed} votes needed in epoch ${epoch}.`];
  },
  "denied": ({ events: [{ node, to, why }], events }) => [
    `${nameOf(node)} refuses to vote for ${nameOf(to)}.`,
    `${capitalise(why)}.${late(events)}`,
  ],
  "expired": ({ events: [{ node, votes, needed }] }) => [
    `${nameOf(node)} loses the election: it timed out with ${votes} of ${needed} votes.`,
    "Another attempt would need a new epoch.",
  ],
  "promoted": ({ events: [{ node, over, epoch, voters, unexplained }] }, state) => {
    // The slot change is only reported once nodes.conf is saved, so include the old master's slots.
    const { slots } = state.nodes[node];
    const all = new SlotMap().with([...slots.of(node), ...slots.of(over)], node);
    const what = `${nameOf(node)} is the new master of ${slotsText(all.of(node))}.`;
    if (unexplained) return [what, `Its config epoch is ${epoch}. No votes were logged.`];
    if (RUN.real && voters.length)
      return [what, `It won the election in epoch ${epoch}. ${list(voters)} voted for it.`];
    return voters.length
      ? [what, `It won the election in epoch ${epoch} with votes from ${list(voters)}.`]
      : [what, `It took over without an election, using config epoch ${epoch}.`];
  },
  "observed": ({ events: [{ text, log }] }) => [`${capitalise(text)}.`, log.map(logMessage).join(" · ")],
  "yields": ({ events: [{ node, to }] }) => [
    `${nameOf(node)} pauses writes until ${nameOf(to)} has caught up.`,
    "In a manual failover, this lets the replica take over without losing any writes.",
  ],
  "migrated": ({ events: [{ node, from, to }] }) => [
    `${nameOf(node)} migrates from ${nameOf(from)} to ${nameOf(to)}.`,
    `${nameOf(to)} had no replica left, and ${nameOf(from)} can spare one.`,
  ],
  "moves-at-once": ({ events: [{ from, to, slots, begins }] }) => {
    const moved = `${slots.toLocaleString("en")} ${plural(slots, "slot", "slots")} from ${nameOf(from)}`;
    return begins
      ? [
          `${nameOf(to)} starts importing ${moved} atomically.`,
          `${nameOf(from)} serves the slots until every key has been copied. Ownership then changes in one step.`,
        ]
      : [`${nameOf(to)} fails to import ${moved}.`, "The slots and their keys stay with the current owner."];
  },
  "role"({ events: [{ node, master, cause }] }, state) {
    const name = nameOf(master);
    const causes = {
      "claim": `${name} has config epoch ${state.own(master).epoch}. When two masters claim the same slots, the higher epoch wins.`,
      "sub-replica": `Its master had become a replica of ${name}.`,
      "reassigned": "A command or a replica migration has reassigned it.",
    };
    return [`${nameOf(node)} becomes a replica of ${name}.`, causes[cause] ?? UNKNOWN_CAUSE];
  },
  "slots"({ events }, state) {
    const [{ node }] = events;
    const moves = events.filter((event) => event.is === "slots");
    const gained = new SlotMap().with(
      moves.flatMap(({ runs }) => runs),
      node,
    );
    const sources = named(moves, "from");
    const from = sources.length ? ` from ${list(sources)}` : "";
    return [
      `${nameOf(node)} gets ${slotsText(gained.of(node))}${from}.`,
      `It now owns ${slotsText(state.ownSlots(node))}.`,
    ];
  },
};

// Returns `[headline, explanation]` for a step, given the state just after it.
const caption = (step, state) => CAPTIONS[step.is](step, state);
