// The sentences that the viewer may show, as `[pattern, holds]`. `holds` receives the groups of the
// pattern and returns true if the run supports the sentence.

import { everySlot } from "./replay.mjs";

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

// Returns true if a text such as "3.3 ms" is a rounded form of this many microseconds.
function isRounded(text, us) {
  const [number, unit] = text.split(" ");
  const error = Math.abs(us / { µs: 1, ms: 1e3, s: 1e6, min: 6e7 }[unit] - number);
  return error <= 0.501 / 10 ** (number.split(".")[1]?.length ?? 0);
}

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
  const isFault = ({ is }) => ["down", "partition", "cut"].includes(is);
  return [
    [/^All nodes are healthy\.$/, () => !where(({ up, ok }) => !up || !ok).length && !cuts.size && hasNoFlags()],
    [
      /^(.+) (?:is|are) down\.$/,
      (list) =>
        isExactly(
          world,
          list,
          where(({ up }) => !up),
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
      /^(.+) (?:is killed|are killed|crash|crashes|loses? power|shuts? down|exits?)\.$/,
      (list) =>
        isAmong(
          world,
          list,
          [...nodes.keys()].filter((node) => !nodes[node].up),
        ),
    ],
    [/^The network (?:is partitioned|splits into .*)\.$|^Part of the network is cut\.$/, () => cuts.size > 0],
    [/cannot reach each other\.$|[Tt]raffic .* is blocked\.$/, () => cuts.size > 0],
    [/^No node has noticed yet\.$/, () => !past.slice(past.findLastIndex(isFault)).some(({ is }) => is === "suspect")],
    [
      /^((?:(?:All|No|\d+) slots are|Slots? \d|Writes (?:to|held|refused)|Down \().*)$/,
      (sentence) => [service.headline, ...service.causes].some((text) => text.includes(sentence)),
    ],
    [
      /^Slots are moving between masters\.$/,
      () => run.events.some(({ is, from, at }) => is === "slots" && from !== null && Math.abs(at - world.at) <= 1e6),
    ],
    [
      /^For clients, a slot is unserved for up to (.+) while it changes owner\.$/,
      (text) => {
        const changes = run.events.filter(({ is, found }) => is === "service" && !found);
        return changes.some(({ at, has_outage }, index) => has_outage && isRounded(text, changes[index + 1]?.at - at));
      },
    ],
    [/^The run starts\.$/, () => !past.length],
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
      /^In the view of (\S+), no master owns (?:slots? (.+)|(\d+) slots)\.$/,
      (name, slots, total) => {
        const { assigned } = nodes[nodeOf(name)];
        return slots
          ? everySlot(slots, (slot) => !assigned[slot])
          : assigned.filter((is) => !is).length === Number(total);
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
    // These sentences hold at any time.
    [/^Its node timeout is|^A node flags a peer as PFAIL once|^Each master serves|^A replica copies/, () => true],
    [/^Select a node|^This run used/, () => true],
  ];
}

// The headlines of events, by kind. The group, if any, lists the nodes in the event's `node` field,
// or in the given field.
const HEADLINES = [
  ["typed", /^A command is run in the terminal\.$/],
  ["down", /^(.+) (?:is killed|are killed|crash|crashes|is paused|are paused|loses? power|shuts? down|exits?)\.$/],
  ["up", /^(.+) (?:starts?|resumes?)\.$/],
  ["partition", /^The network splits into \w+ partitions\.$/],
  ["cut", /cannot reach each other\.$|[Tt]raffic .* is blocked\.$/],
  ["mend", /^The link is restored\.$/],
  ["heal", /^The network is healed\.$/],
  ["suspect", /^(.+) flags? .* as PFAIL/],
  ["relieved", /^(.+) clears? PFAIL for /],
  ["reported", /^(.+) sends? .* failure reports? for /, "by"],
  ["unheard", /^The failure report .* does not reach (.+)\.$/],
  ["fail", /^(.+) marks? .* as FAIL/],
  ["cleared", /^(.+) clears? FAIL for /],
  ["state", /^(.+) serves? clients/, "node", ({ ok }) => ok],
  ["state", /^(.+) refuses? clients\.$/, "node", ({ ok }) => !ok],
  ["missing", /^[\d,]+ acknowledged writes? (?:is|are) missing from the new master\.$/],
  ["lost", /^[\d,]+ acknowledged writes? (?:is|are) lost\.$/],
  ["candidate", /^(.+) schedules an election/],
  ["too-old", /^(.+) cannot fail over\.$/],
  ["election", /^(.+) requests votes/],
  ["vote", /^(.+) votes? for /],
  ["denied", /^(.+) refuses to vote/],
  ["expired", /^(.+) loses the election/],
  ["promoted", /^(.+) is the new master of /],
  ["yields", /^(.+) pauses writes until /],
  ["migrated", /^(.+) migrates from /],
  ["moves-at-once", /^(.+) (?:starts importing|fails to import) /, "to"],
  ["role", /^(.+) becomes a replica of /],
  ["slots", /^(.+) gets .*slots? ?/],
];
// The predicates of summaries, by kind. The group, if any, lists the peers.
const SUMMARIES = [
  ["suspect", "flagged (.+) as PFAIL"],
  ["reported", "received failure reports for (.+)"],
  ["unheard", "missed failure reports for (.+)"],
  ["fail", "marked (.+) as FAIL"],
  ["relieved", "cleared PFAIL for (.+)"],
  ["cleared", "cleared FAIL for (.+)"],
  ["state", "started to serve clients", ({ ok }) => ok],
  ["state", "started to refuse clients", ({ ok }) => !ok],
  ["candidate", "scheduled an election"],
  ["too-old", "could not fail over"],
  ["election", "requested votes"],
  ["vote", "granted votes"],
  ["denied", "refused votes"],
  ["expired", "lost an election"],
  ["promoted", "took over as master"],
  ["role", "started to replicate a new master", ({ node, about, master }) => node === about && master !== null],
];

// A summary must name exactly the nodes and peers of the events in its period.
function summaryClaim(world, at, [kind, predicate, test = () => true]) {
  const holds = (period = "0 µs", nodes, peers) => {
    const all = world.past.filter((event) => event.is === kind && !event.found && event.at <= at && test(event));
    const [, isPartial, list] = /^(a total of |one or more of )?(.*)$/.exec(peers ?? "");
    return all.some((first, index) => {
      if (!isRounded(period, at - first.at)) return false;

      const distinct = (key) => new Set(all.slice(index).map(key));
      const actors = distinct(({ node }) => node);
      const subjects = distinct(({ about }) => about);
      const isUniform = distinct(({ node, about }) => `${node} ${about}`).size === actors.size * subjects.size;
      if (list && !(isExactly(world, list, [...subjects]) && (isUniform || isPartial))) return false;
      return isExactly(world, nodes, [...actors]);
    });
  };
  return [new RegExp(`^(?:Within ([^,]+)|Simultaneously), (.+) ${predicate}\\.$`), holds];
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
          list,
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
    // Faults and the observations of real servers bring their own text.
    [/^(.*)\.$/s, isQuoted],
  ];
}
