// Draws a message between two nodes, as a labelled arrow or as a small dart.

import { contains, pathBetween } from "#web/picture/geometry.js";
import { blocks } from "#web/picture/link.js";
import { arrowhead, drawLabel, heading, shape, text } from "#web/picture/shapes.js";
import { crossesBoundary, sideOf } from "#web/picture/sides.js";

/** @import { Layout, Message, Picture, Point } from "./types.d.ts" */

/** The part of its path that a message covers if it does not arrive. */
const STUCK_AT = 0.88;
const CUT_AT = 0.5;
/** A small distance along a path. */
const STEP = 0.01;
const ARROW_SEGMENTS = 16;
const DART = "M6 0L-5 -5L-2 0L-5 5Z";
/** A disc with a tip, which has room for a sign. */
const SIGNED_DART = "M15 0L6 -8A10 10 0 1 0 6 8Z";

/**
 * Returns the part of its path that a message covers.
 * @param {Layout} layout
 * @param {Picture} picture
 * @param {Message} message
 * @param {(fraction: number) => Point} path
 */
export function reachOf(layout, picture, message, path) {
  if (!message.isStuck) return 1;
  if (crossesBoundary(picture, message)) {
    const areas = layout.regions?.[sideOf(picture, message.from)]?.areas ?? [];
    let reach = 0;
    while (reach < STUCK_AT && areas.some((area) => contains(area, path(reach + 4 * STEP)))) reach += STEP;
    return reach;
  }

  // An arrow goes further than a dart, because its label needs the room.
  const isCut = picture.links.some((link) => blocks(link, message));
  return isCut && !message.lines ? CUT_AT : STUCK_AT;
}

/**
 * Returns the centre of a dart, and a point just behind it.
 * @param {Layout} layout
 * @param {Picture} picture
 * @param {Message} message
 */
export function dartPosition(layout, picture, message) {
  const path = pathBetween(layout, message, 7);
  const end = message.progress * reachOf(layout, picture, message, path);
  return { ...path(end), behind: path(end - STEP) };
}

/**
 * @param {Layout} layout
 * @param {Picture} picture
 * @param {Message} message
 */
function drawDart(layout, picture, message) {
  const { kind, from, to, progress, isStuck, tone, sign } = message;
  const { behind, ...centre } = dartPosition(layout, picture, message);
  const transform = heading(behind, centre);
  const opacity = isStuck ? 1 - progress ** 3 : 1;
  const title = shape("title", {}, `${kind} from ${from} to ${to}`);
  if (!sign) return shape("path", { class: "traffic", d: DART, transform, opacity }, title);

  const outline = shape("path", { d: SIGNED_DART, transform });
  return shape("g", { class: `traffic signed ${tone}`, opacity }, title, outline, text("", centre, sign));
}

/**
 * Returns how far an arrow bends to avoid an arrow in the other direction and the label of a cut.
 * @param {Picture} picture
 * @param {Message} message
 */
function bendOf({ messages, links }, message) {
  const isTwoWay = messages.some(({ from, to, lines }) => lines && from === message.to && to === message.from);
  if (!isTwoWay) return 0;
  return links.some((link) => blocks(link, message)) ? 66 : 40;
}

/**
 * @param {Layout} layout
 * @param {Picture} picture
 * @param {Message} message
 */
export function drawMessage(layout, picture, message) {
  const { kind, from, to, delivered = "", isStuck, progress, tone = "plain", lines } = message;
  if (!lines) return drawDart(layout, picture, message);

  const path = pathBetween(layout, message, message.bend ?? bendOf(picture, message));
  const reach = reachOf(layout, picture, message, path);
  const end = progress * reach;
  const points = Array.from({ length: ARROW_SEGMENTS + 1 }, (_, index) => path((end * index) / ARROW_SEGMENTS));

  // The label travels with the arrow, and then settles where it does not cover the arrowhead.
  const centre = path(Math.min(0.46 * reach, 0.7 * end));
  const data = { "data-kind": kind, "data-from": from, "data-to": to, "data-delivered": delivered };
  return shape(
    "g",
    { class: `message ${tone} ${isStuck ? "stuck" : ""}`, ...data },
    shape("polyline", { points: points.map(({ x, y }) => `${x},${y}`).join(" ") }),
    arrowhead(path(end - STEP), path(end)),
    lines.length > 0 && drawLabel(tone, message.labelAt ?? centre, lines),
  );
}
