// Draws the card with a node's opinion of its peers.

import { ORIGIN, box, drawLabel, group, shape, text, textWidth } from "#web/picture/shapes.js";
import { FLAGS, SIGNS, countText, subjectText } from "#web/picture/words.js";

/** @import { Meter, Opinion, Point, Size } from "./types.d.ts" */

const WIDTH_MIN = 184;
const PADDING = 11;
const FLAG_WIDTH = 72;
const SEATS_LEFT = 76;
const SEAT_GAP = 7;
/** With more masters than this, a bar replaces the seats. */
const SEATS_MAX = 5;
const BAR_WIDTH = 96;

/** @param {string[]} names */
function seatWidth(names) {
  return Math.max(24, ...names.map((name) => textWidth(name, "bold") + 10));
}

/** @param {Meter} meter */
export function meterWidth(meter) {
  const { members, masters } = meter;
  const gauge = masters > SEATS_MAX ? BAR_WIDTH : masters * (seatWidth(members) + SEAT_GAP) + 2;
  return Math.max(SEATS_LEFT + gauge, PADDING + textWidth(countText(meter), "bold")) + PADDING;
}

/**
 * Draws a seat for each master, with an outline around as many seats as make a quorum.
 * @param {Meter} meter
 */
function drawSeats({ members, masters, quorum }) {
  const width = seatWidth(members);
  const pitch = width + SEAT_GAP;
  const seats = Array.from({ length: masters }, (_, seat) => {
    const name = members[seat];
    const x = SEATS_LEFT + pitch * seat + (seat < quorum ? 4 : 9);
    const background = box({ x: 0, y: -12, width, height: 24 }, 12);
    return group(name ? "seat taken" : "seat", { x, y: 0 }, background, name && text("", { x: width / 2, y: 0 }, name));
  });
  return [box({ x: SEATS_LEFT, y: -16, width: pitch * quorum + 1, height: 32 }, 16), ...seats];
}

/** @param {Meter} meter */
function drawBar({ members, masters, quorum }) {
  const bar = { x: SEATS_LEFT, y: -6, width: BAR_WIDTH, height: 12 };
  return [
    box({ x: SEATS_LEFT - 3, y: -11, width: 3 + (BAR_WIDTH * quorum) / masters, height: 22 }, 4),
    shape("g", { class: "seat" }, box(bar, 2)),
    shape("g", { class: "seat taken" }, box({ ...bar, width: (BAR_WIDTH * members.length) / masters }, 2)),
  ];
}

/**
 * Draws the progress towards a quorum.
 * @param {Meter} meter
 * @param {Point} origin The left end of the first row's centre line.
 */
export function drawMeter(meter, origin) {
  const isReached = meter.members.length >= meter.quorum;
  return group(
    `meter ${meter.label.toLowerCase()} ${isReached ? "reached" : ""}`,
    origin,
    text("start", { x: PADDING, y: 0 }, meter.label),
    ...(meter.masters > SEATS_MAX ? drawBar(meter) : drawSeats(meter)),
    text("start count", { x: PADDING, y: 29 }, countText(meter)),
  );
}

/**
 * @param {string} name
 * @param {Opinion} opinion
 */
function headline(name, opinion) {
  return `${name} thinks ${subjectText(opinion)}`;
}

/**
 * @param {string} name The node that holds the opinion.
 * @param {Opinion} opinion
 * @returns {Size}
 */
export function opinionSize(name, opinion) {
  const { note, meter } = opinion;
  const width = Math.max(
    WIDTH_MIN,
    textWidth(headline(name, opinion)) + FLAG_WIDTH + 2 * PADDING + 4,
    textWidth(note ?? "") + 2 * PADDING,
    meter ? meterWidth(meter) : 0,
  );
  return { width, height: 40 + (note === undefined ? 0 : 22) + (meter ? 60 : 0) };
}

/**
 * @param {string} name The node that holds the opinion.
 * @param {Opinion} opinion
 * @param {Point} corner The top left corner.
 */
export function drawOpinion(name, opinion, corner, width = opinionSize(name, opinion).width) {
  const { flag, meter } = opinion;
  const note = opinion.note || undefined;
  const { height } = opinionSize(name, { ...opinion, note });
  const flagCentre = { x: width - FLAG_WIDTH / 2 - 8, y: 20 };
  return group(
    "opinion",
    corner,
    box({ ...ORIGIN, width, height }, 14),
    text("start", { x: PADDING, y: 20 }, headline(name, opinion)),
    drawLabel(`flag ${flag}`, flagCentre, [`${SIGNS[flag]} ${FLAGS[flag]}`], FLAG_WIDTH),
    note && text("start note", { x: PADDING, y: 46 }, note),
    meter && drawMeter(meter, { x: 0, y: height - 45 }),
  );
}
