// Compares the picture, the matrix and the log on the screen with the facts of the run.

import { clientErrors } from "./clients.mjs";
import { cutErrors, sideErrors } from "./network.mjs";
import { everySlot } from "./replay.mjs";

const FLAG_TAG = /^(?:[?✕] (P?FAIL)(?:, says? | ×)|suspects )(.*)$/;
const OUTAGES = { "not served": "down", "writes held": "writes-held", "writes refused": "writes-refused" };

const ACTIVITIES = {
  "saving": /^saving( its data)?$/,
  "loading": /^loading( its data)?$/,
  "loading-resync": /^loading( a full resync)?$/,
  "syncing": /^(syncing|receiving a full resync)$/,
  "shutting-down": /^(stopping|shutting down)$/,
  "blocked": /^blocked$/,
};

const statusOf = ({ membership }) => membership?.status ?? "outside";
const observers = ({ members, nodes }, about, kind) =>
  members.filter((node) => nodes[node].up && nodes[node].flags.get(about) === kind);
const suspects = ({ nodes }, node) =>
  [...nodes[node].flags.keys()].filter((about) => nodes[node].flags.get(about) === "suspect");

function isTagTrue(tag, node, world) {
  const { nodes, service, nodeOf } = world;
  const facts = nodes[node];
  const owned = () => facts.owned.reduce((sum, is) => sum + is, 0);
  const size = (ranges) =>
    ranges
      .split(", ")
      .map((range) => range.split("–"))
      .reduce((sum, [first, last = first]) => sum + (last - first) + 1, 0);
  const isClipped = (shown, text) => shown === text || (shown.endsWith("…") && text?.startsWith(shown.slice(0, -1)));
  const { known_to: knownTo = [], unknown_to: unknownTo = [], lacks = [], old_id_known_to: oldId } = facts.membership ?? {};
  const witnesses = knownTo.length + unknownTo.length;
  const claims = [
    [/^not started$/, () => !facts.hasRun && !facts.up],
    [/^not a member$/, () => statusOf(facts) === "outside"],
    [/^(joining|leaving)$/, (status) => statusOf(facts) === status],
    [/^known to (\d+) of (\d+)$/, (count, total) => `${count} ${total}` === `${knownTo.length} ${witnesses}`],
    [/^known to (.*)$/, (names) => `${names.split(", ").map(nodeOf)}` === `${knownTo}`],
    [/^knows (\d+) of (\d+)$/, (count, total) => `${total - count} ${total}` === `${lacks.length} ${witnesses}`],
    [/^old ID still listed$/, () => oldId?.length > 0],
    [/^(migrating|importing) slots? (.*)$/, (mark, ranges) => everySlot(ranges, (slot) => facts.open.has(`${mark} ${slot}`))],
    ...Object.values(ACTIVITIES).map((pattern) => [pattern, () => facts.up && ACTIVITIES[facts.activity]?.test(tag)]),
    [
      FLAG_TAG,
      (flag, who) => {
        const all = flag ? observers(world, node, flag === "FAIL" ? "fail" : "suspect") : suspects(world, node);
        return nodeOf(who) === undefined ? parseInt(who) <= all.length : all.includes(nodeOf(who));
      },
    ],
    [
      /^(.*) = (.*)$/s,
      (key, value) => [...facts.keys].some((pair) => isClipped(key, pair[0]) && isClipped(value, pair[1])),
    ],
    [
      /(not served|writes held|writes refused)$/,
      (word) => Object.values(service.shards).some((shard) => shard?.node === node && shard.is === OUTAGES[word]),
    ],
    [
      /^(?:slots? )?([\d–, ]+)$/,
      (ranges) => everySlot(ranges, (slot) => facts.owned[slot]) && size(ranges) === owned(),
    ],
    [/^(\d+) slots$/, (count) => Number(count) === owned()],
    [/^in (.*)$/, (zone) => world.run.nodes[node].zone === zone],
    [/^copy of (.*)$/, (name) => facts.master === nodeOf(name)],
    [/^epoch (\d+)$/, (epoch) => facts.epoch === Number(epoch)],
    [/^refuses clients$/, () => facts.up && !facts.ok],
    [/^election /, () => facts.election === "candidate"],
    [/^candidate$/, () => facts.election === "election"],
    [/^votes (\d+)/, (count) => count <= voters(world, node).length],
    [/^reports (\d+)/, (count) => world.members.some((about) => count <= reporters(world, node, about).length)],
  ];
  const [pattern, holds] = claims.find(([pattern]) => pattern.test(tag)) ?? [];
  return holds?.(...pattern.exec(tag).slice(1));
}

