// Turns the state at one moment into the contents of the picture.

import { clip } from "#web/picture/cards.js";
import { sideText } from "#web/picture/words.js";
import { clientCards } from "#web/viewer/clients.js";
import { currentMeter, flagTags } from "#web/viewer/flags.js";
import { impairedLinks } from "#web/viewer/impairments.js";
import { messagesOf } from "#web/viewer/messages.js";
import { activityOf, membershipTags } from "#web/viewer/node-status.js";
import { rivalsOf, shardsOf, sidesOf, zonesOf } from "#web/viewer/sides.js";
import { openSlotTags, transferLinks } from "#web/viewer/transfers.js";
import { downLabel, duration, slotsText } from "#web/viewer/util.js";

/** @import { Scene } from "../picture/arrange.js" */
/** @import { Mark } from "../picture/cards.js" */
/** @import { Link, Node } from "../picture/types.d.ts" */
/** @import { Context } from "./clients.js" */
/** @import { FlagTag } from "./flags.js" */
/** @import { Run } from "./run.js" */
/** @import { State } from "./state.js" */
/** @import { Step } from "./headline.js" */
/** @import { NodePairs } from "./format.d.ts" */
/** @typedef {{ step: Step | undefined, chosen: number | null, unchecked: NodePairs }} Focus */

/**
 * @typedef {object} Form
 * @property {"full" | "brief" | "compact" | "dense"} name The compact form has marks instead of tags at its replicas,
 *   and the dense form at all nodes.
 * @property {number} radius
 */

const KEYS_MAX = 2;
const MESH_MAX = 5;
/** With more cut links than this, the nodes are marked instead. */
const CUTS_MAX = 16;
const KEPT_TONES = new Set(["joining", "leaving", "outside", "busy"]);
/** The longest name that fits a disc. */
const NAME_MAX = 7;

/**
 * Returns the name of each node in the picture. Long names lose the beginning and the end that they all share.
 * @param {Run} run
 */
export function nodeLabels(run) {
  const names = run.data.nodes.map(({ name }) => name);
  const words = names.map((name) => name.split(/(?=[-.:])/));
  if (names.length < 2 || names.every((name) => name.length <= NAME_MAX)) return names;

  /** @param {number} index */
  const isShared = (index) => words.every((parts) => parts.length > 1 && parts.at(index) === words[0].at(index));
  const isLong = () => words.some((parts) => parts.join("").length > NAME_MAX);
  while (isLong() && isShared(-1)) words.forEach((parts) => parts.pop());
  while (isLong() && isShared(0)) words.forEach((parts) => parts.shift());
  return words.map((parts) => parts.join("").replace(/^(?=[-.:])/, "…"));
}

/**
 * Returns the elapsed part of the node timeout for a node's oldest unanswered ping.
 * @param {State} state
 * @param {number} node
 */
export function timerOf(state, node) {
  const peers = state.unhealthyPeers(node).map((about) => state.peer({ node, about }));
  const starts = peers.filter(({ health }) => health === "silent").map(({ since }) => since);
  if (!starts.length || !state.nodes[node].up) return undefined;
  return Math.min(1, (state.time - Math.min(...starts)) / (state.run.data.nodes[node].timeout * 1000));
}

/**
 * Returns the tags for the slots that a node claims, and for their outage.
 * @param {Context} context
 * @param {number} node
 */
function slotTags({ state, label, isBrief }, node) {
  const { up, ok } = state.nodes[node];
  const { master, epoch } = state.own(node);
  const slots = state.ownSlots(node);
  const range = isBrief ? slotsText(slots).replace(/^slots (?=\d)/, "") : slotsText(slots);
  /** @type {NonNullable<Node["badges"]>} */
  const tags = [];
  if (slots.length) tags.push({ tone: "data", text: range });
  else if (master !== null && !isBrief) tags.push({ tone: "data", text: `copy of ${label(master)}` });
  if (slots.length && rivalsOf(state, node).length) tags.push({ tone: "epoch", text: `epoch ${epoch}` });

  const outage = Object.values(state.service.shards).find((shard) => shard?.node === node);
  if (outage) {
    const word = outage.is === "down" ? "not served" : outage.is.replace("-", " ");
    tags.push({ tone: "outage", text: `${outage.runs}` === `${slots}` ? word : `${slotsText(outage.runs)} ${word}` });
  } else if (up && !ok && slots.length) {
    tags.push({ tone: "outage", text: "refuses clients" });
  }
  return tags;
}

