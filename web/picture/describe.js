// Describes a picture as text for screen readers.

import {
  FLAGS,
  countText,
  keyText,
  listText,
  sideText,
  subjectText,
  truthText,
  writeText,
} from "#web/picture/words.js";

/** @import { Client, Node, Picture } from "./types.d.ts" */

/** @param {Node} node */
export function describeNode(node) {
  const { name, role, data, epoch, keys = [], badges = [], opinions = [] } = node;
  const tags = [...keys.map(keyText), ...badges.map(({ text }) => text)];
  const details = [role, data, epoch !== undefined && `epoch ${epoch}`, ...tags].filter(Boolean).join(", ");

  const sentences = [`${truthText(node)}${details ? ` (${details})` : ""}.`];
  for (const opinion of opinions) {
    const { flag, note, meter } = opinion;
    sentences.push(`${name} thinks ${subjectText(opinion, listText)} ${FLAGS[flag]}${note ? ` (${note})` : ""}.`);
    if (meter) sentences.push(`${meter.label}: ${countText(meter)}.`);
  }
  return sentences.join(" ");
}

/** @param {Client} client */
function describeClient({ name, calls, write }) {
  const sentences = calls.map(({ to, command, reply }) => `${name} to ${to}: ${command}. Reply: ${reply ?? "none"}.`);
  if (write) sentences.push(`The write is ${writeText(write)}.`);
  return sentences;
}

/** @param {Picture} picture */
export function describePicture({ nodes, links, messages, sides = [], zones = [], clients = [] }) {
  const sentences = sides.map((side) => `One side of the partition has ${listText(side.members)} (${sideText(side)}).`);
  sentences.push(...zones.map(({ label, members }) => `The ${label} has ${listText(members)}.`));
  sentences.push(...nodes.map(describeNode), ...clients.flatMap(describeClient));
  for (const { from, to, cut, transfer, impairment, lines = [] } of links) {
    if (transfer === "stalled") sentences.push(`Replication from ${from} to ${to} is stalled.`);
    if (transfer === "resync") sentences.push(`${from} is sending a full resync to ${to}.`);
    if (transfer === "migration") {
      sentences.push(`Slots are migrating from ${from} to ${to}${lines.length ? ` (${lines.join(" ")})` : ""}.`);
    }
    if (cut === "both") sentences.push(`The link between ${from} and ${to} is cut.`);
    if (cut === "one-way") sentences.push(`The link from ${from} to ${to} is cut in that direction only.`);
    if (impairment) {
      const ends = impairment.isOneWay ? `from ${from} to ${to}` : `between ${from} and ${to}`;
      sentences.push(`The link ${ends} has ${impairment.figures.join(" and ")}.`);
    }
  }
  for (const { kind, from, to, lines } of messages) {
    if (lines) sentences.push(`Message from ${from} to ${to}: ${lines.join(", ") || kind}.`);
  }
  return sentences.join(" ");
}
