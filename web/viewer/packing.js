// Decodes the compact form in which `src/page/packing.rs` stores a large run.

/** @import { PackedRun, RunData, RunEvent } from "./format.d.ts" */

/**
 * @param {RunData | PackedRun} data
 * @returns {RunData}
 */
export function unpack(data) {
  if (!("packed" in data)) return data;

  const { packed, ...rest } = data;
  const events = [];
  for (const [at, shape, node, peers] of packed.batches) {
    const event = node === null ? { at, ...packed.shapes[shape] } : { at, node, ...packed.shapes[shape] };
    if (!peers.length) events.push(event);
    for (const about of peers) events.push({ about, ...event });
  }
  return {
    ...rest,
    events: /** @type {RunEvent[]} */ (events),
    log: packed.lines.map(([at, node, level, text]) => [at, node, level, packed.texts[text]]),
  };
}
