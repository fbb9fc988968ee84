// Computes the picture of one moment of a run.

import { listText } from "#web/picture/words.js";
import { CLIENT, nameAtPort, nameOf } from "#web/tour/names.js";
import { nodeAt } from "#web/tour/nodes.js";

/** @import { Call, Client, Link, Message, Picture, Side, Write } from "../picture/types.d.ts" */
/** @import { Run } from "./run.js" */
/** @import { BusMessage, ClientCall, Scene, Show } from "./types.d.ts" */

/**
 * @typedef {object} Moment
 * @property {Run} run
 * @property {number} at
 * @property {Show} show
 * @property {Scene} scene
 * @property {number} [target] The node that can be clicked.
 */

/**
 * @param {Show} show
 * @param {number[]} ends
 */
function isInFocus({ focus }, ...ends) {
  return focus === undefined || ends.includes(focus);
}

/**
 * @param {Moment} moment
 * @param {BusMessage} message
 * @returns {Pick<Message, "tone" | "lines">}
 */
function labelOf({ run, at, show }, message) {
  const { kind, from, to, epoch } = message;
  const failing = listText(message.failing.map(nameOf));
  if (kind === "fail") return { tone: "fail", lines: [`${failing} is FAIL`] };
  if (kind === "auth-req") return { tone: "vote", lines: [`vote for ${nameOf(from)}?`] };
  if (kind === "auth-ack") return { tone: "vote", lines: [`✓ vote for ${nameOf(to)}`] };
  if (show.claims) return { tone: "vote", lines: [kind, `my epoch is ${epoch}`] };
  if (show.gossip && failing) return { tone: "pfail", lines: [`${kind} + gossip`, `I suspect ${failing}`] };

  // Arrows that meet at the focus have no room for a second line.
  const isOverdue = run.isStuck(message) && at >= run.landing(message);
  return { lines: isOverdue && show.focus === undefined ? [kind, "no reply"] : [kind] };
}

/**
 * @param {Moment} moment
 * @param {BusMessage} message
 * @returns {Message | null}
 */
function messageAt(moment, message) {
  const { run, at, show, scene } = moment;
  const { kind, from, to, sent, delivered } = message;
  if (at < sent || !isInFocus(show, from, to)) return null;

  const isStuck = run.isStuck(message);
  const landing = run.landing(message);
  const progress = Math.min(1, (at - sent) / (landing - sent));
  const shown = { kind, from: nameOf(from), to: nameOf(to), isStuck, progress };
  if (scene.messages?.includes(message)) {
    return { ...shown, ...labelOf(moment, message), delivered: isStuck ? undefined : landing };
  }
  if (!show.traffic) return null;
  if (progress < 1) return shown;

  // A message that was held up by a fault travels again just before it is delivered.
  if (delivered === null || at >= delivered || delivered - at >= run.latency) return null;
  return { ...shown, isStuck: false, progress: 1 - (delivered - at) / run.latency };
}

/** @param {Moment} moment */
function linksAt({ run, at, show }) {
  /** @type {Link[]} */
  const links = [];
  for (const from of run.nodes) {
    for (const to of run.nodes.slice(from + 1)) {
      if (!isInFocus(show, from, to)) continue;
      links.push({ from: nameOf(from), to: nameOf(to), cut: run.isCut(from, to, at) ? "both" : undefined });
    }
  }
  return links;
}

/**
 * Returns the client's side and the other side, if the network is partitioned.
 * @param {Moment} moment
 * @returns {Side[]}
 */
function sidesAt({ run, at }) {
  const far = run.unreachable;
  const near = run.nodes.filter((node) => !far.includes(node));
  if (!far.length || !near.every((from) => far.every((to) => run.isCut(from, to, at)))) return [];

  /** @param {number} node */
  const isReplaced = (node) => {
    const { slots, epoch } = run.state(node, at);
    const newer = run.nodes.map((other) => run.state(other, at)).filter((other) => other.epoch > epoch);
    return slots.length > 0 && newer.some((other) => `${other.slots}` === `${slots}`);
  };
  const sides = [near, far].map((nodes) => ({
    members: nodes.map(nameOf),
    masters: nodes.filter((node) => run.state(node, at).slots.length > 0).length,
    total: run.state(nodes[0], at).masters,
    replaced: nodes.filter(isReplaced).length,
  }));
  sides[0].members.push(CLIENT);
  return sides;
}

/**
 * @param {Moment} moment
 * @param {ClientCall} call
 * @returns {Call}
 */
function callAt({ at }, { port, command, reply }) {
  const call = { to: nameAtPort(port), command };
  if (at < reply.at || reply.text === null) return call;
  if (!reply.error) return { ...call, reply: reply.text };

  // An error is shortened to its code. A redirection also keeps its slot, and names the node.
  const [code, slot, address] = reply.text.split(" ");
  if (code !== "ASK" && code !== "MOVED") return { ...call, reply: code, isError: true };
  return { ...call, reply: `${code} ${slot} ${nameAtPort(Number(address.split(":")[1]))}`, isError: true };
}

/**
 * Returns the state of a write. No step shows a write that a later one has overwritten.
 * @param {Moment} moment
 * @param {ClientCall} call
 * @returns {Write | undefined}
 */
function writeAt({ run, at }, { command, reply }) {
  const [name, , value] = command.split(" ");
  if (name !== "SET" || at < reply.at) return undefined;

  const holders = run.nodes.filter((node) => run.value(node, at) === value).map(nameOf);
  if (reply.error) return { state: "refused", holders };
  if (!holders.length) return { state: "lost", holders };
  return { state: holders.length > 1 ? "copied" : "uncopied", holders };
}

/**
 * @param {Moment} moment
 * @returns {Client[]}
 */
function clientsAt(moment) {
  if (!moment.scene.calls) return [];

  const calls = moment.scene.calls.filter(({ sent }) => sent <= moment.at);
  const last = calls.at(-1);
  return [{ name: CLIENT, calls: calls.map((call) => callAt(moment, call)), write: last && writeAt(moment, last) }];
}

/**
 * @param {Moment} moment
 * @returns {Picture}
 */
export function pictureAt(moment) {
  return {
    nodes: moment.run.nodes.map((node) => nodeAt(moment, node)),
    links: linksAt(moment),
    messages: moment.run.messages.flatMap((message) => messageAt(moment, message) ?? []),
    sides: sidesAt(moment),
    clients: clientsAt(moment),
  };
}
