// The SVG primitives of the picture.

/** @import { Point, Rect, Size } from "./types.d.ts" */
/** @typedef {SVGElement | string | false | null | undefined} Child */

/** These fonts must match picture.css. */
const SANS = `Helvetica, Arial, "Liberation Sans", Roboto, sans-serif`;
const FONTS = { regular: `14px ${SANS}`, bold: `600 14px ${SANS}` };
const LINE_HEIGHT = 17;

export const ORIGIN = { x: 0, y: 0 };

/** A canvas measures text without forcing a layout. */
const RULER = /** @type {CanvasRenderingContext2D} */ (document.createElement("canvas").getContext("2d"));

/**
 * @param {string} content
 * @param {keyof typeof FONTS} font
 */
export function textWidth(content, font = "regular") {
  RULER.font = FONTS[font];
  return Math.ceil(RULER.measureText(content).width);
}

/**
 * @param {string} tag
 * @param {Record<string, string | number>} attributes
 * @param {Child[]} children
 */
export function shape(tag, attributes, ...children) {
  const created = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) created.setAttribute(name, String(value));
  for (const child of children) {
    if (child) created.append(child);
  }
  return created;
}

/**
 * @param {string} classes
 * @param {Point} origin
 * @param {Child[]} children
 */
export function group(classes, { x, y }, ...children) {
  return shape("g", { class: classes, transform: `translate(${x} ${y})` }, ...children);
}

/**
 * @param {string} classes
 * @param {Point} anchor
 * @param {Child[]} content
 */
export function text(classes, { x, y }, ...content) {
  return shape("text", { class: classes, x, y }, ...content);
}

/**
 * @param {Rect} rect
 * @param {number} cornerRadius
 */
export function box({ x, y, width, height }, cornerRadius) {
  return shape("rect", { x, y, width, height, rx: cornerRadius });
}

/**
 * @param {string} classes
 * @param {Point} start
 * @param {Point} end
 */
export function line(classes, start, end) {
  return shape("line", { class: classes, x1: start.x, y1: start.y, x2: end.x, y2: end.y });
}

/**
 * Returns the transform that moves a shape to `tip` and turns it away from `tail`.
 * @param {Point} tail
 * @param {Point} tip
 */
export function heading(tail, tip) {
  const degrees = (Math.atan2(tip.y - tail.y, tip.x - tail.x) * 180) / Math.PI;
  return `translate(${tip.x} ${tip.y}) rotate(${degrees})`;
}

/**
 * @param {Point} tail
 * @param {Point} tip
 */
export function arrowhead(tail, tip) {
  return shape("path", { class: "arrowhead", d: "M2 0L-11 -7V7Z", transform: heading(tail, tip) });
}

/**
 * @param {string[]} lines
 * @returns {Size}
 */
export function labelSize(lines) {
  const widths = lines.map((content) => textWidth(content, "bold"));
  return { width: 18 + Math.max(...widths), height: 8 + LINE_HEIGHT * lines.length };
}

/**
 * Draws text on a rounded background.
 * @param {string} classes
 * @param {Point} centre
 * @param {string[]} lines
 */
export function drawLabel(classes, centre, lines, width = labelSize(lines).width) {
  const { height } = labelSize(lines);
  const rows = lines.map((content, row) => {
    const y = LINE_HEIGHT * (row - (lines.length - 1) / 2);
    return text(row ? "second" : "", { x: 0, y }, content);
  });
  return group(`label ${classes}`, centre, box({ x: -width / 2, y: -height / 2, width, height }, 12), ...rows);
}
