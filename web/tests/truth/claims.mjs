// The sentences that the viewer may show, as `[pattern, holds]`. `holds` receives the groups of the
// pattern and returns true if the run supports the sentence.

import { reporters } from "./picture.mjs";
import { everySlot } from "./replay.mjs";
import { waitClaims } from "./waits.mjs";

// Returns true if a list such as "7000 and 7001" or "5 nodes" names only these nodes.
function isAmong({ run }, list, nodes) {
  const [, count] = /^(\d+) nodes$/.exec(list) ?? [];
  if (count) return new Set(nodes).size >= Number(count);
  return list.split(/, | and /).every((name) => nodes.some((node) => run.nodes[node]?.name === name));
}

// Returns true if a list names exactly these nodes.
function isExactly(world, list, nodes) {
  const count = Number(/^(\d+) nodes$/.exec(list)?.[1] ?? list.split(/, | and /).length);
  return count === new Set(nodes).size && isAmong(world, list, nodes);
}

// Returns true if a text such as "3.3 ms" is a truncated form of this many microseconds.
function isTruncated(text, us) {
  const [number, unit] = text.split(" ");
  const error = us - Math.round(number * { us: 1, ms: 1e3, s: 1e6 }[unit]);
  return error >= 0 && error < { us: 1, ms: number < 10 ? 100 : 1e3, s: 1e4 }[unit];
}

// Matches the nodes that stop, with the slots of those that are masters.
const STOPS = /^(.+?) (?:(?:is|are) (?:killed|paused by)|crash(?:es)?|loses? power|shuts? down|exits?)\b[^.]*\.$/;
const CUTS = /^The network is partitioned: |(?:cannot reach each other|cut off from [^.]*|[Tt]raffic .* is cut)\.$/;
const withoutSlots = (list) => list.replace(/ \(master of .*\)/, "");

