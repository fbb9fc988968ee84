// The tour's names for nodes, and its format for times.

export const A = 0;
export const B = 1;
export const C = 2;
export const D = 3;
export const CLIENT = "Client";

const FIRST_PORT = 7000;

/** @param {number} node */
export function nameOf(node) {
  return "ABCD"[node];
}

/** @param {number} port */
export function nameAtPort(port) {
  return nameOf(port - FIRST_PORT);
}

/** @param {number} micros */
export function seconds(micros) {
  return `${Number((micros / 1e6).toFixed(1))}\u00a0s`;
}
