// Describes the state of the cluster for the moments between events. Every sentence is derived from
// the state alone, so it cannot outlive the facts.

const running = (state) => MEMBERS.filter((node) => state.nodes[node].up);

// Returns a sentence about the nodes that are down or the links that are cut, or an empty string.
function faultSentence(state) {
  const down = MEMBERS.filter((node) => !state.nodes[node].up);
  const word = down.every((node) => state.nodes[node].how === "paused") ? "paused" : "down";
  if (down.length) return `${withVerb(down, "is", "are")} ${word}.`;
  if (!state.cut.size) return "";
  return state.parts().some((part) => part > 0) ? "The network is partitioned." : "Part of the network is cut.";
}

// Returns sentences about the running nodes that have this flag set.
function flagSentences(state, health, flag) {
  const flags = running(state).flatMap((node) =>
    state
      .unhealthyPeers(node)
      .map((about) => ({ node, about }))
      .filter((pair) => state.peer(pair).health === health),
  );
  const peers = named(flags, "about").sort((a, b) => a - b);
  // "A and B are flagged by C and D" implies that each of them flags both.
  const isUniform = (some) => some.length === named(some, "node").length * named(some, "about").length;
  const groups =
    isUniform(flags) || peers.length > 2 ? [flags] : peers.map((peer) => flags.filter(({ about }) => about === peer));
  return groups
    .filter(({ length }) => length)
    .map((some) => {
      const by = isUniform(some) ? list(named(some, "node")) : "some nodes";
      return `${withVerb(named(some, "about"), "is", "are")} flagged as ${flag} by ${by}.`;
    });
}

function electionSentence(state) {
  const candidates = running(state).filter((node) => ["waits", "asks"].includes(state.election(node)?.phase));
  const asking = candidates.filter((node) => state.election(node).phase === "asks");
  if (asking.length) return `${withVerb(asking, "is", "are")} waiting for votes.`;
  return candidates.length ? `${withVerb(candidates, "is", "are")} waiting to start an election.` : "";
}

function refusalSentence(state) {
  const nodes = running(state).filter((node) => !state.nodes[node].ok);
  if (!nodes.length) return "";
  // The view of one node can have a gap even though the slots are served, which needs explaining.
  const gaps = nodes.length === 1 && !state.nodes[nodes[0]].isStarting ? state.nodes[nodes[0]].slots.unassigned() : [];
  const view = gaps.length ? ` In the view of ${list(nodes)}, no master owns ${slotsText(gaps)}.` : "";
  return `${withVerb(nodes, "is", "are")} refusing clients.${view}`;
}

// The explanation of the picture that is shown until something happens.
const INTRODUCTION = [
  "Each master serves some of the slots. A replica copies its master and can replace it.",
  HOST.moved && MEMBERS.length <= 12 ? "A ring fills up while a node waits for a peer." : "All nodes ping each other.",
  RUN.real ? `This run used ${RUN.servers}, so pings, failure reports and causes are not available.` : "",
]
  .join(" ")
  .trim();

// Returns `[headline, explanation]` for the current state.
function situation(state) {
  const { headline, causes, has_outage: hasOutage } = state.service;
  const details = [
    ...causes.slice(0, 1),
    electionSentence(state),
    ...flagSentences(state, "fail", "FAIL"),
    ...flagSentences(state, "suspect", "PFAIL"),
    refusalSentence(state),
  ].filter(Boolean);
  const fault = faultSentence(state);
  if (fault || details.length || hasOutage) {
    const why = details.slice(0, 2).join(" ") || "No running node has a PFAIL or FAIL flag.";
    return [`${fault} ${headline}`.trim() || "The run starts.", why];
  }
  // A node can stop responding without being down, for example during a slow command.
  if (longestSilence(state)) return [headline, undetectedDetail(state)];
  return ["All nodes are healthy.", stepAt(state.applied) < 0 ? INTRODUCTION : headline];
}
