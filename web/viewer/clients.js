// Describes the clients and the safety of their writes. Nothing here uses events after the displayed moment.

import { clip } from "#web/picture/cards.js";
import { lacksMajority, rivalsOf } from "#web/viewer/sides.js";
import { overlap } from "#web/viewer/slots.js";
import { firstWhere, plural } from "#web/viewer/util.js";

/** @import { ClientCard, Verdict } from "../picture/cards.js" */
/** @import { Request, Write, WriteState, Writer } from "./format.d.ts" */
/** @import { NetworkSide } from "./sides.js" */
/** @import { State } from "./state.js" */
/** @typedef {{ state: State, sides: NetworkSide[], label: (node: number) => string, isBrief: boolean }} Context */

/** A reply keeps its arrow for this many microseconds. */
const ARROW_TIME = 1_500_000;
/** The number of recent requests whose writes are followed. */
const REQUESTS_MAX = 50;
/** A verdict names a write with at most this many characters. */
const NAME_MAX = 20;

/** @param {number} count */
const writesText = (count) => `${count.toLocaleString("en")} ${plural(count, "write", "writes")}`;

/**
 * Returns the side of a client, or -1 if it is on none, and a note on its location.
 * @param {Context} context
 * @param {number | null} beside
 */
function locate({ state, sides, label }, beside) {
  const { network, run } = state;
  if (beside !== null) {
    const side = sides.length > 1 ? sides.findIndex(({ nodes }) => nodes.includes(beside)) : -1;
    return { side, note: `beside ${label(beside)}` };
  }

  const cut = run.members.filter((node) => !network.connects(network.clients, node));
  if (!cut.length) return { side: -1, note: ["", "", "reaches both sides"][sides.length] ?? "reaches all sides" };

  const reached = sides.filter(({ nodes }) => nodes.some((node) => !cut.includes(node)));
  const side = sides.length > 1 && reached.length === 1 ? sides.indexOf(reached[0]) : -1;
  return { side, note: `cut off from ${cut.length === 1 ? label(cut[0]) : `${cut.length} nodes`}` };
}

/**
 * Returns the running masters that claim a slot, or any slot, starting with the highest epoch.
 * @param {State} state
 * @param {number | null} slot
 */
function claimants(state, slot) {
  const nodes = state.running().filter((node) => overlap(state.ownSlots(node), [[slot ?? 0, slot ?? Infinity]]));
  return nodes.sort((a, b) => state.own(b).epoch - state.own(a).epoch);
}

/**
 * Returns the reason why a master may lose the writes that it accepts now, or an empty string.
 * @param {Context} context
 * @param {number} master
 */
function riskAt({ state, sides }, master) {
  if (rivalsOf(state, master).some((rival) => state.own(rival).epoch > state.own(master).epoch)) return "was replaced";
  if (lacksMajority(sides, master)) return "has no majority";

  const replicas = state.running().filter((node) => state.own(node).master === master);
  return replicas.some((replica) => state.network.isCut(master, replica)) ? "is cut from a replica" : "";
}

/**
 * @param {Context} context
 * @param {Writer} writer
 * @returns {ClientCard | null}
 */
function workloadCard(context, { name, beside, slot, switches }) {
  const { state, label } = context;
  const isRunning = switches.findLast(([at]) => at <= state.time)?.[1];
  if (isRunning === undefined) return null;

  const outages = state.run.data.workloads.filter((other) => other.name === name).flatMap(({ outages }) => outages);
  const isFailing = outages.some(([from, to, isOver]) => from <= state.time && (state.time < to || !isOver));
  const reached = claimants(state, slot).filter((node) =>
    state.network.connects(beside ?? state.network.clients, node),
  );
  const risky = isRunning ? reached.find((node) => state.nodes[node].ok && riskAt(context, node)) : undefined;

  /** @type {Verdict[]} */
  const verdicts = [];
  const lost = state.lost.get(name);
  if (lost) verdicts.push({ tone: "fail", text: `✕ ${writesText(lost)} lost` });
  const missing = state.missing.get(name);
  if (missing) verdicts.push({ tone: "pfail", text: `! new master lacks ${writesText(missing)}` });
  if (risky !== undefined) {
    verdicts.push({ tone: "pfail", text: `! not safe: ${label(risky)} ${riskAt(context, risky)}` });
  }

  let line = "keeps writing";
  if (isFailing) line = slot === null ? "some writes fail" : "writes fail";
  if (!isRunning) line = "stopped";
  // The run does not record where each write goes, so an arrow needs a single possible master.
  const to = isRunning && reached.length === 1 ? label(reached[0]) : undefined;
  return {
    name: `client “${name}”`,
    ...locate(context, beside),
    reply: line,
    isError: isRunning && isFailing,
    to,
    verdicts,
  };
}

/**
 * Puts the engine's state of a write into words. A higher `severity` is worse.
 * @param {Context} context
 * @param {Write} write
 * @param {WriteState} current
 * @returns {(Verdict & { severity: number }) | null}
 */
