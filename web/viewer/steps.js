// Groups events into the steps that the user moves through. A step is one event with its immediate
// consequences, or the same action taken by several nodes in quick succession.

// Above this many nodes, PFAIL events for the same peer are merged into one step.
const SUSPECTS_MAX = 6;
// Above this many nodes, votes, reports and other similar events are merged as well.
const UNGROUPED_MAX = 15;
// Events more than this many microseconds apart are never merged.
const MERGE_WINDOW = 1_000_000;

// Returns the event after `index`, skipping the updates that are derived from other events.
function nextEvent(index) {
  let next = index + 1;
  while (["service", "quorum"].includes(EVENTS[next]?.is)) next += 1;
  return EVENTS[next];
}

// Returns true if an event should be part of a step. `state` is the state before the event, and
// `next` is the following event.
function isStepEvent(state, event, next) {
  if (event.found) return false;
  switch (event.is) {
    case "reported": {
      // Reports about a responsive peer have no effect, so hide them unless they complete the
      // quorum.
      const { health } = state.peer(event);
      const isLast = state.reportersOf(event.node, event.about).length + 1 === state.needed(event.node);
      // In a large cluster, individual reports are too numerous to show.
      if (CLUSTER.length > UNGROUPED_MAX) return health === "suspect" && isLast;
      return health === "suspect" || health === "silent" || (health === "well" && isLast);
    }
    case "typed":
      // If the command stops a process, show the exit instead of the command.
      return next?.is !== "down" || next.at - event.at > 50_000;
    case "role":
      return event.node === event.about && event.master !== null;
    case "slots":
      return event.node === event.to;
    case "down":
      return state.nodes[event.node].up;
    case "state":
      return state.nodes[event.node].ok !== event.ok;
    case "silent":
    case "answered":
    case "report-over":
    case "voted":
    case "known":
    case "forgotten":
    case "epoch":
    case "key":
      return false;
    default:
      return true;
  }
}

// Returns true if the step's caption already describes the cluster state change. If not, the change
// gets its own step.
const coversStateChange = (step, { ok }) => (ok ? ["up", "promoted"] : ["fail"]).includes(step.is);

// Returns true if an event should be merged into the preceding step.
function joins(step, event) {
  if (!step) return false;
  const [first] = step.events;
  const isNow = step.at === event.at;
  const isSame = step.is === event.is;
  // After a start or promotion, the node saves nodes.conf first, so the resulting events occur
  // slightly later.
  const isSoon = isNow || (["up", "promoted"].includes(step.is) && event.at - step.at < 50_000);
  const consequences = step.is === "up" ? ["slots"] : ["role", "slots"];
  const isConsequence = event.is === "state" ? coversStateChange(step, event) : consequences.includes(event.is);
  if (isSoon && step.nodes.at(-1) === event.node && isConsequence) return true;
  if (isNow && isSame && ["down", "up"].includes(event.is)) return event.how === first.how;
  if (isNow && isSame && event.node === first.node && event.by === first.by) return true;
  if (!isSame || event.at - step.at > MERGE_WINDOW) return false;
  switch (event.is) {
    case "fail":
      if (event.by === null || first.by === null) return false;
      return event.by === first.by || (CLUSTER.length > UNGROUPED_MAX && event.about === first.about);
    case "cleared":
    case "relieved":
      return CLUSTER.length > UNGROUPED_MAX || event.about === first.about;
    case "lost":
      return isNow;
    case "state":
      return event.ok === first.ok;
    case "slots":
      return event.node === first.node;
    case "suspect":
      // Limit each step to `MERGE_WINDOW` so that the user can watch PFAIL spread.
      if (CLUSTER.length > UNGROUPED_MAX) return event.at - first.at <= MERGE_WINDOW;
      return CLUSTER.length > SUSPECTS_MAX && event.about === first.about;
    case "vote":
    case "reported":
    case "unheard":
      return CLUSTER.length > UNGROUPED_MAX;
    default:
      return false;
  }
}

// Returns true if a step should last until this change of the service. A node saves nodes.conf
// before it handles the next command, so clients notice its decisions slightly later.
function awaitsService(step, { is, at, found }) {
  if (is !== "service" || found || !step) return false;
  return ["state", "fail", "promoted", "up"].includes(step.is) && at - step.events.at(-1).at < 50_000;
}

// Removes and returns an earlier step to merge this event into, or null if there is none. In a
// large cluster, events that clear a flag are merged even if they are not consecutive.
function takeEarlier(steps, event) {
  if (CLUSTER.length <= UNGROUPED_MAX || !["cleared", "relieved"].includes(event.is)) return null;
  const index = steps.findLastIndex(({ is }) => is === event.is);
  if (index < 0 || event.at - steps[index].at > MERGE_WINDOW) return null;
  return steps.splice(index, 1)[0];
}

// Returns the status shown in a node's lane. A running node shows the most severe failure flag
// among its peers.
function laneStatus(state, node) {
  const nodeState = state.nodes[node];
  if (!nodeState.up) return { is: "gone", text: downLabel(nodeState.how) };
  const unhealthyPeers = state.unhealthyPeers(node);
  const of = (health) => unhealthyPeers.filter((about) => nodeState.peers.of(about).health === health);
  const worst = ["fail", "suspect", "silent"].find((health) => of(health).length) ?? "well";
  const sign = { fail: "✕", suspect: "?", silent: "…", well: "" }[worst];
  return { is: worst, text: `${sign} ${of(worst).map(nameOf).join(" ")}`.trim() };
}

