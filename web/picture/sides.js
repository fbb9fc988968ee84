// Draws the sides of a partition as tinted regions with a wall between them, and zones as regions without a wall.

import { keepInside, lengthOf, pointOn, sharedEdge } from "#web/picture/geometry.js";
import { box, drawLabel, labelSize, shape } from "#web/picture/shapes.js";
import { isMajority, sideText } from "#web/picture/words.js";

/** @import { Segment } from "./geometry.js" */
/** @import { Layout, Picture, Region, Side, Zone } from "./types.d.ts" */

const WALL_LABEL = ["network cut"];
const TOOTH_LENGTH = 12;
const TOOTH_DEPTH = 4;
const ZONE_MARGIN = 4;

/**
 * Returns the index of the side that has a node or client, or -1.
 * @param {Picture} picture
 * @param {string} name
 */
export function sideOf({ sides = [] }, name) {
  return sides.findIndex(({ members }) => members.includes(name));
}

/**
 * @param {Picture} picture
 * @param {{ from: string, to: string }} ends
 */
export function crossesBoundary(picture, { from, to }) {
  const first = sideOf(picture, from);
  const second = sideOf(picture, to);
  return first >= 0 && second >= 0 && first !== second;
}

/** @param {Region[]} regions */
function wallsBetween(regions) {
  const walls = [];
  for (const [index, { areas }] of regions.entries()) {
    const others = regions.slice(index + 1).flatMap((region) => region.areas);
    for (const area of areas) walls.push(...others.flatMap((other) => sharedEdge(area, other) ?? []));
  }
  return walls;
}

/** @param {Segment} wall */
function isVertical({ start, end }) {
  return end.y - start.y > end.x - start.x;
}

/**
 * Returns the path data of a wall. A zigzag cannot be mistaken for a link.
 * @param {Segment} wall
 */
function zigzag(wall) {
  const teeth = Math.ceil(lengthOf(wall) / TOOTH_LENGTH);
  const points = [wall.start];
  for (let tooth = 0; tooth < teeth; tooth++) {
    const { x, y } = pointOn(wall, (tooth + 0.5) / teeth);
    const offset = tooth % 2 ? TOOTH_DEPTH : -TOOTH_DEPTH;
    points.push(isVertical(wall) ? { x: x + offset, y } : { x, y: y + offset });
  }
  points.push(wall.end);
  return `M${points.map(({ x, y }) => `${x} ${y}`).join("L")}`;
}

/**
 * @param {Segment[]} walls
 * @param {Layout["wallLabel"]} labelAt
 */
function drawBoundary(walls, labelAt) {
  const [longest] = [...walls].sort((first, second) => lengthOf(second) - lengthOf(first));
  if (!longest) return null;

  // The label is near the end of the wall, because messages cross its middle.
  const inset = isVertical(longest) ? 30 : labelSize(WALL_LABEL).width / 2 + 10;
  const centre = pointOn(longest, Math.max(0.5, 1 - inset / lengthOf(longest)));
  const d = walls.map(zigzag).join("");
  const paths = [shape("path", { class: "gap", d }), shape("path", { d })];
  const label = labelAt !== null && drawLabel("fail", labelAt ?? centre, WALL_LABEL);
  return shape("g", { class: "boundary" }, ...paths, label);
}

/**
 * @param {Layout} layout
 * @param {Side[]} sides
 */
export function drawSides(layout, sides) {
  const regions = layout.regions?.slice(0, sides.length) ?? [];
  const tints = [];
  const labels = [];
  for (const [index, side] of sides.entries()) {
    const region = regions[index];
    if (!region) throw new Error(`the layout has no region for side ${index + 1}`);

    const kind = isMajority(side) ? "majority" : "minority";
    const attributes = { "class": `side ${kind}`, "data-members": side.members.join(" ") };
    tints.push(shape("g", attributes, ...region.areas.map((area) => box(area, 0))));

    const lines = [side.label ?? sideText(side)];
    const { width } = labelSize(lines);
    const x = keepInside(layout, region.label.x - width / 2, width) + width / 2;
    labels.push(drawLabel(kind, { x, y: region.label.y }, lines));
  }
  return shape("g", { class: "sides" }, ...tints, drawBoundary(wallsBetween(regions), layout.wallLabel), ...labels);
}

/**
 * @param {Layout} layout
 * @param {Zone[]} zones
 */
export function drawZones({ regions = [] }, zones) {
  return zones.map(({ label, members }, index) => {
    const region = regions[index];
    const boxes = region.areas.map(({ x, y, width, height }) =>
      box({ x: x + ZONE_MARGIN, y: y + 1, width: width - 2 * ZONE_MARGIN, height: height - 2 }, 10),
    );
    const attributes = { "class": "zone-region", "data-members": members.join(" ") };
    return shape("g", attributes, ...boxes, drawLabel("zone", region.label, [label]));
  });
}
