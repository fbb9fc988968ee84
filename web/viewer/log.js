// Formats the log of one node.

import { element } from "#web/viewer/dom.js";

/** @import { State } from "./state.js" */
/** @import { Step } from "./headline.js" */

/** The maximum number of lines. A real server's crash report needs more room. */
const LINES_MAX = { model: 200, real: 1000 };

/**
 * Returns the node's log so far, highlighting the lines written during the current step.
 * @param {State} state
 * @param {number} node
 * @param {Step | undefined} step
 */
export function logLines({ run, applied, time }, node, step) {
  // Several steps can share a timestamp. The lines with that timestamp wait for the node's last one.
  const isPending = run.events.slice(applied, run.countAt(time)).some((event) => event.node === node);
  const lines = run.data.log.filter(([at, owner]) => owner === node && (at < time || (at === time && !isPending)));
  if (!lines.length) return [`${run.name(node)} has not logged anything yet.`];

  // Names are easier to tell apart than IDs.
  const names = new Map(run.data.nodes.map(({ id, name }) => [id, name]));
  return lines.slice(-LINES_MAX[run.data.real ? "real" : "model"]).map(([at, , level, text]) => {
    const isOfStep = step && at >= step.events[0].at && at <= step.at;
    const readable = text.replace(/\b[0-9a-f]{40}\b/g, (id) => names.get(id) ?? `${id.slice(0, 8)}…`);
    return element("div", isOfStep ? { class: "now" } : {}, `${run.clockAt(at)} ${level} ${readable}`);
  });
}