// Appends `{ at, count, is, text }` to a lane's history if the status has changed.
function note(history, state, now) {
  const last = history.at(-1);
  if (last && last.is === now.is && last.text === now.text) return;
  history.push({ at: state.time, count: state.applied, ...now });
}

// Replays the run once to compute the steps and the history of each lane. A step's `begin` and
// `end` are indices into `EVENTS`, with `end` exclusive. `until` is the index of the next event
// that belongs to a step.
const { STEPS, LANES, SERVICE } = (() => {
  const state = new State();
  const steps = [];
  const lanes = new Map(MEMBERS.map((node) => [node, []]));
  const histories = COLUMNS.map(() => []);
  const recordLane = (node) => lanes.has(node) && note(lanes.get(node), state, laneStatus(state, node));
  const recordService = () =>
    COLUMNS.forEach(([master], at) => {
      const { is = "none", label = "" } = state.service.shards[master] ?? {};
      note(histories[at], state, { is, text: label });
    });
  let lastOutageAt = -Infinity;
  const isRelevant = ({ is, at, from }) => {
    if (is === "writable") return !state.service.has_outage && lastOutageAt >= from;
    // A step already shows the changes of the service at its own instant.
    return is !== "service" || steps.at(-1)?.at !== at;
  };
  MEMBERS.forEach(recordLane);
  recordService();
  EVENTS.forEach((event, index) => {
    if (state.service.has_outage) lastOutageAt = event.at;
    if (awaitsService(steps.at(-1), event)) steps.at(-1).at = event.at;
    if (isRelevant(event) && isStepEvent(state, event, nextEvent(index))) {
      const step = steps.at(-1);
      if (joins(step, event)) {
        step.events.push(event);
        step.nodes.push(event.node);
        step.at = event.at;
      } else {
        if (step) step.until ??= index;
        const earlier = takeEarlier(steps, event);
        const events = [event, ...(earlier?.events ?? [])];
        steps.push({ is: event.is, at: event.at, begin: index, events, nodes: events.map(({ node }) => node) });
      }
    }
    state.advance(index + 1);
    const step = steps.at(-1);
    if (step && step.at === event.at) Object.assign(step, { end: index + 1, hasOutage: state.service.has_outage });
    recordLane(event.node);
    if (event.is === "service") recordService();
  });
  return { STEPS: steps, LANES: lanes, SERVICE: histories };
})();

// Returns the index of the last step completed within the first `count` events, or -1 if there is
// none.
const stepAt = (count) => firstWhere(STEPS, (step) => step.end > count) - 1;

// The milestone labels for process start and stop events.
const PROCESS_LABELS = {
  "killed": "kill",
  "crashed": "crash",
  "paused": "pause",
  "without power": "power failure",
  "shut down": "shutdown",
  "ended by an error": "exit",
  "started": "start",
  "resumed": "resume",
};

// The milestones, which are labelled above the timeline.
const MILESTONES = (() => {
  const milestones = [];
  const seenLabels = new Set();
  // A milestone is placed at the first event of its step.
  const milestone = ({ begin, events }, index, text) =>
    milestones.push({ step: index, at: events[0].at, count: begin + 1, text });
  const once = (key) => !seenLabels.has(key) && seenLabels.add(key);
  STEPS.forEach((step, index) => {
    const [event] = step.events;
    switch (step.is) {
      case "down":
        seenLabels.clear();
        return milestone(step, index, PROCESS_LABELS[event.how]);
      case "partition":
      case "cut":
        seenLabels.clear();
        return milestone(step, index, "cut");
      case "mend":
      case "heal":
        seenLabels.clear();
        return milestone(step, index, "heal");
      case "up":
        return milestone(step, index, PROCESS_LABELS[event.how]);
      case "suspect":
        return once("suspect") && milestone(step, index, "first PFAIL");
      case "fail":
        return (
          (RUN.real ? event.by === null : event.reporters.length > 0) &&
          once("fail") &&
          milestone(step, index, "marked FAIL")
        );
      case "election":
        return milestone(step, index, "election");
      case "promoted":
        return milestone(step, index, "new master");
      case "typed":
        seenLabels.clear();
        return milestone(step, index, /--cluster ([a-z-]+)/.exec(event.text)?.[1] ?? "command");
      case "slots":
        return once("slots") && milestone(step, index, "slots move");
      case "moves-at-once":
        return event.begins && milestone(step, index, "keys move");
      case "migrated":
        return milestone(step, index, "new replica");
      case "lost":
        return milestone(step, index, "writes lost");
    }
  });
  // Clients may still be unable to write for a while after the masters have recovered.
  const waits = [
    ...STEPS.filter(({ is }) => is === "writable").map(({ at, events: [{ from }] }) => ({ from, to: at })),
    ...OUTAGES.filter(({ isOver }) => !isOver).map(({ from }) => ({ from, to: Infinity })),
  ];
  const isUnavailable = ({ at, hasOutage }) => hasOutage || waits.some(({ from, to }) => from <= at && at < to);
  STEPS.forEach((step, index) => {
    const hasBegun = milestones.some((milestone) => milestone.step < index);
    if (hasBegun && index && isUnavailable(STEPS[index - 1]) && !isUnavailable(step))
      milestone(step, index, "all served");
  });
  return milestones.sort((a, b) => a.step - b.step);
})();