/**
 * @param {Context} context
 * @param {number} node
 * @param {FlagTag[]} flags
 * @returns {Node}
 */
function nodeOf(context, node, flags) {
  const { state, label, isBrief } = context;
  const { up, how, isStarting, keys, membership } = state.nodes[node];
  const activity = activityOf(state, node);
  const badges = [...slotTags(context, node), ...openSlotTags(state, node), ...membershipTags(context, node)];
  if (activity) badges.push({ tone: "busy", text: isBrief ? activity.word : activity.label });
  const { zone } = state.run.data.nodes[node];
  if (zone) badges.unshift({ tone: "zone", text: `in ${zone}` });
  if (up || how === "paused") {
    for (const [key, value] of [...keys].slice(isBrief ? -1 : -KEYS_MAX)) {
      badges.push({ tone: "plain", text: `${clip(key, 9)} = ${clip(value, 9)}` });
    }
  }
  badges.push(...flags);

  const election = state.election(node);
  if (election?.phase === "asks") badges.push({ tone: "vote", text: "candidate" });
  if (election?.phase === "waits") {
    const left = election.until - state.time;
    badges.push({ tone: "vote", text: left > 0 && !isBrief ? `election in ${duration(left)}` : "election soon" });
  }

  const common = { name: label(node), badges, membership: membership.status };
  if (how === "not started") return { ...common, process: "unstarted", word: "" };
  if (!up) {
    // Longer descriptions do not fit a disc.
    const word = { "without power": "off" }[how] ?? (downLabel(how).length > 7 ? "down" : how);
    return { ...common, word, process: how === "paused" ? "frozen" : "crashed" };
  }
  if (isStarting) return { ...common, process: "running", word: "starting" };
  const role = state.isMaster(node) ? "master" : "replica";
  return { ...common, process: "running", role, isBusy: activity !== null, timer: timerOf(state, node) };
}

/**
 * Returns the cuts that the boundary of a partition does not show.
 * @param {Context} context
 */
function cutLinks({ state: { network }, sides, label }) {
  /** @type {Link[]} */
  const links = [];
  for (const { nodes } of network.hasCuts ? sides : []) {
    for (const from of nodes) {
      for (const to of nodes.filter((other) => network.isCut(from, other))) {
        const cut = network.isCut(to, from) ? "both" : "one-way";
        if (cut === "one-way" || from < to) links.push({ from: label(from), to: label(to), cut });
      }
    }
  }

  // One label for each kind of cut explains the other lines.
  const explained = new Set();
  for (const link of links) {
    const text = link.cut === "both" ? "cut" : `cut ${link.from} → ${link.to}`;
    link.lines = [links.length > 2 && explained.has(link.cut) ? "✕" : text];
    explained.add(link.cut);
  }
  return links;
}

/**
 * Returns true if either node knows the other.
 * @param {State} state
 * @param {number} one
 * @param {number} other
 */
function areAcquainted(state, one, other) {
  return state.peer({ node: one, about: other }).known || state.peer({ node: other, about: one }).known;
}

/**
 * Returns the links from masters to their replicas. A few masters without replicas have room for all their links.
 * @param {Context} context
 * @returns {Link[]}
 */
function intactLinks({ state, label }) {
  const { members } = state.run;
  const inside = members.filter((node) => state.nodes[node].membership.status !== "outside");
  const isMesh = inside.length <= MESH_MAX && members.every((node) => state.isMaster(node));
  const linked = isMesh ? inside : members;
  return linked.flatMap((node) => {
    const peers = linked.filter((about) =>
      isMesh ? about < node && areAcquainted(state, node, about) : about !== node && about === state.own(node).master,
    );
    return peers
      .filter((peer) => state.network.connects(node, peer))
      .map((peer) => ({ from: label(peer), to: label(node) }));
  });
}

