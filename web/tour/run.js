// Looks up states and messages in the reply to a `tour` request. Nodes are indices, and times are
// in microseconds. A lookup throws if the run has no such event.

const tourName = (node) => "ABCD"[node];
const tourSeconds = (us) => `${Number((us / 1e6).toFixed(1))}\u00a0s`;
const tourSlots = (slots) => slots.map(([first, last]) => `${first}–${last}`).join(", ");

class TourRun {
  constructor(reply) {
    if (reply.mistakes) throw new Error(reply.mistakes[0].message);
    Object.assign(this, reply);
  }

  state(node, at) {
    return this.nodes[node].findLast(([since]) => since <= at)[1];
  }

  // Returns the first time after `after` at which the node changes to a matching state.
  when(node, matches, after = 0) {
    const found = this.nodes[node].find(([since, state]) => since > after && matches(state));
    if (!found) throw new Error(`node ${tourName(node)} never reaches the state ${matches}`);
    return found[0];
  }

  whenFlags(node, about, flag, after) {
    return this.when(node, ({ flags }) => flags[about] === flag, after);
  }

  whenStops(node) {
    return this.when(node, ({ process }) => process !== "running", this.messages[0].sent);
  }

  // Returns the messages that have the given field values, such as `{ kind: "ping", from: 1 }`.
  all(fields) {
    return this.messages.filter((message) => Object.entries(fields).every(([name, is]) => message[name] === is));
  }

  first(fields, matches = () => true) {
    const found = this.all(fields).find(matches);
    if (!found) throw new Error(`no message matches ${JSON.stringify(fields)}`);
    return found;
  }

  // Returns the pong that answers a ping.
  pong({ from, to, delivered }) {
    return this.first({ kind: "pong", from: to, to: from }, ({ sent }) => sent >= delivered);
  }

  // Returns the last message that a node has read by time `at`, which caused any change at `at`.
  lastRead(to, at) {
    const read = this.all({ to }).filter(({ delivered }) => delivered !== null && delivered <= at);
    return read.reduce((last, message) => (message.delivered >= last.delivered ? message : last));
  }

  // Returns true if the message is lost, or arrives only after a fault has ended.
  isStuck({ sent, delivered }) {
    return delivered === null || delivered - sent > 2 * this.latency;
  }

  // Returns the time at which a message arrives, or by which it should have arrived.
  landing(message) {
    return this.isStuck(message) ? message.sent + this.latency : message.delivered;
  }

  unansweredPing(from, to) {
    return this.first({ kind: "ping", from, to }, (ping) => this.isStuck(ping));
  }

  // Returns how long a node has waited for a pong, or null if no ping is pending. As in Redis, any
  // message from the peer restarts the wait.
  waited(node, about, at) {
    const lastOf = (messages) => Math.max(0, ...messages.map(({ delivered }) => (delivered <= at ? delivered : 0)));
    const answered = lastOf(this.all({ kind: "pong", from: about, to: node }));
    const ping = this.all({ kind: "ping", from: node, to: about }).find(({ sent }) => sent > answered && sent <= at);
    return ping ? at - Math.max(ping.sent, lastOf(this.all({ from: about, to: node }))) : null;
  }

  // Returns the masters that count towards a node's quorum for marking `about` as FAIL.
  reporters(node, about, at) {
    return this.state(node, at).reporters[about];
  }

  // Returns the number of masters in a node's view, and the size of a majority.
  majority(node, at) {
    const { masters, quorum } = this.state(node, at);
    return { masters, quorum };
  }
}