function safetyVerdict({ sides, label }, write, current) {
  const name = clip(write.text, NAME_MAX);
  /**
   * @param {number} severity
   * @param {string} risk
   */
  const unsafe = (severity, risk) => ({
    severity,
    tone: /** @type {const} */ ("pfail"),
    text: `! ${name} not safe: ${risk}`,
  });
  if (current.is === "missing") {
    // The new master may have acknowledged an equal command, so name the node that executed this one.
    const origin = current.master === write.node ? "its own" : `${label(write.node)}'s`;
    const text = `! not safe: ${label(current.master)} lacks ${origin} ${name}`;
    return { severity: 2, tone: "pfail", text };
  }
  if (current.is !== "held") return null;

  const { nodes } = current;
  if (!nodes.length) return unsafe(2, "on no running node");
  if (nodes.length === 1) return unsafe(1, `only on ${label(nodes[0])}`);
  if (nodes.every((node) => lacksMajority(sides, node))) return unsafe(1, "on no majority side");
  return { severity: 0, tone: "ok", text: `✓ ${name} copied: on ${nodes.length} nodes` };
}

/**
 * Returns a verdict on the lost writes, and one on the write that is most at risk, or else on the latest.
 * @param {Context} context
 * @param {Request[]} requests
 */
function writeVerdicts(context, requests) {
  const { state, label } = context;
  const lost = [];
  let lastLoss = -1;
  let worst = null;
  let acknowledged = 0;
  for (const { may_write: mayWrite, writes, reply } of requests) {
    // Good news about an earlier write would seem to apply to this one.
    if ((mayWrite || writes.length) && worst?.tone === "ok") worst = null;
    if (!reply || reply.at > state.time) continue;

    for (const write of writes) {
      const current = write.states.findLast(({ at }) => at <= state.time);
      if (current?.is === "lost") {
        lost.push(write);
        lastLoss = Math.max(lastLoss, current.at);
      }
      const verdict = current && safetyVerdict(context, write, current);
      if (verdict && (!worst || verdict.severity >= worst.severity)) [worst, acknowledged] = [verdict, reply.at];
    }
  }

  /** @type {Verdict[]} */
  const verdicts = [];
  const named = lost.at(-1);
  if (named) {
    const others = lost.length > 1 ? `, and ${lost.length - 1} more` : "";
    verdicts.push({ tone: "fail", text: `✕ lost: ${clip(named.text, NAME_MAX)} on ${label(named.node)}${others}` });
  }
  // Good news about a write from before a loss would seem to contradict it.
  if (worst && (worst.tone !== "ok" || acknowledged > lastLoss)) verdicts.push(worst);
  return verdicts;
}

/**
 * Returns the request that a card shows. A script often follows a command with queries such as CLUSTER INFO, which
 * would replace its reply at once.
 * @param {Request[]} requests Those of one client so far.
 */
function shownRequest(requests) {
  let index = requests.length - 1;
  while (requests[index].is_inspection && requests[index - 1]?.reply?.at === requests[index].at) index -= 1;
  return requests[requests[index].is_inspection ? requests.length - 1 : index];
}

/**
 * Returns a card for each of the two locations from which redis-cli was used last.
 * @param {Context} context
 * @returns {ClientCard[]}
 */
function terminalCards(context) {
  const { state, label } = context;
  const { requests } = state.run.data;
  let count = firstWhere(requests, ({ at }) => at > state.time);
  // A script sends its next command at the instant of a reply, which would never be seen.
  if (requests[count - 1]?.at === state.time && requests[count - 2]?.reply?.at === state.time) count -= 1;
  const recent = requests.slice(Math.max(0, count - REQUESTS_MAX), count);

  const latest = recent.filter((request) => request === recent.findLast(({ beside }) => beside === request.beside));
  return latest.slice(-2).map(({ beside }) => {
    const own = recent.filter((request) => request.beside === beside);
    const { node, follows, command, reply, writes } = shownRequest(own);
    const answer = reply && reply.at <= state.time ? reply : null;
    const isError = /^\(error\)|^Could not connect|^Error/.test(answer?.first_line ?? "");
    let text = answer?.first_line.replace(/^\(error\) (\S+).*/, "$1").replace(/^Could not connect.*/, "no connection");
    if (answer && answer.lines > 1 && !isError) text = `${answer.lines} lines`;

    // Only a write records the node that has executed it.
    const server = (answer && writes[0]?.node) ?? node;
    const { side, note } = locate(context, beside);
    const redirection = server === node ? "" : `redirected to ${label(server)}`;

    const isFresh = !answer || state.time <= answer.at + ARROW_TIME;
    const isReached = state.network.connects(beside ?? state.network.clients, server);
    return {
      name: follows ? "redis-cli -c" : "redis-cli",
      side,
      note: [note, redirection].filter(Boolean).join(", "),
      command: `${label(node)}> ${command}`,
      reply: text ?? "…",
      isError,
      to: isFresh && isReached ? label(server) : undefined,
      verdicts: writeVerdicts(context, own),
    };
  });
}

/** @param {Context} context */
export function clientCards(context) {
  const workloads = context.state.run.data.writers.flatMap((writer) => workloadCard(context, writer) ?? []);
  return [...workloads, ...terminalCards(context)];
}
