// Draws a node. Its disc and tags show the truth, and the cards next to it show its opinions.

import { keepInside, placeOf } from "#web/picture/geometry.js";
import { drawOpinion, opinionSize } from "#web/picture/opinion.js";
import { drawLabel, group, labelSize, shape, text } from "#web/picture/shapes.js";
import { FLAGS, SIGNS, keyText, subjectText, truthText } from "#web/picture/words.js";

/** @import { Layout, Node, Place, Point } from "./types.d.ts" */
/** @typedef {{ classes: string, content: string }} Tag */

/** The height of a row of tags. */
export const TAG_PITCH = 28;
/** The space around a disc, which the timer's ring needs. */
export const RING_SPACE = 9;
const GAP = 4;
const TAG_ROW_MAX = 290;
/** A smaller disc has no room for a word below the name. */
const WORD_RADIUS_MIN = 28;

/**
 * @param {number} radius
 * @param {number} fraction
 */
function drawTimer(radius, fraction) {
  const arc = { "r": radius, "pathLength": 1, "transform": "rotate(-90)", "stroke-dasharray": `${fraction} 1` };
  return shape("g", { class: "timer" }, shape("circle", { r: radius }), shape("circle", arc));
}

/**
 * @param {Node} node
 * @param {Point} centre
 * @param {number} radius
 */
function drawBody(node, centre, radius) {
  const word = node.word ?? (node.process === "running" ? node.role : node.process);
  const hasWord = Boolean(word) && radius >= WORD_RADIUS_MIN;
  const name = text("name", { x: 0, y: hasWord ? -0.2 * radius : 0 }, node.name);
  name.style.fontSize = `${radius * Math.min(0.78, (hasWord ? 2.3 : 3) / node.name.length)}px`;
  return group(
    `body ${node.isClickable ? "target" : ""} ${node.isSelected ? "selected" : ""}`,
    centre,
    (node.isClickable || node.isSelected) && shape("circle", { class: "halo", r: radius + 7 }),
    node.timer !== undefined && drawTimer(radius + 6, node.timer),
    shape("circle", { class: node.isBusy ? "disc busy" : "disc", r: radius }),
    name,
    hasWord && text("word", { x: 0, y: 0.42 * radius }, word),
  );
}

/**
 * Returns the rows of a node's tags, starting with the row next to the disc.
 * @param {Node} node
 * @param {Pick<Place, "cards" | "tagWidth">} place
 * @returns {Tag[][]}
 */
export function tagRows({ data, isContested, epoch, keys = [], badges = [], opinions = [] }, place) {
  const claim = [];
  if (data) claim.push({ classes: isContested ? "data contested" : "data", content: data });
  if (epoch !== undefined) claim.push({ classes: "epoch", content: `epoch ${epoch}` });

  const rows = claim.length ? [claim] : [];
  for (const key of keys) rows.push([{ classes: `key ${key.tone ?? "plain"}`, content: keyText(key) }]);
  for (const badge of badges) rows.push([{ classes: `badge ${badge.tone}`, content: badge.text }]);
  if (place.cards) return rows;

  for (const opinion of opinions) {
    const { flag } = opinion;
    rows.push([{ classes: `flag ${flag}`, content: `${SIGNS[flag]} ${subjectText(opinion)} ${FLAGS[flag]}` }]);
  }
  return place.tagWidth ? wrapTags(rows.flat(), Math.min(place.tagWidth, TAG_ROW_MAX)) : rows;
}

/**
 * Puts each tag into the first row that has room for it.
 * @param {Tag[]} tags
 * @param {number} rowWidth
 */
function wrapTags(tags, rowWidth) {
  /** @type {{ tags: Tag[], width: number }[]} */
  const rows = [];
  for (const tag of tags) {
    const { width } = labelSize([tag.content]);
    const row = rows.find((candidate) => candidate.width + GAP + width <= rowWidth);
    if (row) {
      row.tags.push(tag);
      row.width += GAP + width;
    } else {
      rows.push({ tags: [tag], width });
    }
  }
  return rows.map((row) => row.tags);
}

/**
 * @param {Layout} layout
 * @param {Tag[]} tags
 * @param {Point} centre
 */
function drawTagRow(layout, tags, centre) {
  const labels = [];
  let left = 0;
  for (const { classes, content } of tags) {
    const { width } = labelSize([content]);
    labels.push(drawLabel(classes, { x: left + width / 2, y: 0 }, [content]));
    left += width + GAP;
  }
  const width = left - GAP;
  return group("holdings", { x: keepInside(layout, centre.x - width / 2, width), y: centre.y }, ...labels);
}

/**
 * @param {Layout} layout
 * @param {Node} node
 * @param {number} distance The distance between the node's centre and the cards.
 */
function drawCards(layout, node, distance) {
  const { name, hasTruth, opinions = [] } = node;
  const truth = [`Truth: ${truthText(node)}`];
  const widths = opinions.map((opinion) => opinionSize(name, opinion).width);
  const width = Math.max(hasTruth ? labelSize(truth).width : 0, ...widths);

  const cards = [];
  let height = 0;
  if (hasTruth) {
    cards.push(drawLabel("truth", { x: width / 2, y: 13 }, truth));
    height += 26;
  }
  for (const opinion of opinions) {
    if (height) height += GAP;
    cards.push(drawOpinion(name, opinion, { x: 0, y: height }, width));
    height += opinionSize(name, opinion).height;
  }

  const { x, y, cards: side = "below" } = placeOf(layout, name);
  const corner = {
    left: { x: x - distance - width, y: y - height / 2 },
    right: { x: x + distance, y: y - height / 2 },
    above: { x: x - width / 2, y: y - distance - height },
    below: { x: x - width / 2, y: y + distance },
  }[side];
  return group("cards", { x: keepInside(layout, corner.x, width), y: corner.y }, ...cards);
}

/**
 * @param {Layout} layout
 * @param {Node} node
 */
export function drawNode(layout, node) {
  const place = placeOf(layout, node.name);
  const tagSide = place.tags ?? (place.y < layout.height / 2 ? "above" : "below");
  const edge = layout.radius + RING_SPACE;
  const rows = tagRows(node, place).map((tags, row) => {
    const distance = edge + TAG_PITCH * (row + 0.5);
    return drawTagRow(layout, tags, { x: place.x, y: place.y + (tagSide === "above" ? -distance : distance) });
  });

  const areTagsBetween = place.cards === tagSide && rows.length > 0;
  const cardDistance = edge + (areTagsBetween ? TAG_PITCH * rows.length + 1 : 10);
  return shape(
    "g",
    { "class": `node ${node.process} ${node.role ?? ""} ${node.membership ?? ""}`, "data-node": node.name },
    drawBody(node, place, layout.radius),
    ...rows,
    place.cards && drawCards(layout, node, cardDistance),
  );
}