function nodeErrors({ name, isGone, role, tags, marks }, world) {
  const { nodes, past, service } = world;
  const node = world.nodeOf(name);
  const facts = nodes[node];
  if (isGone === facts.up) return [`${name} is shown as ${isGone ? "down" : "running"}`];

  const isRoleTrue =
    role === "starting"
      ? isGone || past.findLast((event) => event.node === node && ["up", "role"].includes(event.is))?.is === "up"
      : (role === "master") === (facts.master === null);
  const hasOutage = Object.values(service.shards).some((shard) => shard?.node === node);
  const showsOutage = marks.includes("outage") || tags.some((tag) => /not served|writes/.test(tag));
  const isFailed = observers(world, node, "fail").length > 0;
  const markFacts = {
    fail: isFailed,
    pfail: observers(world, node, "suspect").length,
    plain: suspects(world, node).length,
    outage: hasOutage || !facts.ok,
    vote: ["candidate", "election"].includes(facts.election),
    busy: facts.up && facts.activity,
    migration: facts.open.size,
    [statusOf(facts)]: true,
    cut: [...world.cuts].some((path) => path.split(" ").includes(`${node}`)),
    impaired: past.some(({ is, from, to, amount }) => is === "impairment" && amount && [from, to].includes(node)),
  };
  return [
    !isRoleTrue && `${name} is shown as ${role}`,
    markFacts.busy && !marks.includes("busy") && !tags.some((tag) => ACTIVITIES[facts.activity].test(tag)) &&
      `${name} is not shown as ${facts.activity}`,
    hasOutage && !showsOutage && `the outage at ${name} is missing`,
    isFailed && !marks.includes("fail") && !tags.some((tag) => tag.startsWith("✕")) && `${name} lacks its FAIL flag`,
    ...tags.map((tag) => !isTagTrue(tag, node, world) && `${name} shows "${tag}"`),
    ...marks.map((mark) => !markFacts[mark] && `${name} has the mark ${mark}`),
  ];
}

// Every flag of a running node must appear exactly once. Only a node that is flagged itself may
// leave its suspicions of running nodes to its sheet, and then it must leave all of them.
function flagCountError(screen, { members, nodes, nodeOf }) {
  const lists = screen.nodes.flatMap(({ tags }) => tags.flatMap((tag) => FLAG_TAG.exec(tag)?.[2] ?? []));
  const shown = lists.reduce((sum, who) => sum + (nodeOf(who) === undefined ? parseInt(who) : 1), 0);
  const actual = members.reduce((sum, node) => sum + (nodes[node].up ? nodes[node].flags.size : 0), 0);
  const isFlagged = (node) => members.some((other) => nodes[other].up && nodes[other].flags.has(node));
  const ownViews = members
    .filter((node) => nodes[node].up && isFlagged(node))
    .map((node) => suspects({ nodes }, node).filter((about) => nodes[about].up).length);
  const omissions = ownViews.reduce((sums, count) => new Set([...sums].flatMap((sum) => [sum, sum + count])), new Set([0]));
  const isMixed = ({ tags }) => tags.some((tag) => /^suspects/.test(tag)) && tags.some((tag) => /^[?✕] P?FAIL/.test(tag));
  if (screen.nodes.some(isMixed)) return "a node shows both its own view and that of others";
  return screen.hasAllTags && !omissions.has(actual - shown) && `${shown} flags are shown, but ${actual} are set`;
}

function voters({ past }, candidate) {
  const { epoch } = past.findLast(({ is, node }) => is === "election" && node === candidate) ?? {};
  return past
    .filter((event) => event.is === "vote" && event.to === candidate && event.epoch === epoch)
    .map(({ node }) => node);
}

export function reporters({ run, past, nodes }, node, about) {
  const all = new Set(nodes[node].master === null && nodes[node].flags.has(about) ? [node] : []);
  for (const event of [...run.opening.otherwise, ...past]) {
    if (event.node !== node || event.about !== about) continue;
    if (event.is === "reported") all.add(event.by);
    if (event.is === "report-over") all.delete(event.by);
  }
  return [...all];
}

function meterError([title, ...rest], world) {
  if (!title) return false;
  const words = title.split(" ");
  const subject = world.nodeOf(words.at(-1));
  const actual = words[0] === "Election" ? voters(world, subject) : reporters(world, world.nodeOf(words[0]), subject);
  const isTrue =
    parseInt(rest.at(-1)) <= actual.length && rest.slice(0, -1).every((name) => actual.includes(world.nodeOf(name)));
  return !isTrue && `the meter says "${title}: ${rest}"`;
}

function cellError(title, { run, nodes }) {
  const [, name, flag, peer] = /^(\S+) has (P?FAIL set|no failure flag) for (\S+)/.exec(title) ?? [];
  if (!name) return false;
  const [node, about] = [name, peer].map((name) => run.nodes.findIndex((node) => node.name === name));
  const kind = { "PFAIL set": "suspect", "FAIL set": "fail" }[flag];
  return nodes[node].flags.get(about) !== kind && `the matrix says "${title}"`;
}

function logError(line, { run, at }) {
  const [time] = /^\d\d:\d\d:\d\d\.\d+/.exec(line) ?? [];
  const now = new Date(Date.parse(run.start) + at / 1000).toISOString().slice(11, 23);
  return time > now && `the log line "${line}" is from the future`;
}

// Returns the problems with everything below the headline.
export function pictureErrors(screen, facts) {
  const { nodes, meter, cells, log, lostBars } = screen;
  if (nodes.length !== facts.members.length) return [`${nodes.length} nodes are drawn`];

  const world = {
    ...facts,
    nodeOf: (name) =>
      facts.members.find((node) => facts.run.nodes[node].name === name) ??
      facts.members[nodes.findIndex((node) => node.name === name)],
  };
  return [
    ...nodes.flatMap((node) => nodeErrors(node, world)),
    flagCountError(screen, world),
    meterError(meter, world),
    ...sideErrors(screen, world),
    ...cutErrors(screen, world),
    ...clientErrors(screen, world),
    ...cells.map((title) => cellError(title, world)),
    ...log.map((line) => logError(line, world)),
    lostBars > 0 && !world.lost && "the timeline shows writes that are not lost yet",
  ].filter(Boolean);
}
