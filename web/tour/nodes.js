// Computes what the picture shows about each node.

import { listText } from "#web/picture/words.js";
import { A, B, nameOf, seconds } from "#web/tour/names.js";

/** @import { Node, Opinion } from "../picture/types.d.ts" */
/** @import { Moment } from "./picture.js" */
/** @import { State } from "./types.d.ts" */

/** @param {number} node */
function subjectOf(node) {
  return node === A ? B : A;
}

/**
 * Returns the time on a node's timer, or null if it shows none.
 * @param {Moment} moment
 * @param {number} node
 */
function timerOf({ run, at, show }, node) {
  const about = subjectOf(node);
  if (!show.timers?.includes(node) || run.state(node, at).flags[about] === "fail") return null;
  return run.waited(node, about, at);
}

/**
 * @param {Moment} moment
 * @param {number} node
 * @returns {Opinion}
 */
function opinionOf(moment, node) {
  const { run, at, show } = moment;
  const { flags, votes, reporters, masters, quorum } = run.state(node, at);
  const about = subjectOf(node);
  const flag = flags[about];

  // One card covers all the unreachable peers that have the same flag.
  const peers = run.nodes.filter((peer) => peer === about || (run.isCut(node, peer, at) && flags[peer] === flag));
  const opinion = { about: peers.map(nameOf), flag };

  if (show.votes?.includes(node)) {
    return { ...opinion, meter: { label: "Votes", members: votes.map(nameOf), masters, quorum } };
  }
  if (show.quorums?.includes(node)) {
    return { ...opinion, meter: { label: "Reports", members: reporters[about].map(nameOf), masters, quorum } };
  }

  const senders = reporters[about].filter((reporter) => reporter !== node);
  if (show.reports?.includes(node) && senders.length) {
    return { ...opinion, note: `has a report from ${listText(senders.map(nameOf))}` };
  }
  if (!show.timers?.includes(node)) return opinion;

  const waited = timerOf(moment, node);
  if (waited === null) return { ...opinion, note: "" };
  if (flag !== "ok") return { ...opinion, note: `no pong within ${seconds(run.timeout)}` };
  return { ...opinion, note: `timer: ${(waited / 1e6).toFixed(1)} s of ${seconds(run.timeout)}` };
}

/**
 * @param {State} state
 * @param {number} slot
 * @returns {Partial<Node>}
 */
function slotTags({ slots, migrating, importing }, slot) {
  /** @type {Partial<Node>} */
  const tags = { isContested: true };
  if (slots.some(([first, last]) => first <= slot && slot <= last)) tags.data = `owns slot ${slot}`;
  if (migrating.includes(slot)) tags.badges = [{ text: `migrating ${slot}`, tone: "vote" }];
  if (importing.includes(slot)) tags.badges = [{ text: `importing ${slot}`, tone: "vote" }];
  return tags;
}

/**
 * @param {Moment} moment
 * @param {number} node
 * @returns {Node}
 */
export function nodeAt(moment, node) {
  const { run, at, show, scene, target } = moment;
  const name = nameOf(node);
  if (show.hidden === node) return { name, process: "hidden" };

  const state = run.state(node, at);
  const isMaster = state.master === null;
  /** @type {Node} */
  const shown = { name, process: state.process, hasTruth: show.truth && node === A, isClickable: node === target };
  if (show.roles) shown.role = isMaster ? "master" : "replica";
  if (show.epochs?.includes(node) && isMaster) shown.epoch = state.epoch;

  if (scene.slot !== undefined) Object.assign(shown, slotTags(state, scene.slot));
  if (show.slots?.includes(node)) {
    const { slots } = run.state(state.master ?? node, at);
    shown.data = `${isMaster ? "slots" : "copy of"} ${slots.map((range) => range.join("–")).join(", ")}`;
    // The data of A and its replica is highlighted, because only this data changes its master.
    shown.isContested = slots[0]?.[0] === 0;
  }

  const value = run.value(node, at);
  if (run.key && value !== null) {
    const differs = run.nodes.some((other) => (run.value(other, at) ?? value) !== value);
    // All writes go to A, so its value is the one that has not been copied.
    shown.keys = [{ name: run.key, value, tone: differs && node === A ? "pfail" : "plain" }];
  }

  if (state.process === "running" && show.opinions?.includes(node)) {
    shown.opinions = [opinionOf(moment, node)];
    const waited = timerOf(moment, node);
    if (waited !== null) shown.timer = Math.min(1, waited / run.timeout);
  }
  return shown;
}
