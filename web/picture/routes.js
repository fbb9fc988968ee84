// Steers the lines and labels of an arranged picture around its nodes.

import { keepInside, pathBetween, placeOf } from "#web/picture/geometry.js";
import { isPlain } from "#web/picture/link.js";
import { reachOf } from "#web/picture/message.js";
import { labelSize } from "#web/picture/shapes.js";

/** @import { Arrangement } from "./arrange.js" */
/** @import { Layout, Link, Message, Picture, Point, Rect, Size } from "./types.d.ts" */
/** @typedef {Point & Size} Obstacle The point is its centre. */

/** The positions along a line that are tried for its label, starting with the best. */
const FRACTIONS = [0.5, 0.4, 0.6, 0.3, 0.7, 0.2, 0.8];

/**
 * @param {Obstacle} one
 * @param {Obstacle} other
 */
function overlapArea(one, other) {
  const width = (one.width + other.width) / 2 - Math.abs(one.x - other.x);
  const height = (one.height + other.height) / 2 - Math.abs(one.y - other.y);
  return Math.max(0, width) * Math.max(0, height);
}

/**
 * A line within a row bends towards the other row, unless it has room to run straight.
 * @param {Layout} layout
 * @param {Link | Message} line
 */
function bendOf(layout, { from, to, lines }) {
  const start = placeOf(layout, from);
  const end = placeOf(layout, to);
  if (Math.abs(start.y - end.y) > layout.radius) return 0;

  const isBlocked = Object.values(layout.places).some(
    ({ x, y }) => Math.abs(y - start.y) <= layout.radius && (x - start.x) * (x - end.x) < 0,
  );
  const room = Math.abs(end.x - start.x) - 2.4 * layout.radius;
  if (!isBlocked && room > (lines?.length ? labelSize(lines).width + 30 : 0)) return 0;
  return (start.tags === "above" ? -1 : 1) * Math.sign(end.x - start.x) * Math.min(room, layout.radius + 20);
}

/**
 * Sets the bend and the position of the label for every message, and every link that is not plain.
 * @param {Layout} layout
 * @param {Picture} picture
 */
export function routeLines(layout, picture) {
  const diameter = 2 * layout.radius + 4;
  const obstacles = Object.values(layout.places).map(({ x, y }) => ({ x, y, width: diameter, height: diameter }));
  // The label of a cut must not seem to belong to an intact link.
  const intact = picture.links.filter(isPlain).flatMap((link) => {
    const path = pathBetween(layout, link, 0);
    return [0.1, 0.5, 0.9].map((fraction) => ({ ...path(fraction), width: 4, height: 20 }));
  });
  for (const line of [...picture.links.filter((link) => !isPlain(link)), ...picture.messages]) {
    line.bend = bendOf(layout, line);
    if (!line.lines?.length) continue;

    const path = pathBetween(layout, line, line.bend);
    const reach = "kind" in line ? reachOf(layout, picture, line, path) : 1;
    if ("kind" in line || line.cut !== "both") obstacles.push({ ...path(reach), width: 20, height: 20 });

    const size = labelSize(line.lines);
    const points = FRACTIONS.map((fraction) => path(fraction * reach));
    const [{ x, y }] = points;
    const inwards = placeOf(layout, line.from).tags === "above" ? 1 : -1;
    points.push({ x: x + size.width / 2 + 11, y }, { x: x - size.width / 2 - 11, y });
    for (const offset of [26, layout.radius + 18, layout.radius + 44]) points.push({ x, y: y + inwards * offset });
    // In a crowded picture, only the space outside the row may be left.
    points.push({ x, y: placeOf(layout, line.from).y - inwards * (layout.radius + 16) });

    const avoided = "kind" in line || line.transfer === "migration" ? obstacles : [...obstacles, ...intact];
    const candidates = points.map((point) => {
      const label = {
        ...size,
        x: keepInside(layout, point.x - size.width / 2, size.width) + size.width / 2,
        y: Math.max(size.height / 2, Math.min(point.y, layout.height - size.height / 2)),
      };
      return { label, cost: avoided.reduce((cost, obstacle) => cost + overlapArea(label, obstacle), 0) };
    });
    const [{ label }] = candidates.sort((a, b) => a.cost - b.cost);
    line.labelAt = label;
    obstacles.push(label);
  }
}

/**
 * Returns the corners of an arrow from a card to a node. If a node or tags are in the way, it rises along the edge
 * of the node's column.
 * @param {Arrangement} layout
 * @param {Rect} card
 * @param {string} node
 * @returns {Point[]}
 */
export function routeCall(layout, card, node) {
  const { x, y, tags, tagWidth = 0 } = placeOf(layout, node);
  const distance = layout.radius + 10;
  const isCovered =
    tags === "below" ||
    Object.values(layout.places).some((other) => other.y > y && Math.abs(other.x - x) < tagWidth / 2);

  let end = [{ x, y: y + distance }];
  if (isCovered) {
    const direction = card.x + card.width / 2 <= x ? -1 : 1;
    const gutter = tagWidth / 2 + 5;
    end = [gutter, Math.min(distance, gutter - 8)].map((offset) => ({ x: x + direction * offset, y }));
  }

  const start = Math.max(card.x + 14, Math.min(end[0].x, card.x + card.width - 14));
  return [{ x: start, y: card.y }, { x: start, y: layout.floor + 2 }, { x: end[0].x, y: layout.floor + 2 }, ...end];
}
