// Describes the clients and the safety of their writes. Nothing here uses events after the displayed moment.

import { lacksMajority, rivalsOf } from "#web/viewer/sides.js";
import { overlap } from "#web/viewer/slots.js";
import { firstWhere, plural } from "#web/viewer/util.js";

/** @import { ClientCard, Verdict } from "../picture/cards.js" */
/** @import { Request, Write, Writer } from "./format.d.ts" */
/** @import { NetworkSide } from "./sides.js" */
/** @import { State } from "./state.js" */
/** @typedef {{ state: State, sides: NetworkSide[], label: (node: number) => string, isBrief: boolean }} Context */

/** A reply keeps its arrow for this many microseconds. */
const ARROW_TIME = 1_500_000;
/** Keys are sampled, so a new value may be missing for this many microseconds. */
const SAMPLING_DELAY = 200_000;
/** The number of recent requests whose writes are followed. */
const REQUESTS_MAX = 50;
/** The samples of longer values are truncated. */
const VALUE_MAX = 24;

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
 * Judges an acknowledged write by the nodes that have its value. A higher `severity` is worse.
 * @param {Context} context
 * @param {Write} write
 * @param {number} acknowledged
 * @returns {(Verdict & { severity: number }) | null}
 */
function judgeWrite({ state, sides, label }, { key, value, slot }, acknowledged) {
  const subject = `${key} = ${value}`.length > 16 ? "a write" : `${key} = ${value}`;
  const all = state.run.members.filter((node) => state.nodes[node].keys.get(key) === value);
  if (!all.length) {
    if (state.time < acknowledged + SAMPLING_DELAY) return null;
    return { severity: 3, tone: "fail", text: `✕ ${subject} is gone from all nodes` };
  }

  const holders = all.filter((node) => state.nodes[node].up || state.nodes[node].how === "paused");
  const [owner] = claimants(state, slot);
  const isStranded = owner !== undefined && !holders.includes(owner);
  if (isStranded && !holders.length) return { severity: 3, tone: "fail", text: `✕ ${subject} is on no running node` };

  let risk = "";
  if (!holders.length) risk = "on no running node";
  else if (holders.length === 1) risk = `only on ${label(holders[0])}`;
  else if (isStranded) risk = `not on ${label(owner)}`;
  else if (holders.every((node) => lacksMajority(sides, node))) risk = "on no majority side";
  if (risk) return { severity: isStranded ? 2 : 1, tone: "pfail", text: `! ${subject} not safe: ${risk}` };
  return { severity: 0, tone: "ok", text: `✓ ${subject} copied: on ${holders.length} nodes` };
}

/**
 * Returns the verdict on the write that is most at risk, or else on the latest one.
 * @param {Context} context
 * @param {Request[]} requests
 */
function worstWrite(context, requests) {
  const { state } = context;
  let worst = null;
  for (const request of requests) {
    const { write, reply } = request;
    if (!write) continue;

    // Good news about an earlier write would seem to apply to this one.
    if (worst?.tone === "ok") worst = null;
    if (reply?.first_line !== "OK" || reply.at > state.time || !isFollowed(state, request, write)) continue;

    const verdict = judgeWrite(context, write, reply.at);
    if (verdict && (!worst || verdict.severity >= worst.severity)) worst = verdict;
  }
  return worst;
}

/**
 * Returns true if the run tracks the value of a write on all nodes, and no client has replaced or deleted it.
 * @param {State} state
 * @param {Request} request
 * @param {Write} write
 */
function isFollowed({ run, time, currentValues }, request, { key, value }) {
  const values = currentValues.get(key);
  if (!values || value.length > VALUE_MAX) return false;
  if (!run.members.includes(request.node) || run.members.length < run.cluster.length) return false;

  const { requests } = run.data;
  const later = requests.slice(requests.indexOf(request) + 1).filter(({ at }) => at <= time);
  const commands = later.map(({ command }) => command.split(" ")).filter((words) => words.includes(key, 1));
  const verbs = commands.map(([verb]) => verb.toLowerCase());
  if (verbs.some((verb) => ["del", "unlink", "getdel"].includes(verb))) return false;

  // A master can lose a write so quickly that no sample has it.
  return values.has(value) || verbs.every((verb) => verb === "get");
}

/**
 * Returns a card for each of the two locations from which redis-cli was used last.
 * @param {Context} context
 * @returns {ClientCard[]}
 */
function terminalCards(context) {
  const { state, label } = context;
  const { requests, zero } = state.run.data;
  let count = firstWhere(requests, ({ at }) => at > state.time);
  // A script sends its next command at the instant of a reply, which would never be seen.
  if (requests[count - 1]?.at === state.time && requests[count - 2]?.reply?.at === state.time) count -= 1;
  const recent = requests.slice(Math.max(0, count - REQUESTS_MAX), count);
  // The state before the first event already includes the effects of all earlier requests.
  const areKeysKnown = count === requests.length || requests[count].at >= zero;

  const latest = recent.filter((request) => request === recent.findLast(({ beside }) => beside === request.beside));
  return latest.slice(-2).map(({ node, beside, follows, command, reply }) => {
    const answer = reply && reply.at <= state.time ? reply : null;
    const isError = /^\(error\)|^Could not connect|^Error/.test(answer?.first_line ?? "");
    let text = answer?.first_line.replace(/^\(error\) (\S+).*/, "$1").replace(/^Could not connect.*/, "no connection");
    if (answer && answer.lines > 1 && !isError) text = `${answer.lines} lines`;

    const verdict =
      areKeysKnown &&
      worstWrite(
        context,
        recent.filter((request) => request.beside === beside),
      );
    const isFresh = !answer || state.time <= answer.at + ARROW_TIME;
    const isReached = state.network.connects(beside ?? state.network.clients, node);
    return {
      name: follows ? "redis-cli -c" : "redis-cli",
      ...locate(context, beside),
      command: `${label(node)}> ${command}`,
      reply: text ?? "…",
      isError,
      to: isFresh && isReached ? label(node) : undefined,
      verdicts: verdict ? [verdict] : [],
    };
  });
}

/** @param {Context} context */
export function clientCards(context) {
  const workloads = context.state.run.data.writers.flatMap((writer) => workloadCard(context, writer) ?? []);
  return [...workloads, ...terminalCards(context)];
}
