// Names the milestones above the timeline. The names share one row and move aside for each other, with a line from
// each name to its milestone. If they do not all fit, the row shows the names around the current moment.

import { shape } from "#web/picture/shapes.js";
import { element, find, part } from "#web/viewer/dom.js";
import { firstWhere } from "#web/viewer/util.js";

/** @import { Marker } from "./timeline.js" */
/** @typedef {{ button: HTMLElement, at: number, width: number, x: number }} Name */
/** @typedef {{ widths: number[], width: number, left: number }} Block */

/** In a row that cannot hold all names, a name may be this many rem away from its milestone. */
const SHIFT_MAX = 8;

/**
 * Returns the left edge of each name, or null if they do not fit. Names that would overlap form a block, which is
 * centred on its milestones.
 * @param {Name[]} names
 * @param {number} end
 */
function spread(names, end) {
  /** @param {Block} block */
  const start = ({ left, width }) => Math.max(0, Math.min(left, end - width));
  /** @type {Block[]} */
  const blocks = [];
  for (const { x, width } of names) {
    let block = { widths: [width], width, left: x - width / 2 };
    for (let before = blocks.at(-1); before && start(before) + before.width > start(block); before = blocks.at(-1)) {
      blocks.pop();
      const widths = [...before.widths, ...block.widths];
      const sum = before.left * before.widths.length + (block.left - before.width) * block.widths.length;
      block = { widths, width: before.width + block.width, left: sum / widths.length };
    }
    if (block.width > end) return null;
    blocks.push(block);
  }
  return blocks.flatMap((block) => {
    let right = start(block);
    return block.widths.map((width) => (right += width) - width);
  });
}

export class MilestoneNames {
  /** Identifies the current arrangement, which only changes when the clock passes a milestone. */
  arrangement = "";
  row = { unit: 0, top: 0, end: 0 };

  /**
   * @param {HTMLElement} root
   * @param {Marker[]} markers
   */
  constructor(root, markers) {
    this.leaders = find(root, ".leaders", SVGElement);
    /** @type {Name[]} */
    this.names = markers.map(({ at, text, jump }) => {
      const button = element("button", { title: `Jump to: ${text}` }, text);
      button.addEventListener("click", jump);
      return { button, at, width: 0, x: 0 };
    });
    part(root, ".names").replaceChildren(...this.names.map(({ button }) => button));
  }

  /**
   * @param {(at: number) => number} xOf
   * @param {MilestoneNames["row"]} row
   */
  measure(xOf, row) {
    this.row = row;
    this.arrangement = "";
    for (const { button } of this.names) button.hidden = false;
    for (const name of this.names) {
      name.width = name.button.offsetWidth + 2;
      name.x = xOf(name.at);
    }
  }

  /**
   * Returns as many of the names around `names[current]` as fit.
   * @param {Name[]} names
   * @param {number} current
   */
  around(names, current) {
    const { unit, end } = this.row;
    if (spread(names, end)) return names;

    /** @param {Name[]} some */
    const fits = (some) =>
      spread(some, end)?.every((left, at) => Math.abs(left + some[at].width / 2 - some[at].x) <= SHIFT_MAX * unit);
    let from = current;
    let to = current + 1;
    for (let size = 0; size < to - from;) {
      size = to - from;
      if (from > 0 && fits(names.slice(from - 1, to))) from -= 1;
      if (to < names.length && fits(names.slice(from, to + 1))) to += 1;
    }
    return names.slice(from, to);
  }

  /**
   * Arranges the names for a time. Milestones after `seen` stay hidden.
   * @param {number} now
   * @param {number} seen
   */
  place(now, seen) {
    const [passed, known] = [now, seen].map((limit) => firstWhere(this.names, ({ at }) => at > limit));
    if (this.arrangement === `${passed} ${known}`) return;
    this.arrangement = `${passed} ${known}`;

    const { unit, top, end } = this.row;
    const shown = this.around(this.names.slice(0, known), Math.max(0, passed - 1));
    const lefts = spread(shown, end) ?? [0];
    for (const name of this.names) name.button.hidden = !shown.includes(name);
    const leaders = shown.map(({ button, width, x }, at) => {
      button.style.left = `${lefts[at]}px`;
      const margin = Math.min(width / 2, unit);
      const from = Math.max(lefts[at] + margin, Math.min(x, lefts[at] + width - margin));
      return shape("path", { d: `M${from} ${1.1 * unit}C${from} ${top} ${x} ${1.1 * unit} ${x} ${top}` });
    });
    this.leaders.replaceChildren(...leaders);
  }
}
