// The failure detection matrix. Each row shows one node's view of its peers. In a large cluster, nodes with identical
// views share a row.

import { element } from "#web/viewer/dom.js";
import { named } from "#web/viewer/run.js";
import { nodeLabels } from "#web/viewer/scene.js";

/** @import { Run } from "./run.js" */
/** @import { State } from "./state.js" */

/** Above this many nodes, rows are grouped and columns are limited to nodes that are flagged during the run. */
export const MATRIX_MAX = 12;

/** Grouped rows are sorted by the weight of their cells. */
const CELLS = {
  well: { sign: "", verb: "has no failure flag for", weight: 0 },
  silent: { sign: "…", verb: "is waiting for a pong from", weight: 10 },
  suspect: { sign: "?", verb: "has PFAIL set for", weight: 1000 },
  fail: { sign: "✕", verb: "has FAIL set for", weight: 100 },
  unknown: { sign: "–", verb: "does not know", weight: 0 },
  gone: { sign: "", verb: "", weight: 1 },
  self: { sign: "", verb: "", weight: 0 },
};

/** @typedef {{ kind: keyof typeof CELLS, about: number, isBlocked: boolean }} Cell */
/** @typedef {{ nodes: number[], cells: Cell[] }} Row */

/**
 * @param {State} state
 * @param {number} node
 * @param {number} about
 * @param {boolean} isShared
 * @returns {Cell}
 */
function cellOf(state, node, about, isShared) {
  if (!state.nodes[node].up) return { kind: "gone", about, isBlocked: false };
  // With a `self` cell, no two nodes could share a row.
  if (node === about) return { kind: isShared ? "well" : "self", about, isBlocked: false };

  const { known, health } = state.peer({ node, about });
  return { kind: known ? health : "unknown", about, isBlocked: state.network.isCut(about, node) };
}

/**
 * @param {Run} run
 * @param {Row} row
 */
function drawRow(run, { nodes, cells }) {
  const names = run.list(nodes, 1);
  const drawn = cells.map(({ kind, about, isBlocked }) => {
    const { sign, verb } = CELLS[kind];
    if (!verb) return element("td", { class: kind });

    const title = `${names} ${verb} ${run.name(about)}${isBlocked ? " (traffic from it is blocked)" : ""}`;
    return element("td", { "class": isBlocked ? `${kind} unheard` : kind, title, "aria-label": title }, sign);
  });
  return element("tr", { title: nodes.map(run.name).join(" ") }, element("th", { scope: "row" }, names), ...drawn);
}

/** @param {State} state */
export function drawMatrix(state) {
  const { run } = state;
  const isGrouped = run.members.length > MATRIX_MAX;
  let subjects = run.members;
  if (isGrouped) {
    const flagged = named(
      run.events.filter(({ is }) => is === "suspect" || is === "fail"),
      "about",
    );
    subjects = subjects.filter((node) => flagged.includes(node)).slice(0, MATRIX_MAX);
  }

  /** @type {Map<string | number, Row>} */
  const views = new Map();
  for (const node of run.members) {
    const cells = subjects.map((about) => cellOf(state, node, about, isGrouped));
    const key = isGrouped ? JSON.stringify(cells) : node;
    views.set(key, { cells, nodes: [...(views.get(key)?.nodes ?? []), node] });
  }
  const rows = [...views.values()];
  /** @param {Row} row */
  const weight = ({ cells }) => cells.reduce((sum, { kind }) => sum + CELLS[kind].weight, 0);
  if (isGrouped) rows.sort((a, b) => weight(b) - weight(a));

  const isWide = subjects.length > 6;
  const labels = nodeLabels(run);
  const heads = subjects.map((about) => {
    const title = run.name(about);
    return element("th", { "scope": "col", title, "aria-label": title }, labels[about].slice(isWide ? -3 : 0));
  });
  return element(
    "table",
    { class: isWide ? "small" : "" },
    element("thead", {}, element("tr", {}, element("td"), ...heads)),
    element("tbody", {}, ...rows.map((row) => drawRow(run, row))),
  );
}
