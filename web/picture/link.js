// Draws the link between two nodes, which may be cut in one or both directions.

import { pathBetween, placeOf } from "#web/picture/geometry.js";
import { arrowhead, drawLabel, line, shape } from "#web/picture/shapes.js";

/** @import { Layout, Link } from "./types.d.ts" */

/**
 * Returns true if the link drops the messages from `from` to `to`.
 * @param {Link} link
 * @param {{ from: string, to: string }} direction
 */
export function blocks(link, { from, to }) {
  if (link.from === from && link.to === to) return link.cut !== undefined;
  return link.from === to && link.to === from && link.cut === "both";
}

/**
 * @param {Layout} layout
 * @param {Link} link
 */
export function drawLink(layout, link) {
  const start = placeOf(layout, link.from);
  const end = placeOf(layout, link.to);
  if (!link.cut && !link.transfer) return line("link", start, end);

  const path = pathBetween(layout, link, link.bend ?? 0);
  const points = Array.from({ length: 17 }, (_, index) => path(index / 16)).map(({ x, y }) => `${x},${y}`);
  if (link.transfer) {
    return shape(
      "g",
      { "class": `transfer ${link.transfer}`, "data-from": link.from, "data-to": link.to },
      shape("polyline", { points: points.join(" ") }),
      arrowhead(path(0.99), path(1)),
      drawLabel(link.transfer, link.labelAt ?? path(0.5), link.lines ?? [link.transfer]),
    );
  }

  const isOneWay = link.cut === "one-way";
  const lines = isOneWay ? ["cut one way", `${link.from} → ${link.to}`] : ["cut"];
  return shape(
    "g",
    { "class": "cut-link", "data-from": link.from, "data-to": link.to, "data-cut": link.cut ?? "" },
    link.bend ? shape("polyline", { class: "link broken", points: points.join(" ") }) : line("link broken", start, end),
    isOneWay && arrowhead(path(0.99), path(1)),
    drawLabel("cut", link.labelAt ?? path(0.5), link.lines ?? lines),
  );
}
