// The phrases that the drawing and the text description share.

/** @import { Key, Meter, Node, Opinion, Side, Write } from "./types.d.ts" */

export const FLAGS = { ok: "ok", pfail: "PFAIL", fail: "FAIL" };
export const SIGNS = { ok: "✓", pfail: "?", fail: "✕" };

const TRUTHS = {
  running: "is running",
  crashed: "has crashed",
  frozen: "is frozen",
  hidden: "is hidden",
  unstarted: "has never run",
};
const LIST = new Intl.ListFormat("en-GB");
/** The drawing replaces a longer list of nodes with a count. */
const NAMED_MAX = 2;

/** @param {string[]} names */
export function listText(names) {
  return LIST.format(names);
}

/** @param {string[]} names */
function shortListText(names) {
  return names.length > NAMED_MAX ? `${names.length} nodes` : listText(names);
}

/** @param {Node} node */
export function truthText({ name, process, word }) {
  return word ? `${name}: ${word}` : `${name} ${TRUTHS[process]}`;
}

/**
 * Returns the words before an opinion's flag, such as "B and C are".
 * @param {Opinion} opinion
 */
export function subjectText({ about }, format = shortListText) {
  return `${format(about)} ${about.length === 1 ? "is" : "are"}`;
}

/** @param {Meter} meter */
export function countText({ members, masters, quorum }) {
  return `${members.length} of ${masters}, quorum ${members.length < quorum ? `is ${quorum}` : "reached"}`;
}

/** @param {Key} key */
export function keyText({ name, value }) {
  return `${name} = ${value}`;
}

/** @param {Side} side */
export function isMajority({ masters, total }) {
  return 2 * masters > total;
}

/** @param {Side} side */
export function sideText(side) {
  const { masters, total, replaced } = side;
  let kind = isMajority(side) ? "majority" : "minority";
  if (2 * masters === total) kind = "no majority";

  const count = `${masters} of ${total} ${total === 1 ? "master" : "masters"}`;
  if (!replaced) return `${kind}: ${count}`;

  // A replaced master and its successor both count themselves, so the plain counts would not add up.
  if (replaced < masters || isMajority(side)) return `${kind}: ${masters} of ${total}, ${replaced} replaced`;
  return `${kind}: ${replaced} replaced ${replaced === 1 ? "master" : "masters"}`;
}

/** @param {Write} write */
export function writeText({ state, holders }) {
  const texts = {
    uncopied: `not safe: only on ${shortListText(holders)}`,
    copied: `copied: on ${shortListText(holders)}`,
    refused: "refused: not written",
    lost: "acknowledged, but lost",
  };
  return texts[state];
}
