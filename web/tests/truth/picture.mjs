// Compares the cards, banners, matrix and log on the screen with the facts of the run.

import { everySlot } from "./replay.mjs";

function cardErrors({ node, isGone, role, epoch, chips, rings }, { run, nodes, past }) {
  const facts = nodes[node];
  const { name } = run.nodes[node];
  if (isGone === facts.up) return [`${name} is shown as ${isGone ? "down" : "running"}`];
  if (isGone) return [];
  const flagOf = (peer) => facts.flags.get(run.nodes.findIndex((other) => other.name === peer));
  const isChipTrue = ([kind, text]) => {
    const [, subject] = /(\S+)(?: nodes?)? [?✕]$/.exec(text);
    return flagOf(subject) === kind || [...facts.flags.values()].filter((is) => is === kind).length === Number(subject);
  };
  const isRingTrue = ([kind, peer]) => (["suspect", "fail"].includes(kind) ? kind : undefined) === flagOf(peer);
  const isRoleTrue =
    role === "starting"
      ? past.findLast((event) => event.node === node && ["up", "role"].includes(event.is))?.is === "up"
      : (role === "master") === (facts.master === null);
  return [
    !isRoleTrue && `${name} is shown as ${role}`,
    epoch && epoch !== `epoch ${facts.epoch}` && `${name} is shown with ${epoch}`,
    ...chips.map((chip) => !isChipTrue(chip) && `${name} shows "${chip[1]}"`),
    ...rings.map((ring) => !isRingTrue(ring) && `the ring of ${name} for ${ring[1]} is ${ring[0]}`),
  ];
}

function bandErrors(bands, world) {
  const { run, at, nodes, past, service } = world;
  const shards = Object.values(service.shards).filter(Boolean);
  // The record has one state per instant, which follows the other events of that instant.
  const isPending = run.events.some((event) => event.is === "service" && event.at === at && !past.includes(event));
  const errors = bands.map((band) => {
    const [, ranges, word] = /^slots? ([\d–]+(?:, [\d–]+)*) (?:.* lost)? (.+)$/.exec(band) ?? [];
    if (!word) return false;

    const runs = shards.filter(({ label }) => label === word).flatMap(({ runs }) => runs);
    const isRecorded = everySlot(ranges, (slot) => runs.some(([first, last]) => first <= slot && slot <= last));
    // Slot moves are merged, so a master may not have all of the banner's slots yet.
    const hasNoMaster = everySlot(ranges, (slot) => !nodes.some(({ up, owned }) => up && owned[slot]));
    return (!isRecorded || (word === "served" && hasNoMaster && !isPending)) && `a banner says "${band}"`;
  });
  const lost = bands.reduce(
    (sum, band) => sum + Number(/([\d,]+) writes? lost/.exec(band)?.[1].replaceAll(",", "") ?? 0),
    0,
  );
  return [...errors, lost > world.lost && `${lost} writes are shown as lost, but only ${world.lost} are lost so far`];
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
export function pictureErrors({ cards, bands, cells, log, lostBars }, world) {
  return [
    ...cards.flatMap((card) => cardErrors(card, world)),
    ...bandErrors(bands, world),
    ...cells.map((title) => cellError(title, world)),
    ...log.map((line) => logError(line, world)),
    lostBars > 0 && !world.lost && "the timeline shows writes that are not lost yet",
  ].filter(Boolean);
}
