// The space-saving parts of an arranged picture: low cards for clients and quorums, and marks that replace tags.

import { placeOf } from "#web/picture/geometry.js";
import { drawMeter, meterWidth } from "#web/picture/opinion.js";
import { ORIGIN, arrowhead, box, drawLabel, group, labelSize, shape, text, textWidth } from "#web/picture/shapes.js";
import { countText } from "#web/picture/words.js";

/** @import { Layout, Meter, Point, Rect, Size, Tone } from "./types.d.ts" */

/**
 * @typedef {{ text: string, tone: Tone }} Verdict
 * @typedef {{ node: string, title: string, meter: Meter, note?: string }} MeterCard
 * @typedef {{ node: string, kind: keyof typeof MARKS, meaning?: string }} Mark `meaning` replaces that of the kind.
 *
 * @typedef {object} ClientCard
 * @property {string} name
 * @property {string} note The client's location.
 * @property {number} side The index of its side of the partition, or -1.
 * @property {string} [command]
 * @property {string} reply
 * @property {boolean} isError
 * @property {string} [to] The node that its arrow points to.
 * @property {Verdict[]} verdicts
 */

const PADDING = 9;
const TEXT_HEIGHT = 46;
const VERDICT_HEIGHT = 28;
/** The width of a character in the monospace font of picture.css. */
const CHARACTER_WIDTH = 8.45;
const CHARACTERS_MAX = 36;
const REPLY_MAX = 13;

/** `x` and `y` select the corner of the disc. */
export const MARKS = {
  fail: { sign: "✕", meaning: "FAIL", x: 1, y: -1 },
  pfail: { sign: "?", meaning: "PFAIL", x: 1, y: -1 },
  outage: { sign: "!", meaning: "outage", x: -1, y: -1 },
  plain: { sign: "?", meaning: "suspects others", x: 0, y: 1.2 },
  vote: { sign: "↑", meaning: "candidate", x: 1, y: 1 },
  cut: { sign: "/", meaning: "has cut links", x: -1, y: 1 },
  impaired: { sign: "~", meaning: "has slow or lossy links", x: -1.5, y: 0 },
  busy: { sign: "…", meaning: "busy", x: 0, y: -1.2 },
  migration: { sign: "→", meaning: "has open slots", x: 1, y: 1 },
  joining: { sign: "+", meaning: "joining", x: 1.75, y: 0 },
  leaving: { sign: "−", meaning: "leaving", x: 1.75, y: 0 },
  outside: { sign: "○", meaning: "not a member", x: 1.75, y: 0 },
};

/**
 * @param {string} content
 * @param {number} length
 */
export function clip(content, length) {
  return content.length > length ? `${content.slice(0, length - 1)}…` : content;
}

/** @param {ClientCard} client */
function exchangeOf(client) {
  const reply = clip(client.reply, client.command ? REPLY_MAX : CHARACTERS_MAX);
  return { reply, command: client.command ? `${clip(client.command, CHARACTERS_MAX - reply.length - 3)} → ` : "" };
}

/**
 * @param {ClientCard | MeterCard} card
 * @returns {Size}
 */
export function cardSize(card) {
  if ("meter" in card) {
    const widest = Math.max(textWidth(card.title, "bold"), textWidth(card.note ?? ""));
    return { width: Math.max(meterWidth(card.meter), widest + 22), height: card.note ? 103 : 84 };
  }

  const { command, reply } = exchangeOf(card);
  const width = Math.max(
    textWidth(card.name, "bold") + textWidth(`  ${card.note}`),
    CHARACTER_WIDTH * (command.length + reply.length),
    ...card.verdicts.map((verdict) => labelSize([verdict.text]).width - PADDING),
  );
  return { width: width + 2 * PADDING, height: TEXT_HEIGHT + VERDICT_HEIGHT * card.verdicts.length };
}

/**
 * @param {ClientCard | MeterCard} card
 * @param {Rect} rect
 */
export function drawCard(card, rect) {
  const frame = box({ ...rect, ...ORIGIN }, 10);
  if ("meter" in card) {
    const title = text("start name", { x: 11, y: 13 }, card.title);
    const notes = card.note ? [text("start note", { x: 11, y: 89 }, card.note)] : [];
    return group("opinion", rect, frame, title, drawMeter(card.meter, { x: 0, y: 41 }), ...notes);
  }

  const { command, reply } = exchangeOf(card);
  const title = [
    shape("tspan", { class: "title" }, card.name),
    " ",
    shape("tspan", { class: "note", dx: 3 }, card.note),
  ];
  const answer = shape("tspan", { class: card.isError ? "reply error" : "reply" }, reply);
  const verdicts = card.verdicts.map((verdict, row) => {
    const centre = { x: rect.width / 2, y: TEXT_HEIGHT + VERDICT_HEIGHT * row + 11 };
    return drawLabel(`write ${verdict.tone}`, centre, [verdict.text], rect.width - PADDING);
  });
  return group(
    "client terminal",
    rect,
    frame,
    text("start", { x: PADDING, y: 14 }, ...title),
    text("start command", { x: PADDING, y: 33 }, command, answer),
    ...verdicts,
  );
}

/** @param {ClientCard | MeterCard} card */
export function describeCard(card) {
  if ("meter" in card) return `${card.title}: ${[countText(card.meter), card.note].filter(Boolean).join(", ")}.`;
  const parts = [card.name, card.note, card.command, card.reply, ...card.verdicts.map((verdict) => verdict.text)];
  return `${parts.filter(Boolean).join(", ")}.`;
}

/**
 * Draws the arrow from a client to a node.
 * @param {Point[]} points
 */
export function drawCall(points) {
  const [tail, tip] = points.slice(-2);
  const path = shape("polyline", { points: points.map(({ x, y }) => `${x},${y}`).join(" ") });
  return shape("g", { class: "call" }, path, arrowhead(tail, tip));
}

/**
 * @param {Layout} layout
 * @param {Mark} mark
 */
export function drawMark(layout, { node, kind }) {
  const { x, y } = placeOf(layout, node);
  const style = MARKS[kind];
  const centre = { x: x + 0.7 * layout.radius * style.x, y: y + 0.85 * layout.radius * style.y };
  const mark = group(
    `label mark ${kind}`,
    centre,
    box({ x: -9, y: -9, width: 18, height: 18 }, 9),
    text("", ORIGIN, style.sign),
  );
  mark.dataset.node = node;
  return mark;
}
