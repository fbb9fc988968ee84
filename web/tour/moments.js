// The events of a failover from A to D, which several chapters show.

import { A, B, C, D } from "#web/tour/names.js";

/** @import { Run } from "./run.js" */

export const OTHERS = [B, C, D];

/** @param {Run} run */
export function unansweredPings(run) {
  return OTHERS.map((node) => run.unansweredPing(node, A));
}

/** @param {Run} run */
export function mastersSuspect(run) {
  return Math.max(run.whenFlags(B, A, "pfail"), run.whenFlags(C, A, "pfail"));
}

/** @param {Run} run */
export function promotion(run) {
  return run.when(D, ({ slots }) => slots.length > 0);
}

/** @param {Run} run */
export function demotion(run) {
  return run.when(A, ({ master }) => master === D);
}

/** @param {Run} run */
export function recovery(run) {
  return Math.max(demotion(run), ...OTHERS.map((node) => run.whenFlags(node, A, "ok", promotion(run))));
}
