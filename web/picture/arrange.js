// Computes a layout for any cluster. The sides of a partition are next to each other. A shard has a node in the upper
// row and the others below it. Tags face outwards, which leaves the middle to messages, and cards are at the bottom.

import { cardSize } from "#web/picture/cards.js";
import { RING_SPACE, TAG_PITCH, tagRows } from "#web/picture/node.js";
import { labelSize } from "#web/picture/shapes.js";
import { sideText } from "#web/picture/words.js";

/** @import { ClientCard, Mark, MeterCard } from "./cards.js" */
/** @import { Layout, Node, Picture, Place, Rect, Size } from "./types.d.ts" */

/**
 * @typedef {{ top: string[], bottom: string[] }} Shard
 * @typedef {Size & { card: ClientCard | MeterCard, side: number }} SizedCard
 * @typedef {Layout & { scale: number, cards: (SizedCard & Rect)[], floor: number }} Arrangement The nodes end at
 *   `floor`.
 *
 * @typedef {object} Scene
 * @property {Picture} picture
 * @property {Shard[][]} shards The shards on each side.
 * @property {Mark[]} marks
 * @property {ClientCard[]} clients
 * @property {MeterCard | null} meter
 *
 * @typedef {object} Options
 * @property {number} radius
 * @property {boolean} isDense Wraps the shards into several lines.
 * @property {number} scale The largest number of pixels per unit.
 */

const GAP = 10;
const SIDE_LABEL_HEIGHT = 34;
const WALL_LABEL_WIDTH = 104;
const WALL_LABEL_ROOM = WALL_LABEL_WIDTH / 2 + GAP;
/** The limits for the space between the two rows. */
const CHANNEL_MIN = 22;
const CHANNEL_MAX = 150;
/** If there is room, this much is kept free, so that nodes do not move whenever a tag or a card appears. */
const RESERVED = { channel: 44, cards: 98, top: 3 * TAG_PITCH, bottom: 2 * TAG_PITCH };
const SHRINK_FACTOR = 0.97;

/** @param {number[]} numbers */
const sum = (numbers) => numbers.reduce((total, number) => total + number, 0);

/**
 * Divides a width in proportion to the weights, but gives each part at least what it needs.
 * @param {number} width
 * @param {number[]} needs
 */
function share(width, needs, weights = needs.map(() => 1)) {
  const isFixed = needs.map(() => false);
  for (;;) {
    const unit = (width - sum(needs.filter((_, at) => isFixed[at]))) / sum(weights.filter((_, at) => !isFixed[at]));
    const short = needs.findIndex((need, at) => !isFixed[at] && need > unit * weights[at]);
    if (short < 0) return needs.map((need, at) => (isFixed[at] ? need : unit * weights[at]));
    isFixed[short] = true;
  }
}

/**
 * Puts masters without replicas into both rows.
 * @param {Shard[]} shards
 * @returns {Shard[]}
 */
function staggered(shards) {
  const names = shards.flatMap(({ top }) => top);
  const half = Math.max(1, Math.floor(names.length / 2));
  return [{ top: names.slice(0, half), bottom: names.slice(half) }];
}

/**
 * Lets a master without replicas share a column with replicas whose master is on another side.
 * @param {Shard[]} shards
 */
function paired(shards) {
  const strays = shards.filter(({ top }) => !top.length);
  const hosts = shards.filter(({ bottom }) => !bottom.length).slice(0, strays.length);
  const kept = shards.filter((shard) => !strays.slice(0, hosts.length).includes(shard));
  return kept.map((shard) => ({ top: shard.top, bottom: (strays[hosts.indexOf(shard)] ?? shard).bottom }));
}

class Arranger {
  /**
   * @param {Scene} scene
   * @param {Options} options
   */
  constructor({ picture, shards, clients, meter }, { radius, isDense }) {
    this.radius = radius;
    this.isDense = isDense;
    this.sides = picture.sides ?? [];
    const labels = this.sides.map((side) => side.label ?? sideText(side));
    labels.push(...(picture.zones ?? []).map(({ label }) => label));
    this.labelWidths = labels.map((label) => labelSize([label]).width);
    this.hasReplicas = shards.flat().some(({ bottom }) => bottom.length);
    this.shards = this.hasReplicas || isDense ? shards.map(paired) : shards.map(staggered);
    this.nodes = Object.fromEntries(picture.nodes.map((node) => [node.name, node]));
    this.widths = Object.fromEntries(picture.nodes.map((node) => [node.name, this.nodeWidth(node)]));

    /** @type {SizedCard[]} */
    this.cards = clients.map((card) => ({ card, side: card.side, ...cardSize(card) }));
    if (meter) this.cards.push({ card: meter, side: -1, ...cardSize(meter) });
    this.sideNeeds = this.shards.map((_, side) => this.sideWidth(side));
  }

