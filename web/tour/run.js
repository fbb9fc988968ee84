// Looks up states and messages in the reply to a `tour` request. Nodes are indices, and times are
// in microseconds. A lookup throws if the run has no such event.

import { nameOf } from "#web/tour/names.js";

/** @import { Flag } from "../picture/types.d.ts" */
/** @import { BusMessage, Reply, State } from "./types.d.ts" */
/** @typedef {{ kind?: string, from?: number, to?: number }} Filter */

/**
 * @template T
 * @param {T | null | undefined} found
 * @param {string} description
 */
function required(found, description) {
  if (found === undefined || found === null) throw new Error(`the run has no ${description}`);
  return found;
}

/**
 * Returns the time of the last delivery up to `until`, or 0.
 * @param {BusMessage[]} messages
 */
export function lastArrival(messages, until = Infinity) {
  return Math.max(0, ...messages.map(({ delivered }) => delivered ?? 0).filter((time) => time <= until));
}

export class Run {
  #reply;

  /** @param {Reply} reply */
  constructor(reply) {
    this.#reply = reply;
    this.nodes = [...reply.nodes.keys()];
    this.timeout = reply.timeout;
    this.latency = reply.latency;
    this.messages = reply.messages;
    this.calls = reply.calls;
    this.key = reply.key;
    this.unreachable = reply.unreachable;
  }

  /**
   * @param {number} node
   * @param {number} at
   */
  state(node, at) {
    const found = this.#reply.nodes[node].findLast(([since]) => since <= at);
    return required(found, `state of ${nameOf(node)} at ${at}`)[1];
  }

  /**
   * Returns the first time after `after` at which the node changes to a matching state.
   * @param {number} node
   * @param {(state: State) => boolean} matches
   */
  when(node, matches, after = 0) {
    const found = this.#reply.nodes[node].find(([since, state]) => since > after && matches(state));
    return required(found, `state of ${nameOf(node)} that matches ${matches}`)[0];
  }

  /**
   * @param {number} node
   * @param {number} about
   * @param {Flag} flag
   */
  whenFlags(node, about, flag, after = 0) {
    return this.when(node, ({ flags }) => flags[about] === flag, after);
  }

  /** @param {number} node */
  whenStops(node) {
    return this.when(node, ({ process }) => process !== "running", this.messages[0].sent);
  }

  whenCut() {
    return required(this.#reply.cuts[0], "cut")[0];
  }

  whenHealed() {
    return required(this.#reply.healed, "end of a cut");
  }

  /**
   * @param {number} from
   * @param {number} to
   * @param {number} at
   */
  isCut(from, to, at) {
    if (at >= (this.#reply.healed ?? Infinity)) return false;
    return this.#reply.cuts.some(([since, sender, receiver]) => since <= at && sender === from && receiver === to);
  }

  /**
   * Returns the value of the run's key on a node, or null.
   * @param {number} node
   * @param {number} at
   */
  value(node, at) {
    return this.#reply.values.findLast((change) => change.node === node && change.at <= at)?.value ?? null;
  }

  /** @param {number} node */
  whenValueChanges(node, after = 0) {
    const found = this.#reply.values.find((change) => change.node === node && change.at > after);
    return required(found, `change of the key on ${nameOf(node)}`).at;
  }

  /** @param {string} prefix */
  commands(prefix) {
    return this.calls.filter(({ command }) => command.startsWith(prefix));
  }

  /** @param {Filter} filter */
  all({ kind, from, to }) {
    return this.messages
      .filter((message) => kind === undefined || message.kind === kind)
      .filter((message) => from === undefined || message.from === from)
      .filter((message) => to === undefined || message.to === to);
  }

  /**
   * @param {Filter} filter
   * @param {(message: BusMessage) => boolean} matches
   */
  first(filter, matches = () => true) {
    return required(this.all(filter).find(matches), `message that matches ${JSON.stringify(filter)}`);
  }

  /** @param {BusMessage} ping */
  pong(ping) {
    return this.first({ kind: "pong", from: ping.to, to: ping.from }, ({ sent }) => sent >= this.landing(ping));
  }

  /**
   * Returns the last message that a node has read by time `at`, which caused any change at `at`.
   * @param {number} to
   * @param {number} at
   */
  lastRead(to, at) {
    const messages = this.all({ to });
    const time = lastArrival(messages, at);
    return required(messages.findLast(({ delivered }) => delivered === time), `message to ${nameOf(to)}`);
  }

  /**
   * Returns the time at which a message arrives, or by which it should have arrived.
   * @param {BusMessage} message
   */
  landing({ sent, delivered }) {
    return delivered === null || delivered - sent > 2 * this.latency ? sent + this.latency : delivered;
  }

  /**
   * Returns true if the message is lost, or arrives only after a fault has ended.
   * @param {BusMessage} message
   */
  isStuck(message) {
    return this.landing(message) !== message.delivered;
  }

  /**
   * @param {number} from
   * @param {number} to
   */
  unansweredPing(from, to) {
    return this.first({ kind: "ping", from, to }, (ping) => this.isStuck(ping));
  }

  /**
   * Returns how long a node has waited for a pong, or null if no ping is pending. As in Redis, any
   * message from the peer restarts the wait.
   * @param {number} node
   * @param {number} about
   * @param {number} at
   */
  waited(node, about, at) {
    const answered = lastArrival(this.all({ kind: "pong", from: about, to: node }), at);
    const ping = this.all({ kind: "ping", from: node, to: about }).find(({ sent }) => sent > answered && sent <= at);
    if (!ping) return null;
    return at - Math.max(ping.sent, lastArrival(this.all({ from: about, to: node }), at));
  }
}
