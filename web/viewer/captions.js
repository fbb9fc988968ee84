// Generates the caption for each step: a headline that describes the event and a line that explains
// it.

import { gapSentence } from "#web/viewer/handovers.js";
import { named, ofKind } from "#web/viewer/run.js";
import { SlotMap } from "#web/viewer/slots.js";
import { capitalise, duration, plural, seconds, slotsText, unique } from "#web/viewer/util.js";

/** @import { Kind, Paths, RunEvent } from "./format.d.ts" */
/** @import { Run } from "./run.js" */
/** @import { State } from "./state.js" */
/** @import { Step } from "./steps.js" */

/** @type {Record<string, [string, string]>} */
const GONE = {
  "killed": ["is killed", "are killed"],
  "crashed": ["crashes", "crash"],
  "paused": ["is paused", "are paused"],
  "without power": ["loses power", "lose power"],
  "shut down": ["shuts down", "shut down"],
  "exited": ["exits", "exit"],
};

/**
 * @param {Run} run
 * @param {number} node
 */
const timeout = (run, node) => seconds(run.data.nodes[node].timeout);

/**
 * Removes the process ID, time and level from a log line.
 * @param {string} line
 */
const logMessage = (line) => line.replace(/^\d+:[A-Z] \d+ \w+ \d+ [\d:.]+ [-.*#] /, "");

/**
 * Returns the oldest unanswered ping that has not yet led to PFAIL, or null if there is none.
 * @param {State} state
 */
export function longestSilence(state) {
  let longest = null;
  for (const node of state.running()) {
    for (const about of state.unhealthyPeers(node)) {
      const { health, since } = state.nodes[node].peers.of(about);
      if (health === "silent" && (!longest || since < longest.since)) longest = { node, about, since };
    }
  }
  return longest;
}

/** @param {State} state */
export function undetectedDetail(state) {
  const { run, time: now } = state;
  const wait = longestSilence(state);
  if (!wait || now - wait.since < 50_000) {
    return `A node flags a peer as PFAIL once a ping has gone unanswered for ${timeout(run, run.members[0])}.`;
  }
  const waited = `${((now - wait.since) / 1e6).toFixed(1)} s`;
  const [node, about] = [wait.node, wait.about].map(run.name);
  return `${node} has waited ${waited} for a pong from ${about}. Its node timeout is ${timeout(run, wait.node)}.`;
}

/**
 * @param {Run} run
 * @param {Paths} paths
 */
function cutOff(run, { ways, from_clients: fromClients, to_clients: toClients }) {
  if (!ways.length) {
    if (!toClients.length) return `Traffic from the clients to ${run.list(fromClients)} is blocked`;
    if (!fromClients.length) return `Traffic from ${run.list(toClients)} to the clients is blocked`;
    return `Traffic between the clients and ${run.list([...fromClients, ...toClients])} is blocked`;
  }

  const [from, to] = [0, 1].map((end) => unique(ways.map((way) => way[end])));
  if (ways.every(([a, b]) => ways.some(([c, d]) => a === d && b === c))) {
    if (ways.length === from.length * (from.length - 1)) return `${run.list(from)} cannot reach each other`;
    return `Traffic on ${ways.length / 2} links is blocked`;
  }
  /** @param {number[]} nodes */
  const isAll = (nodes) => nodes.length >= run.cluster.length - 1;
  if (isAll(from)) return `All traffic to ${run.list(to)} is blocked`;
  return `Traffic from ${run.list(from)} to ${isAll(to) ? "the other nodes" : run.list(to)} is blocked`;
}

/**
 * Explains which of the reporting nodes count towards the quorum.
 * @param {State} state
 * @param {number[]} nodes
 */
function quorumDetail(state, nodes) {
  const { run } = state;
  const masters = unique(nodes).filter((node) => state.countsItself(node));
  const who = masters.length
    ? run.withVerb(masters, "is a master", "are masters")
    : "None of them is a master with slots";
  return `${who}. Only masters count towards the quorum of ${state.needed(nodes[0])} of ${state.masters(nodes[0])}.`;
}

/**
 * Returns the nodes whose cluster state changes to `fail` in these events.
 * @param {RunEvent[]} events
 */
const refusing = (events) =>
  named(
    events.filter((event) => event.is === "state" && !event.ok),
    "node",
  );

const UNKNOWN_CAUSE = "The cause is unknown.";

/**
 * The recorded reasons for the cluster state `fail`.
 * @type {Record<string, string>}
 */
const STATE_CAUSES = {
  "minority": "no majority of masters is reachable",
  "unassigned": "some slots have no master",
  "owner-failed": "some slots have no working master",
};

/**
 * Returns the recorded reasons why nodes refuse clients in these events, or an empty string.
 * @param {RunEvent[]} events
 */
function refusalCauses(events) {
  const refusals = ofKind(events, "state").filter(({ ok }) => !ok);
  if (!refusals.every(({ cause }) => cause)) return "";
  return unique(refusals.map(({ cause = "" }) => STATE_CAUSES[cause])).join(" or ");
}

/** @param {string} clause */
const because = (clause) => clause && ` because ${clause}`;

/**
 * Returns a sentence listing the nodes that missed a message, or an empty string if none did.
 * @param {Run} run
 * @param {RunEvent[]} events
 */
function lost(run, events) {
  const missed = named(events, "missed");
  return missed.length ? ` The message does not reach ${run.list(missed)}.` : "";
}

/**
 * Returns a sentence describing the message's delay, or an empty string if it was not delayed.
 * @param {RunEvent[]} events
 */
const late = ([{ at, sent }]) => (sent === undefined ? "" : ` The message was delayed by ${duration(at - sent)}.`);

// Explanations for a missing pong when the peer is still running.
const SILENCE = {
  ping: " The ping is not delivered.",
  pong: " The ping is delivered, but the pong is not.",
};

/**
 * Returns the caption for a node that reaches the quorum and marks its peers as FAIL.
 * @param {Step<"fail">["events"]} events
 * @param {State} state
 */
function quorumCaption(events, state) {
  const { run } = state;
  const [{ node, reporters, needed }] = events;
  const about = named(events, "about");
  const fraction = `${reporters.length} of ${state.masters(node)} masters`;
  const refuses = refusing(events).length ? ` and refuses clients${because(refusalCauses(events))}` : "";
  return [
    `${run.name(node)} marks ${run.list(about)} as FAIL: ${fraction} agree.`,
    `The quorum of ${needed} is reached with ${run.list(reporters)}, ` +
      `so ${run.name(node)} broadcasts FAIL${refuses}.${lost(run, events)}`,
  ];
}

/**
 * The explanations of a FAIL flag that has neither a list of reporters nor a FAIL message.
 * @type {Record<string, string>}
 */
const FAIL_BASES = {
  "quorum": "It logs that the failure reports have reached the quorum.",
  "inherited": "The peer already had the flag when this node learned about it.",
  "other-id": "Another node ID replied at the peer's address, which Valkey treats as a failure without a quorum.",
};

/**
 * Returns the headline for nodes that clear a failure flag. In a large cluster, it also says when
 * the last node did so.
 * @param {Run} run
 * @param {Step} step
 * @param {string} flag
 */
function flagCleared(run, { events, nodes, at }, flag) {
  const took = run.isLarge && at > events[0].at ? `, by ${duration(at - run.data.zero)}` : "";
  return `${run.withVerb(nodes, "clears", "clear")} ${flag} for ${run.listPeers(events)}${took}.`;
}

/** @param {{ writes: number }[]} losses */
function lossSubject(losses) {
  const writes = losses.reduce((sum, loss) => sum + loss.writes, 0);
  return `${writes.toLocaleString("en")} acknowledged ${plural(writes, "write is", "writes are")}`;
}

/**
 * Explains why acknowledged writes were lost.
 * @param {Run} run
 * @param {RunEvent<"missing" | "lost">} event
 */
function lossCause(run, { node, how, other }) {
  const [name, others] = [node, other].map((node) => node !== null && run.name(node));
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
      if (run.data.real)
        return `${name} has acknowledged them by now, but the workload later finds them missing. ${UNKNOWN_CAUSE}`;
      return `${name} does not have them, and the cause is unknown.`;
  }
}

/** @type {{ [K in Kind]?: (step: Step<K>, state: State, run: Run) => string[] }} */
const CAPTIONS = {
  "typed": ({ events: [event] }) => ["A command is run in the terminal.", event.text],
  "fault": ({ events: [event] }) => [`${capitalise(event.text)}.`, ""],

  "down": ({ events: [{ how }], nodes }, { run }) => [`${run.withVerb(nodes, ...(GONE[how] ?? GONE.exited))}.`, ""],
  "up"({ events: [{ how }], nodes }, { run }) {
    if (how === "resumed") {
      return [
        `${run.withVerb(nodes, "resumes", "resume")}.`,
        "A resumed node still has the view of the cluster that it had before the pause.",
      ];
    }
    const what = `${run.withVerb(nodes, "starts", "start")}.`;
    return [what, "A node loads its view from nodes.conf, then updates it through gossip."];
  },
  "partition"(_, state) {
    const parts = state.network.sides().length;
    return [`The network splits into ${parts === 2 ? "two" : parts} partitions.`, ""];
  },
  "cut": ({ events: [event] }, { run }) => [`${cutOff(run, event)}.`, ""],
  "mend": () => ["The link is restored.", "A node keeps its failure flags until the flagged peer responds again."],
  "heal": () => ["The network is healed.", "A node keeps its failure flags until the flagged peer responds again."],

  "suspect"({ events, nodes }, state, run) {
    const [node] = nodes;
    const about = named(events, "about");
    const flags = ofKind(events, "suspect");
    const isTimeout = flags.every((flag) => flag.silent !== null && timeout(run, flag.node) === timeout(run, node));
    const silence = isTimeout ? `: no pong for ${timeout(run, node)}` : "";
    const what = `${run.withVerb(nodes, "flags", "flag")} ${run.listPeers(flags)} as PFAIL${silence}.`;
    const [{ broken }] = flags;
    const why = broken && flags.every((flag) => flag.broken === broken) ? SILENCE[broken] : "";
    if (unique(nodes).length > 1) return [what, `${quorumDetail(state, nodes)}${why}`];
    const [count, needed] = [state.reportersOf(node, about[0]).length, state.needed(node)];
    if (count >= needed && !run.data.real) return [what, `${count} masters agree, which is a quorum.${why}`];

    const quorum = `quorum of ${needed} of ${state.masters(node)} masters.${why}`;
    if (state.countsItself(node)) return [what, `PFAIL is only one master's suspicion. FAIL requires a ${quorum}`];
    return [what, `${state.isMaster(node) ? "Masters without slots" : "Replicas"} do not count towards the ${quorum}`];
  },
  "relieved": (step, { run }) => [flagCleared(run, step, "PFAIL"), "The peer responded before PFAIL turned into FAIL."],
  "reported"({ events, nodes }, state, run) {
    const [node] = nodes;
    const about = named(events, "about");
    const by = named(events, "by");
    const reports = plural(by.length * about.length, "a failure report", "failure reports");
    const what = `${run.withVerb(by, "sends", "send")} ${run.list(nodes)} ${reports} for ${run.list(about)}.`;
    const [count, needed] = [state.reportersOf(node, about[0]).length, state.needed(node)];
    const { health } = state.nodes[node].peers.of(about[0]);
    if (count < needed) {
      const knows = `${run.name(node)} counts ${count} of the ${needed} masters needed.`;
      return [what, `Reports are gossiped in pings and pongs. ${knows}${late(events)}`];
    }
    if (health !== "suspect" && health !== "fail") {
      return [
        what,
        `${count} masters agree, which is a quorum, but ${run.name(node)} has not flagged the peer as PFAIL itself.`,
      ];
    }
    return count > needed
      ? [what, `${run.name(node)} now counts ${count} masters. The quorum is ${needed}.`]
      : [what, `That makes ${count} of the ${needed} masters needed for a quorum.${late(events)}`];
  },
  "unheard"({ events }, state, run) {
    const [{ node, about }] = events;
    const [count, needed] = [state.reportersOf(node, about).length, state.needed(node)];
    return [
      `The failure report for ${run.list(named(events, "about"))} from ${run.list(named(events, "by"))} ` +
        `does not reach ${run.list(named(events, "node"))}.`,
      `${run.name(node)} counts only ${count} of the ${needed} masters needed for a quorum.`,
    ];
  },
  "fail"({ events, nodes }, state, run) {
    const [{ by, basis, reporters }] = events;
    if (basis === "quorum" && reporters.length) return quorumCaption(events, state);
    const what = `${run.withVerb(nodes, "marks", "mark")} ${run.listPeers(ofKind(events, "fail"))} as FAIL`;
    const refuse = refusing(events);
    const then = refuse.length
      ? ` ${run.withVerb(refuse, "refuses", "refuse")} clients${because(refusalCauses(events))}.`
      : "";
    if (by === null) return [`${what}.`, `${FAIL_BASES[basis] ?? UNKNOWN_CAUSE}${then}${lost(run, events)}`];
    const who = named(events, "by");
    return [
      `${what} after a broadcast from ${run.list(who)}.`,
      `A FAIL message is accepted without checking the quorum.${late(events)}${then}`,
    ];
  },
  "cleared"(step, state, run) {
    const [{ node, about }] = step.events;
    const what = flagCleared(run, step, "FAIL");
    const reply = `${run.name(node)} has received a pong from ${run.name(about)}.`;
    if (!state.nodes[node].slots.of(about).length) return [what, reply];
    const hold = seconds(2 * run.data.nodes[node].timeout);
    return [what, `${reply} A master with slots stays marked as FAIL for at least twice the node timeout (${hold}).`];
  },

  "service": (_, { service }) => [service.headline, service.causes.join(" ")],
  "state"({ events, nodes }, state, run) {
    const [{ ok, reaches }] = events;
    if (ok) {
      const again = nodes.every((node) => state.nodes[node].timesOk > 1) ? " again" : "";
      const what = `${run.withVerb(nodes, "serves", "serve")} clients${again}.`;
      const view = `In ${plural(unique(nodes).length, "its own view", "their own views")}`;
      return [what, `${view}, every required slot has a master that is not marked as FAIL.`];
    }
    const what = `${run.withVerb(nodes, "refuses", "refuse")} clients.`;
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

  "writable": ({ events: [{ at, since }] }) => [
    "All clients can write again.",
    `The workloads could not write to some slots for ${duration(at - since)}, ` +
      "including their timeouts and retry delays.",
  ],
  "missing"({ events }, { run }) {
    const losses = ofKind(events, "missing");
    const causes = unique(losses.map((loss) => lossCause(run, loss)));
    return [`${lossSubject(losses)} missing from the new master.`, causes.join(" ")];
  },
  "lost"({ events }, { run, nodes }) {
    const losses = ofKind(events, "lost");
    const sentences = losses.map((loss) => lossCause(run, loss));
    for (const node of losses.flatMap((loss) => loss.dropped_by ?? [])) {
      sentences.push(`${run.name(node)} has now ${nodes[node].up ? "discarded its own data" : "stopped"}.`);
    }
    return [`${lossSubject(losses)} lost.`, unique(sentences).join(" ")];
  },

  "candidate"({ events: [{ node, delay, rank, manual }] }, state, run) {
    const what = `${run.name(node)} schedules an election to replace ${run.name(state.own(node).master ?? node)}.`;
    if (manual && !delay)
      return [what, "A manual failover starts immediately because no FAIL message has to spread first."];
    if (manual) return [what, `This manual failover waits ${seconds(delay)}.`];
    if (!delay && manual === null) return [what, `It starts without a delay. ${UNKNOWN_CAUSE}`];
    if (!delay) return [what, "This automatic election starts without a delay."];
    const why = rank
      ? `It waits ${seconds(delay)}, ` +
        `because ${rank} other ${plural(rank, "replica ranks", "replicas rank")} higher and should go first.`
      : `It waits ${seconds(delay)}, which gives FAIL time to reach every master. ` +
        "A master only votes once it has set that flag.";
    return [what, why];
  },
  "too-old": ({ events: [{ node, age, allowed }] }, { run }) => [
    `${run.name(node)} cannot fail over.`,
    age === null
      ? "It has not synced since it started or got this master."
      : `Its data is ${seconds(age)} old, and the limit is ${seconds(allowed)}.`,
  ],
  "election": ({ events: [{ node, epoch }], events }, state, run) => [
    `${run.name(node)} requests votes from the masters.`,
    `Each master has one vote in epoch ${epoch}. ` +
      `Winning takes ${state.needed(node)} of ${state.masters(node)}.${lost(run, events)}`,
  ],
  "vote"({ events, nodes }, state, run) {
    const [{ to, epoch }] = events;
    const what = `${run.withVerb(nodes, "votes", "vote")} for ${run.list(named(events, "to"))}.`;
    const [given, needed] = [state.nodes[to].election?.given.size ?? 0, state.needed(to)];
    const undelivered = lost(run, events);
    if (undelivered) return [what, undelivered.trim()];
    if (given >= needed && unique(nodes).length > 1) {
      return [what, `That makes ${given} votes in epoch ${epoch}, and the quorum is ${needed}.`];
    }
    return given > needed
      ? [what, `The quorum of ${needed} votes has already been reached.`]
      : [what, `That makes ${given} of the ${needed} votes needed in epoch ${epoch}.`];
  },
  "denied": ({ events: [{ node, to, why }], events }, { run }) => [
    `${run.name(node)} refuses to vote for ${run.name(to)}.`,
    `${capitalise(why)}.${late(events)}`,
  ],
  "expired": ({ events: [{ node, votes, needed }] }, { run }) => [
    `${run.name(node)} loses the election: it timed out with ${votes} of ${needed} votes.`,
    "Another attempt would need a new epoch.",
  ],
  "promoted": ({ events: [{ node, over, epoch, voters, unexplained }] }, state, run) => {
    // The slot change is only reported once nodes.conf is saved, so include the old master's slots.
    const { slots } = state.nodes[node];
    const all = new SlotMap().with([...slots.of(node), ...slots.of(over)], node);
    const what = `${run.name(node)} is the new master of ${slotsText(all.of(node))}.`;
    if (unexplained) return [what, `Its config epoch is ${epoch}. No votes were logged.`];
    if (run.data.real && voters.length)
      return [what, `It won the election in epoch ${epoch}. ${run.list(voters)} voted for it.`];
    return voters.length
      ? [what, `It won the election in epoch ${epoch} with votes from ${run.list(voters)}.`]
      : [what, `It took over without an election, using config epoch ${epoch}.`];
  },
  "observed": ({ events: [{ text, log }] }) => [`${capitalise(text)}.`, log.map(logMessage).join(" · ")],
  "yields": ({ events: [{ node, to }] }, { run }) => [
    `${run.name(node)} pauses writes until ${run.name(to)} has caught up.`,
    "In a manual failover, this lets the replica take over without losing any writes.",
  ],
  "migrated": ({ events: [{ node, from, to }] }, { run }) => [
    `${run.name(node)} migrates from ${run.name(from)} to ${run.name(to)}.`,
    `${run.name(to)} had no replica left, and ${run.name(from)} can spare one.`,
  ],
  "moves-at-once": ({ events: [{ from, to, slots, begins }] }, { run }) => {
    const moved = `${slots.toLocaleString("en")} ${plural(slots, "slot", "slots")} from ${run.name(from)}`;
    return begins
      ? [
          `${run.name(to)} starts importing ${moved} atomically.`,
          `${run.name(from)} serves the slots until every key has been copied. Ownership then changes in one step.`,
        ]
      : [`${run.name(to)} fails to import ${moved}.`, "The slots and their keys stay with the current owner."];
  },
  "role"({ events: [{ node, master, cause }] }, state, run) {
    if (master === null) throw new Error("a promotion is not a role step");
    const name = run.name(master);
    const causes = {
      "claim":
        `${name} has config epoch ${state.own(master).epoch}. ` +
        "When two masters claim the same slots, the higher epoch wins.",
      "sub-replica": `Its master had become a replica of ${name}.`,
      "reassigned": "A command or a replica migration has reassigned it.",
    };
    return [`${run.name(node)} becomes a replica of ${name}.`, cause ? causes[cause] : UNKNOWN_CAUSE];
  },
  "slots"({ events }, state, run) {
    const [{ node }] = events;
    const moves = events.filter((event) => event.is === "slots");
    const gained = new SlotMap().with(
      moves.flatMap(({ runs }) => runs),
      node,
    );
    const sources = named(moves, "from");
    const from = sources.length ? ` from ${run.list(sources)}` : "";
    const handovers = run.handoversAt(events[0].at, state.time);
    const gaps = handovers ? ` ${gapSentence(handovers)}` : "";
    return [
      `${run.name(node)} gets ${slotsText(gained.of(node))}${from}.`,
      `In its own view, it now owns ${slotsText(state.ownSlots(node))}.${gaps}`,
    ];
  },
};

/**
 * Returns `[headline, explanation]` for a step, given the state just after it.
 * @template {Kind} K
 * @param {Step<K>} step
 * @param {State} state
 */
export function caption(step, state) {
  if (step.summary) return step.summary;

  const describe = CAPTIONS[step.is];
  if (!describe) throw new Error(`no caption for the event ${step.is}`);
  return describe(step, state, state.run);
}
