// Draws a picture of a cluster (see types.d.ts). The page must include picture.css and the theme.

import { drawClient } from "#web/picture/client.js";
import { describePicture } from "#web/picture/describe.js";
import { drawLink } from "#web/picture/link.js";
import { drawMessage } from "#web/picture/message.js";
import { drawNode } from "#web/picture/node.js";
import { crossesBoundary, drawSides, drawZones } from "#web/picture/sides.js";

/** @import { Layout, Picture } from "./types.d.ts" */

/**
 * Replaces the contents and the accessible name of `svg`. The caller chooses its ARIA role.
 * @param {SVGElement} svg
 * @param {Picture} picture
 * @param {Layout} layout
 */
export function drawPicture(svg, picture, layout) {
  const { nodes, messages, sides = [], zones = [], clients = [] } = picture;
  const links = picture.links.filter((link) => !crossesBoundary(picture, link));
  const background = drawSides(layout, sides);
  background.append(...drawZones(layout, zones));

  svg.classList.add("picture");
  svg.setAttribute("viewBox", `0 0 ${layout.width} ${layout.height}`);
  svg.setAttribute("aria-label", describePicture({ ...picture, links }));
  svg.replaceChildren(
    background,
    ...links.filter(({ cut }) => !cut).map((link) => drawLink(layout, link)),
    ...links.filter(({ cut }) => cut).map((link) => drawLink(layout, link)),
    ...messages.filter(({ lines }) => !lines).map((message) => drawMessage(layout, picture, message)),
    ...clients.map((client) => drawClient(layout, client)),
    ...nodes.map((node) => drawNode(layout, node)),
    ...messages.filter(({ lines }) => lines).map((message) => drawMessage(layout, picture, message)),
  );
}