  /** @param {Node} node */
  nodeWidth(node) {
    const tags = tagRows(node, {}).flat();
    const disc = 2 * this.radius + (this.isDense ? 8 : 16);
    return Math.max(disc, ...tags.map(({ content }) => labelSize([content]).width + GAP));
  }

  /** @param {Shard} shard */
  shardWidth({ top, bottom }) {
    return Math.max(...[top, bottom].map((row) => sum(row.map((name) => this.widths[name]))));
  }

  /** @param {number} side */
  sideWidth(side) {
    const shards = this.shards[side].map((shard) => this.shardWidth(shard));
    const widths = [this.isDense ? Math.max(...shards) : sum(shards)];
    widths.push(...this.cards.filter((card) => card.side === side).map(({ width }) => width));
    if (this.labelWidths.length) widths.push(this.labelWidths[side] - GAP);
    return Math.max(...widths) + 2 * GAP;
  }

  /**
   * Places the cards relative to the top of their band. Those without a side use the space to the right of the others.
   * @param {number[]} edges
   */
  placeCards(edges) {
    const right = edges[edges.length - 1];
    const placed = edges.slice(1).flatMap((end, side) =>
      flow(
        this.cards.filter((card) => card.side === side),
        edges[side],
        end,
        0,
      ),
    );
    const sidedHeight = heightOf(placed);
    const free = this.cards.filter(({ side }) => side < 0);
    const left = edges[Math.max(-1, ...placed.map(({ side }) => side)) + 1];
    const isBeside = free.every(({ width }) => width + GAP <= right - left);
    placed.push(...(isBeside ? flow(free, left, right, 0) : flow(free, 0, right, sidedHeight)));

    /** @param {number} side */
    const tintHeight = (side) => (free.length && isBeside && edges[side] >= left ? 0 : sidedHeight);
    return { placed, tintHeight, hasFree: free.length > 0 };
  }

  /**
   * Places a line of shards horizontally.
   * @param {Shard[]} shards
   * @param {number} left
   * @param {number} width
   * @returns {[string, Place][]}
   */
  placeLine(shards, left, width) {
    /** @type {[string, Place][]} */
    const places = [];
    const weights = shards.map(({ bottom }) => Math.max(1, bottom.length));
    const widths = share(
      width,
      shards.map((shard) => this.shardWidth(shard)),
      weights,
    );
    for (const [index, { top, bottom }] of shards.entries()) {
      for (const row of [top, bottom]) {
        let x = left + sum(widths.slice(0, index));
        for (const [at, cell] of share(
          widths[index],
          row.map((name) => this.widths[name]),
        ).entries()) {
          places.push([
            row[at],
            { x: x + cell / 2, y: 0, tags: row === top ? "above" : "below", tagWidth: cell - GAP },
          ]);
          x += cell;
        }
      }
    }
    return places;
  }

  /**
   * Places the nodes in two rows, or returns null if they do not fit.
   * @param {number[]} edges
   * @param {{ top: number, height: number, cards: number }} space
   */
  placeRows(edges, { top, height, cards }) {
    const places = this.shards.flatMap((shards, side) =>
      this.placeLine(shards, edges[side] + GAP, edges[side + 1] - edges[side] - 2 * GAP),
    );
    const heights = { channel: CHANNEL_MIN, cards, top: 0, bottom: 0 };
    // A node with nothing opposite can move inwards to make room for its tags.
    const lone = this.shards
      .flat()
      .flatMap(({ top, bottom }) => (top.length && bottom.length ? [] : [...top, ...bottom]));
    /**
     * @param {string} name
     * @param {Place} place
     */
    const tagHeight = (name, place) => TAG_PITCH * tagRows(this.nodes[name], place).length;
    for (const [name, place] of places) {
      const row = place.tags === "above" ? "top" : "bottom";
      heights[row] = Math.max(heights[row], tagHeight(name, place) - (lone.includes(name) ? 3 * TAG_PITCH : 0));
    }

    const edge = this.radius + RING_SPACE;
    let spare = height - top - 4 * edge - sum(Object.values(heights)) - 4;
    if (spare < 0) return null;
    for (const part of /** @type {const} */ (["channel", "cards", "top", "bottom"])) {
      if (part === "cards" && !cards && spare < RESERVED.cards) continue;
      const extra = Math.max(0, Math.min(spare, RESERVED[part] - heights[part]));
      heights[part] += extra;
      spare -= extra;
    }

    const channel = Math.min(CHANNEL_MAX, heights.channel + spare);
    const upper = top + (heights.channel + spare - channel) / 2 + heights.top + edge;
    const floor = height - heights.cards;
    for (const [name, place] of places) {
      const reach = tagHeight(name, place) + edge;
      place.y =
        place.tags === "above" ? Math.max(upper, top + reach) : Math.min(upper + 2 * edge + channel, floor - reach);
    }
    return { places, floor };
  }

