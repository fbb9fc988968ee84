// Positions that follow from a layout.

/** @import { Layout, Point, Rect } from "./types.d.ts" */
/** @typedef {{ start: Point, end: Point }} Segment */

/** Edges that are closer than this touch. */
const TOLERANCE = 0.5;
const PADDING = 4;

/**
 * @param {Layout} layout
 * @param {string} name
 */
export function placeOf(layout, name) {
  const place = layout.places[name];
  if (!place) throw new Error(`the layout has no place for ${name}`);
  return place;
}

/**
 * Returns the nearest left edge at which a box is inside the picture.
 * @param {Layout} layout
 * @param {number} left
 * @param {number} width
 */
export function keepInside(layout, left, width) {
  return Math.max(PADDING, Math.min(left, layout.width - width - PADDING));
}

/** @param {Segment} segment */
export function lengthOf({ start, end }) {
  return Math.hypot(end.x - start.x, end.y - start.y);
}

/**
 * @param {Segment} segment
 * @param {number} fraction
 */
export function pointOn({ start, end }, fraction) {
  return { x: start.x + fraction * (end.x - start.x), y: start.y + fraction * (end.y - start.y) };
}

/**
 * Returns a function that maps 0..1 to a point on the path between two nodes.
 * @param {Layout} layout
 * @param {{ from: string, to: string }} ends
 * @param {number} bend The two directions of a link bend to opposite sides by this distance.
 * @returns {(fraction: number) => Point}
 */
export function pathBetween(layout, { from, to }, bend) {
  const start = placeOf(layout, from);
  const end = placeOf(layout, to);
  const length = lengthOf({ start, end });
  const dx = (end.x - start.x) / length;
  const dy = (end.y - start.y) / length;
  const margin = 1.2 * layout.radius;
  return (fraction) => {
    const along = margin + fraction * (length - 2 * margin);
    const across = bend * (0.3 + 2.8 * fraction * (1 - fraction));
    return { x: start.x + dx * along + dy * across, y: start.y + dy * along - dx * across };
  };
}

/**
 * @param {Rect} rect
 * @param {Point} point
 */
export function contains({ x, y, width, height }, point) {
  return x <= point.x && point.x <= x + width && y <= point.y && point.y <= y + height;
}

/**
 * Returns the edge along which two rectangles touch, if there is one.
 * @param {Rect} first
 * @param {Rect} second
 * @returns {Segment | null}
 */
export function sharedEdge(first, second) {
  const start = { x: Math.max(first.x, second.x), y: Math.max(first.y, second.y) };
  const end = {
    x: Math.min(first.x + first.width, second.x + second.width),
    y: Math.min(first.y + first.height, second.y + second.height),
  };
  const overlaps = [end.x - start.x, end.y - start.y];
  if (Math.abs(Math.min(...overlaps)) > TOLERANCE || Math.max(...overlaps) < TOLERANCE) return null;
  return { start, end };
}