/**
 * Returns the marks that stand for a node's tags.
 * @param {Node} node
 * @param {FlagTag[]} flags
 * @returns {Mark[]}
 */
function marksOf({ name, badges = [], process, membership }, flags) {
  /** @type {Mark["kind"][]} */
  const kinds = flags
    .filter(({ isOpinion }) => !isOpinion)
    .slice(0, 1)
    .map(({ tone }) => tone);
  if (flags.some(({ isOpinion }) => isOpinion)) kinds.push("plain");
  for (const { tone } of badges) {
    if (tone === "outage" || tone === "vote" || tone === "busy" || tone === "migration") kinds.push(tone);
  }
  if (membership && membership !== "member" && process !== "unstarted") kinds.push(membership);
  return [...new Set(kinds)].map((kind) => ({ node: name, kind }));
}

/**
 * @param {State} state
 * @param {Focus & { form: Form, labels: string[], isNarrow: boolean }} options
 * @returns {Scene}
 */
export function sceneOf(state, { step, form, labels, chosen, unchecked, isNarrow }) {
  const { members } = state.run;
  const sides = sidesOf(state);
  /** @param {number} node */
  const label = (node) => labels[node];
  const context = { state, sides, label, isBrief: form.name !== "full" };
  // The sides of a partition take precedence over the zones.
  const zones = sides.length > 1 ? [] : zonesOf(state.run);
  const shards = (zones.length ? zones : sides).map(({ nodes }) => shardsOf(state, nodes));
  const lower = new Set(shards.flat().flatMap(({ bottom }) => bottom));
  const flags = flagTags({ ...context, isBrief: isNarrow });

  const nodes = [];
  const marks = [];
  const cuts = cutLinks(context);
  const links = cuts.length > CUTS_MAX ? [] : cuts;
  for (const node of new Set(links.length ? [] : cuts.flatMap(({ from, to }) => [from, to]))) {
    marks.push({ node, kind: /** @type {const} */ ("cut") });
  }
  for (const member of members) {
    const node = { ...nodeOf(context, member, flags[member]), isSelected: member === chosen };
    if (zones.length) node.badges = node.badges?.filter(({ tone }) => tone !== "zone");
    if (form.name === "dense" || (form.name === "compact" && lower.has(member) && !state.ownSlots(member).length)) {
      // These states are rare enough that the compact form has room for their tags.
      const kept = form.name === "dense" ? [] : (node.badges ?? []).filter(({ tone }) => KEPT_TONES.has(tone));
      marks.push(...marksOf(node, flags[member]).filter(({ kind }) => !kept.some(({ tone }) => tone === kind)));
      node.badges = kept;
    }
    if (form.name === "dense") node.timer = undefined;
    nodes.push(node);
  }
  const transfers = transferLinks(context);
  const impaired = impairedLinks(context);
  /** @param {Link} link */
  const isUncovered = ({ from, to }) =>
    ![...transfers, ...impaired.links].some((link) => [link.from, link.to].every((end) => end === from || end === to));
  links.push(...transfers, ...impaired.links, ...intactLinks(context).filter(isUncovered));
  marks.push(...impaired.marks);

  const namedSides = sides.map(({ nodes, ...counts }) => {
    const side = { members: nodes.map(label), ...counts };
    return context.isBrief && sides.length > 2 ? { ...side, label: sideText(side).replace(/ masters?$/, "") } : side;
  });
  return {
    picture: {
      nodes,
      links,
      messages: step ? messagesOf(context, step) : [],
      sides: sides.length > 1 ? namedSides : [],
      zones: zones.map(({ name, nodes }) => ({ label: `zone ${clip(name, 12)}`, members: nodes.map(label) })),
    },
    shards: shards.map((side) => side.map(({ top, bottom }) => ({ top: top.map(label), bottom: bottom.map(label) }))),
    marks,
    clients: clientCards(context),
    meter: currentMeter(context, step, unchecked),
  };
}