  /**
   * Places the nodes in as many lines as they need, or returns null if they do not fit.
   * @param {number[]} edges
   * @param {{ top: number, height: number, cards: number }} space
   */
  placeGrid(edges, { top, height, cards }) {
    const floor = height - cards;
    const drop = this.hasReplicas ? 2 * this.radius + 7 : 0;
    const places = [];
    for (const [side, shards] of this.shards.entries()) {
      const width = edges[side + 1] - edges[side] - 2 * GAP;
      const widest = Math.max(...shards.map((shard) => this.shardWidth(shard)));
      const lines = Math.ceil(shards.length / Math.max(1, Math.floor(width / widest)));
      const columns = Math.ceil(shards.length / lines);
      const pitch = (floor - top) / lines;
      const spare = pitch - drop - 2 * this.radius - 16;
      if (spare < 0) return null;

      const offset = drop && drop / 2 + spare / 6;
      for (let line = 0; line < lines; line++) {
        const some = shards.slice(line * columns, (line + 1) * columns);
        for (const entry of this.placeLine(some, edges[side] + GAP, (width * some.length) / columns)) {
          entry[1].y = top + (line + 0.5) * pitch + (entry[1].tags === "above" ? -offset : offset);
          places.push(entry);
        }
      }
    }
    return { places, floor };
  }

  /**
   * @param {Size} size
   * @returns {Omit<Arrangement, "scale"> | null}
   */
  fit({ width, height }) {
    if (sum(this.sideNeeds) > width || this.cards.some((card) => card.width + GAP > width)) return null;

    const weights = this.shards.map((shards) => sum(shards.map(({ bottom }) => Math.max(1, bottom.length))) + 0.5);
    // The wall's label is left out if it would make the picture smaller.
    const labelled = this.labelWidths.map((label, side) => Math.max(this.sideNeeds[side], label + WALL_LABEL_ROOM));
    const hasWallLabel = this.sides.length === 2 && sum(labelled) <= width;
    const widths = share(width, hasWallLabel ? labelled : this.sideNeeds, weights);
    const edges = [...widths.map((_, side) => sum(widths.slice(0, side))), width];
    const { placed, tintHeight, hasFree } = this.placeCards(edges);
    const space = { top: this.labelWidths.length ? SIDE_LABEL_HEIGHT : 0, height, cards: heightOf(placed) };
    const rows = this.isDense ? this.placeGrid(edges, space) : this.placeRows(edges, space);
    if (!rows) return null;

    const { places, floor } = rows;
    const y = SIDE_LABEL_HEIGHT / 2;
    const regions = this.labelWidths.map((_, side) => ({
      areas: [{ x: edges[side], y: 0, width: widths[side], height: hasFree ? floor + tintHeight(side) : height }],
      label: { x: edges[side] + widths[side] / 2 + (hasWallLabel ? ((side - 0.5) * WALL_LABEL_WIDTH) / 2 : 0), y },
    }));
    return {
      width,
      height,
      floor,
      regions,
      radius: this.radius,
      places: Object.fromEntries(places),
      wallLabel: hasWallLabel ? { x: edges[1], y } : null,
      cards: placed.map((card) => ({ ...card, y: floor + card.y })),
    };
  }
}

/** @param {Rect[]} cards */
const heightOf = (cards) => Math.max(0, ...cards.map(({ y, height }) => y + height + 4));

/**
 * Centres cards between two edges, in as many rows as they need.
 * @param {SizedCard[]} cards
 * @param {number} left
 * @param {number} right
 * @param {number} top
 */
function flow(cards, left, right, top) {
  /** @type {(SizedCard & Rect)[]} */
  const placed = [];
  while (placed.length < cards.length) {
    const y = Math.max(top, heightOf(placed)) + GAP;
    const row = [];
    let used = 0;
    for (const card of cards.slice(placed.length)) {
      if (row.length && used + card.width + GAP > right - left) break;
      row.push({ ...card, x: used, y });
      used += card.width + GAP;
    }
    placed.push(...row.map((card) => ({ ...card, x: card.x + (left + right - used + GAP) / 2 })));
  }
  return placed;
}

/**
 * Returns the layout with the largest scale at which the scene fits into a size in pixels.
 * @param {Scene} scene
 * @param {Size} size
 * @param {Options} options
 * @returns {Arrangement}
 */
export function arrange(scene, { width, height }, options) {
  const arranger = new Arranger(scene, options);
  for (let scale = options.scale; scale > 0.001; scale *= SHRINK_FACTOR) {
    const layout = arranger.fit({ width: width / scale, height: height / scale });
    if (layout) return { ...layout, scale };
  }
  throw new Error(`the picture does not fit into ${width}x${height} pixels`);
}