// Returns the claims about the state at the displayed time.
export function stateClaims(world) {
  const { run, nodes, members, cuts, past, service } = world;
  const where = (test) => members.filter((node) => test(nodes[node]));
  const flags = (kind) =>
    where(({ up }) => up).flatMap((node) =>
      [...nodes[node].flags].filter(([, is]) => is === kind).map(([about]) => ({ node, about })),
    );
  const hasNoFlags = () => !flags("suspect").length && !flags("fail").length;
  const nodeOf = (name) => run.nodes.findIndex((node) => node.name === name);
  const isElecting = (list, phase) =>
    isAmong(
      world,
      list,
      where(({ up, election }) => up && election === phase),
    );
  const isIn = (status) => (list) =>
    isAmong(
      world,
      list,
      where(({ membership }) => (membership?.status ?? "outside") === status),
    );
  const isBusyWith = (kind) => (list) =>
    isExactly(
      world,
      list,
      where(({ up, activity }) => up && activity === kind),
    );
  const listOf = (name, field) => nodes[nodeOf(name)]?.membership?.[field] ?? [];
  const isFault = ({ is }) => ["down", "partition", "cut"].includes(is);
  // A node that has never run is neither down nor unhealthy.
  const hasStopped = ({ up, how }) => !up && how !== null;
  const isHealthy = () => where(({ up }) => up).length > 0 && !where((node) => (node.up ? !node.ok : hasStopped(node))).length;
  return [
    [/^No node has started yet\.$/, () => !where((node) => node.up || hasStopped(node)).length],
    [/^All nodes are healthy\.$/, () => isHealthy() && !cuts.size && hasNoFlags()],
    [
      /^(.+) (?:is|are) down\.$/,
      (list) =>
        isExactly(
          world,
          list,
          [...nodes.keys()].filter((node) => hasStopped(nodes[node]) && !run.nodes[node].plain),
        ),
    ],
    [
      /^(.+) (?:is|are) paused\.$/,
      (list) =>
        isAmong(
          world,
          list,
          where(({ up, how }) => !up && how === "paused"),
        ),
    ],
    [
      new RegExp(`^(?=(.* paused by )?)${STOPS.source}`),
      (isPause, list) =>
        isAmong(
          world,
          withoutSlots(list),
          [...nodes.keys()].filter((node) => !nodes[node].up && (nodes[node].how === "paused") === Boolean(isPause)),
        ),
    ],
    [/^The network is partitioned\.$|^Part of the network is cut\.$/, () => cuts.size > 0],
    [CUTS, () => cuts.size > 0],
    [/^No node has noticed yet\.$/, () => !past.slice(past.findLastIndex(isFault)).some(({ is }) => is === "suspect")],
    [
      /^((?:(?:All|No|\d+) slots are|Slots? \d|Writes (?:to|held|refused)|Down \().*)$/,
      (sentence) => [service.headline, ...service.causes].some((text) => text.includes(sentence)),
    ],
    [/^((?:On (?:the majority|that) side|For clients that move|For them), .*)$/, (text) => service.headline.includes(text)],
    [/^(Clients that stayed behind .*)$/, (sentence) => service.causes.includes(sentence)],
    [
      /^Slots are moving between masters\.$/,
      () => run.events.some(({ is, from, at }) => is === "slots" && from !== null && Math.abs(at - world.at) <= 1e6),
    ],
    [
      /^For clients, a slot is unserved for up to (.+) while it changes owner\.$/,
      (text) => {
        const changes = run.events.filter(({ is, found }) => is === "service" && !found);
        return changes.some(
          ({ at, has_outage }, index) => has_outage && isTruncated(text, changes[index + 1]?.at - at),
        );
      },
    ],
    [
      /^(\S+) has a quorum of reports about (\S+), but checks it only when the next report arrives\.$/,
      (name, peer) => {
        const [node, about] = [name, peer].map(nodeOf);
        const { needed } = past.findLast((event) => event.is === "quorum" && event.node === node)?.quorum ??
          run.opening.nodes[node].quorum;
        return nodes[node].flags.get(about) === "suspect" && reporters(world, node, about).length >= needed;
      },
    ],
    [/^Nothing has happened yet\.$/, () => !past.length],
    [
      /^(.+) (?:is|are) flagged as (P?FAIL) by (.+)\.$/,
      (peers, flag, by) => {
        const isNamed = ({ about }) =>
          peers.endsWith(" nodes") || peers.split(/, | and /).includes(run.nodes[about].name);
        const all = flags(flag === "FAIL" ? "fail" : "suspect").filter(isNamed);
        const isBy =
          by === "some nodes" ||
          isExactly(
            world,
            by,
            all.map(({ node }) => node),
          );
        return (
          isBy &&
          isExactly(
            world,
            peers,
            all.map(({ about }) => about),
          )
        );
      },
    ],
    [/^No running node has a PFAIL or FAIL flag\.$/, hasNoFlags],
    [
      /^(.+) (?:is|are) refusing clients\.$/,
      (list) =>
        isExactly(
          world,
          list,
          where(({ up, ok }) => up && !ok),
        ),
    ],
    [
      /^In the view of (\S+), no master owns (?:slots? (.+)|(\d+|any) slots)\.$/,
      (name, slots, total) => {
        const { assigned } = nodes[nodeOf(name)];
        return slots
          ? everySlot(slots, (slot) => !assigned[slot])
          : assigned.filter((is) => !is).length === (Number(total) || assigned.length);
      },
    ],
    [/^(.+) (?:is|are) waiting for votes\.$/, (list) => isElecting(list, "election")],
    [/^(.+) (?:is|are) waiting to start an election\.$/, (list) => isElecting(list, "candidate")],
    [
      /^(\S+) has waited ([\d.]+) s for a pong from (\S+)\.$/,
      (name, seconds, peer) =>
        run.events.some(({ is, node, about, at, silent }) => {
          const since = Math.max(run.zero, is === "silent" ? at : is === "suspect" && at >= world.at ? silent : NaN);
          return (
            node === nodeOf(name) && about === nodeOf(peer) && Math.abs(world.at - since - seconds * 1e6) <= 50_001
          );
        }),
    ],
    [/^(.+) (?:is|are) shutting down\.$/, isBusyWith("shutting-down")],
    [/^(.+) (?:is|are) blocked\.$/, isBusyWith("blocked")],
    ...waitClaims(world),
    [/^(.+) do not form a cluster yet\.$/, (list) => isIn("outside")(list) && !nodes.some(({ membership }) => membership)],
    [/^(.+) (?:is|are) not in a cluster yet\.$/, isIn("outside")],
    [/^(.+) (?:has|have) (?:been removed from the cluster|(?:a new ID|new IDs) that .*)\.$/, isIn("outside")],
    [/^(.+) (?:is|are) joining the cluster\.$/, isIn("joining")],
    [/^(.+) (?:is|are) (?:being forgotten|leaving the cluster)\.$/, isIn("leaving")],
    [
      /^(.+) (?:does|do) not know (.+) yet\.$/,
      (list, peers) => isExactly(world, list, listOf(peers, "unknown_to")) || isExactly(world, peers, listOf(list, "lacks")),
    ],
    [/^(.+) still knows? (\S+)\.$/, (list, peer) => isExactly(world, list, listOf(peer, "known_to"))],
    [
      /^(.+) knows? no other node and no slots, so /,
      (list) => isIn("outside")(list) && isAmong(world, list, where(({ assigned }) => !assigned.some(Boolean))),
    ],
    [/^Nodes that are not shown/, () => run.nodes.some((node) => node.left_out)],
    // These sentences hold at any time.
    [/^Its node timeout is|^A node flags a peer as PFAIL once|^Each master serves|^A replica copies/, () => true],
    [/^Select a node|^This run used/, () => true],
  ];
}

// The headlines of events, by kind. The group, if any, lists the nodes in the event's `node` field,
// or in the given field.
const HEADLINES = [
  ["down", STOPS],
  ["up", /^(.+) (?:starts?|restarts?|resumes? \(SIGCONT\))\.$/],
  ["partition", CUTS],
  ["cut", CUTS],
  ["mend", /^The network is healed\.$| reconnected to | is restored\b/],
  ["heal", /^The network is healed\.$/],
  ["suspect", /^(.+) flags? .* as PFAIL[.:]/],
  ["relieved", /^(.+) reach(?:es)? .* again\.$/],
  ["reported", /^\S+ gets (?:a )?failure reports? for .* from (.+): /, "by"],
  ["reported", /^(?:Between them, )?(.+) gets? failure reports for [^:(]*$/],
  ["unheard", /^(?:Between them, )?(.+) miss(?:es)? failure reports for [^(]*$/],
  ["fail", /^(?:Between them, )?(.+) marks? .* as FAIL\.$/],
  ["cleared", /^(?:Between them, )?(.+) clears? FAIL for [^(]*$/],
  ["state", /^(.+) (?:serves? clients again|starts? serving clients)\.$/, "node", ({ ok }) => ok],
  ["state", /^(.+) refuses? clients[.:]/, "node", ({ ok }) => !ok],
  ["missing", /^[\d,]+ acknowledged writes? (?:is|are) missing from the new master\.$/],
  ["lost", /^[\d,]+ acknowledged writes? (?:is|are) lost\.$/],
  ["candidate", /^(.+) (?:schedules an|postpones its|brings its) election/],
  ["too-old", /^(.+) cannot fail over: /],
  ["election", /^(.+) requests votes in epoch/],
  ["vote", /^(?:Between them, )?(.+) votes? for [^(]*$/],
  ["denied", /^(.+) refuses to vote/],
  ["expired", /^(.+) loses the election/],
  ["promoted", /^(.+) (?:is promoted to master of|takes over) /],
  ["yields", /^(.+) pauses writes so that /],
  ["migrated", /^(.+) migrates from /],
  ["moves-at-once", /^(.+) (?:starts importing|fails to import) /, "to"],
  ...[
    ["joining", "(?:is|are) joining the cluster"],
    ["member", "(?:has|have) joined the cluster"],
    ["leaving", "(?:is|are) (?:being forgotten|leaving the cluster)"],
    ["outside", "(?:(?:has|have) (?:been removed from the cluster|a new ID .*|new IDs .*)|(?:is|are) not in a cluster yet)"],
  ].map(([status, predicate]) => [
    "membership",
    new RegExp(`^(.+) ${predicate}\\.$`),
    "node",
    ({ membership }) => membership.status === status,
  ]),
  ["role", /^(.+) becomes a replica of /],
  ["slots", /^(.+) gets .*slots? ?/],
  ["slots", / moves? from \S+ to (\S+)\.$/],
];
// The predicates of summaries, by kind. The group, if any, lists the peers.
const SUMMARIES = [
  ["suspect", "flags? (.+) as PFAIL"],
  ["reported", "gets? failure reports for (.+?)"],
  ["unheard", "miss(?:es)? failure reports for (.+?)"],
  ["fail", "marks? (.+) as FAIL"],
  ["relieved", "reach(?:es)? (.+) again"],
  ["cleared", "clears? FAIL for (.+?)"],
  ["state", "starts? serving clients", ({ ok }) => ok],
  ["state", "refuses? clients", ({ ok }) => !ok],
  ["candidate", "schedules? elections"],
  ["too-old", "ha(?:s|ve) data too old for an election"],
  ["election", "requests? votes"],
  ["vote", "votes? for (.+?)"],
  ["denied", "den(?:y|ies) votes to (.+?)"],
  ["expired", "loses? elections for lack of votes"],
  ["promoted", "(?:is|are) promoted to master"],
  ["role", "starts? replicating (.+?)", ({ node, about, master }) => node === about && master !== null],
];

// A summary must name exactly the nodes and peers of the events in its period.
function summaryClaim(world, at, [kind, predicate, test = () => true]) {
  const holds = (isPartial, nodes, ...groups) => {
    const [period = "0 us", list] = groups.reverse();
    const all = world.past.filter((event) => event.is === kind && !event.found && event.at <= at && test(event));
    const peerOf = ({ to, master, about }) => to ?? master ?? about;
    return all.some((first, index) => {
      if (!isTruncated(period, at - first.at)) return false;

      const distinct = (key) => new Set(all.slice(index).map(key));
      const actors = distinct(({ node }) => node);
      const subjects = distinct(peerOf);
      const isUniform = distinct((event) => `${event.node} ${peerOf(event)}`).size === actors.size * subjects.size;
      if (list && !(isExactly(world, list, [...subjects]) && (isUniform || isPartial))) return false;
      return isExactly(world, nodes, [...actors]);
    });
  };
  return [new RegExp(`^(Between them, )?(.+) ${predicate}(?: \\(over (.+)\\))?\\.$`), holds];
}

// A step ends at its last event. It may include the consequences of its main event, which follow
// within 50 ms, and the same action by other nodes in the preceding seconds.
const [CONSEQUENCES, SIMILAR] = [50_000, 10_000_000];

// Returns the claims about the step that ends at exactly `at`.
export function eventClaims(world, at) {
  const recent = world.past.filter((event) => event.at <= at && event.at >= at - SIMILAR);
  const now = recent.filter((event) => event.at === at);
  const happens = ([kind, pattern, field = "node", test = () => true]) => [
    pattern,
    (list) => {
      const events = recent.filter((event) => event.is === kind && test(event));
      const reachesClients = ["state", "fail"].includes(kind) && now.some(({ is }) => is === "service");
      const window = ["up", "promoted"].includes(kind) || reachesClients ? CONSEQUENCES : 0;
      if (!now.length || !events.some((event) => event.at >= at - window)) return false;
      return (
        list === undefined ||
        isAmong(
          world,
          withoutSlots(list),
          events.map((event) => event[field]),
        )
      );
    },
  ];
  const isQuoted = (sentence) => now.some(({ text }) => text?.toLowerCase() === sentence.toLowerCase());
  return [
    ...HEADLINES.map(happens),
    ...SUMMARIES.map((summary) => summaryClaim(world, at, summary)),
    [/^All clients can write again\.$/, () => world.outages.some(([, end, isOver]) => isOver && end === at)],
    [/^(.*)$/s, (sentence) => now.some(({ headline, found }) => !found && headline === sentence)],
    [/^(redis-cli .*?)(?: \.\.\.)?$/, (start) => now.some(({ is, text }) => is === "typed" && text.startsWith(start))],
    // Faults and the observations of real servers bring their own text.
    [/^(.*)\.$/s, isQuoted],
  ];
}
