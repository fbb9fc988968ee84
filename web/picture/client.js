// Draws a client as a small terminal, with an arrow to each node that it has called.

import { keepInside, lengthOf, placeOf, pointOn } from "#web/picture/geometry.js";
import { ORIGIN, arrowhead, box, drawLabel, group, line, shape, text, textWidth } from "#web/picture/shapes.js";
import { writeText } from "#web/picture/words.js";

/** @import { Client, Layout, Point, Size, Write } from "./types.d.ts" */

const WIDTH_MIN = 176;
const PADDING = 11;
const TITLE_HEIGHT = 28;
const ROW_HEIGHT = 20;
const WRITE_HEIGHT = 30;
/** The width of a character in the monospace font of picture.css. */
const CHARACTER_WIDTH = 8.45;
const CHARACTERS_MAX = 30;

const WRITE_STYLES = {
  uncopied: { sign: "!", tone: "pfail" },
  copied: { sign: "✓", tone: "ok" },
  refused: { sign: "✕", tone: "cut" },
  lost: { sign: "✕", tone: "fail" },
};

/** @param {Write} write */
function verdictOf(write) {
  return `${WRITE_STYLES[write.state].sign} ${writeText(write)}`;
}

/** @param {string} content */
function shorten(content) {
  return content.length > CHARACTERS_MAX ? `${content.slice(0, CHARACTERS_MAX - 1)}…` : content;
}

/** @param {Client} client */
function rowsOf({ calls }) {
  return calls.flatMap(({ to, command, reply = "…", isError }) => [
    { classes: "command", content: shorten(`${to}> ${command}`) },
    { classes: isError ? "reply error" : "reply", content: shorten(reply) },
  ]);
}

/**
 * @param {Client} client
 * @returns {Size}
 */
export function clientSize(client) {
  const rows = rowsOf(client);
  const widths = rows.map(({ content }) => CHARACTER_WIDTH * content.length);
  widths.push(textWidth(client.name, "bold"));
  if (client.write) widths.push(textWidth(verdictOf(client.write), "bold") + 8);
  return {
    width: Math.max(WIDTH_MIN, Math.max(...widths) + 2 * PADDING),
    height: TITLE_HEIGHT + ROW_HEIGHT * rows.length + (client.write ? WRITE_HEIGHT : 0) + 12,
  };
}

/**
 * @param {Layout} layout
 * @param {Point} start
 * @param {string} node
 * @param {boolean} isLatest
 */
function drawCall(layout, start, node, isLatest) {
  const segment = { start, end: placeOf(layout, node) };
  const tip = pointOn(segment, 1 - (layout.radius + 8) / lengthOf(segment));
  const attributes = { "class": isLatest ? "call" : "call earlier", "data-to": node };
  return shape("g", attributes, line("", start, tip), arrowhead(start, tip));
}

/**
 * @param {Layout} layout
 * @param {Client} client
 */
export function drawClient(layout, client) {
  const { name, calls, write } = client;
  const place = placeOf(layout, name);
  const { width, height } = clientSize(client);

  const nodes = new Set(calls.map(({ to }) => to));
  const arrows = [...nodes].map((node) => drawCall(layout, place, node, node === calls.at(-1)?.to));

  const rows = rowsOf(client).map(({ classes, content }, row) =>
    text(`start ${classes}`, { x: PADDING, y: TITLE_HEIGHT + 6 + ROW_HEIGHT * (row + 0.5) }, content),
  );
  const verdictCentre = { x: width / 2, y: height - 20 };
  const terminal = group(
    "terminal",
    { x: keepInside(layout, place.x - width / 2, width), y: place.y - height / 2 },
    box({ ...ORIGIN, width, height }, 8),
    text("start title", { x: PADDING, y: TITLE_HEIGHT / 2 + 1 }, name),
    line("", { x: 0, y: TITLE_HEIGHT }, { x: width, y: TITLE_HEIGHT }),
    ...rows,
    write && drawLabel(`write ${WRITE_STYLES[write.state].tone}`, verdictCentre, [verdictOf(write)], width - 14),
  );
  return shape("g", { "class": "client", "data-client": name, "data-write": write?.state ?? "" }, ...arrows, terminal);
}
