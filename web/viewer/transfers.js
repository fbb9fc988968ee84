// Describes the data that is on its way between nodes: migrating slots, full resyncs and stalled replication.

import { mergeRanges } from "#web/viewer/slots.js";
import { plural, slotsText } from "#web/viewer/util.js";

/** @import { Link, Node } from "../picture/types.d.ts" */
/** @import { Context } from "./clients.js" */
/** @import { SlotRange } from "./format.d.ts" */
/** @import { State } from "./state.js" */
/** @typedef {{ from: number, to: number, slots: number[] }} Migration */

/** @param {number} count */
const number = (count) => count.toLocaleString("en");

/** @param {number[]} slots */
const listSlots = (slots) => slotsText(mergeRanges(slots.map((slot) => /** @type {SlotRange} */ ([slot, slot]))));

/**
 * Returns the open slots of a node that runs or is paused. A replica only copies those of its master.
 * @param {State} state
 * @param {number} node
 */
function openSlotsOf(state, node) {
  const { up, how, openSlots } = state.nodes[node];
  return (up || how === "paused") && state.isMaster(node) ? [...openSlots.values()] : [];
}

/**
 * Returns the tags for a node's open slots. During a reshard they would flicker, so its arrow stands for them.
 * @param {State} state
 * @param {number} node
 * @returns {NonNullable<Node["badges"]>}
 */
export function openSlotTags(state, node) {
  const open = state.run.reshardAt(state.time) ? [] : openSlotsOf(state, node);
  return ["migrating", "importing"].flatMap((mark) => {
    const slots = open.filter(({ is }) => is === mark).map(({ slot }) => slot);
    return slots.length ? [{ tone: "migration", text: `${mark} ${listSlots(slots)}` }] : [];
  });
}

/**
 * Groups the open slots by their source and target.
 * @param {State} state
 */
function openMigrations(state) {
  /** @type {Map<string, Migration>} */
  const migrations = new Map();
  for (const node of state.run.members) {
    for (const { is, slot, peer } of openSlotsOf(state, node)) {
      if (peer === null || peer === node) continue;
      const [from, to] = is === "migrating" ? [node, peer] : [peer, node];
      const migration = migrations.get(`${from} ${to}`) ?? { from, to, slots: [] };
      migration.slots.push(slot);
      migrations.set(`${from} ${to}`, migration);
    }
  }
  return [...migrations.values()];
}

/**
 * Returns an arrow for each pair of masters between which slots move.
 * @param {Context} context
 */
function migrations({ state, isBrief }) {
  const arrows = openMigrations(state).map(({ from, to, slots }) => ({ from, to, lines: [`${listSlots(slots)} open`] }));
  for (const transfer of state.transfers) {
    if (transfer.is !== "moves-at-once") continue;
    const slots = `${number(transfer.slots)} ${plural(transfer.slots, "slot", "slots")}`;
    arrows.push({ from: transfer.from, to: transfer.to, lines: [isBrief ? "migrating" : `migrating ${slots}`] });
  }

  const reshard = state.run.reshardAt(state.time);
  if (!reshard) return arrows;

  const moved = reshard.movedAt(state.time);
  const total = reshard.requested === null ? "" : ` of ${number(reshard.requested)}`;
  const unit = plural(reshard.requested ?? moved, "slot", "slots");
  const lines = [`${number(moved)}${total} ${unit}${isBrief ? "" : " moved"}`];
  const isAtomic = state.transfers.some(({ is }) => is === "moves-at-once");
  if (isAtomic && !moved) return arrows;

  // The arrow stays between two slots, when none is open.
  const pairs = arrows.length ? arrows : reshard.moves.slice(Math.max(0, moved - 1), moved);
  return pairs.map(({ from, to }) => ({ from, to, lines }));
}

/**
 * Returns the stalled replication links, the full resyncs and the slot migrations.
 * @param {Context} context
 * @returns {Link[]}
 */
export function transferLinks(context) {
  const { state, label, isBrief } = context;
  const { members } = state.run;
  /** @type {(Pick<Link, "transfer" | "lines"> & { from: number, to: number })[]} */
  const arrows = migrations(context).map((arrow) => ({ ...arrow, transfer: "migration" }));
  for (const to of members) {
    const from = state.own(to).master;
    if (from === null) continue;

    const { up, activity } = state.nodes[to];
    if (state.transfers.some((transfer) => transfer.is === "stall" && transfer.from === from && transfer.to === to)) {
      arrows.push({ from, to, transfer: "stalled", lines: [isBrief ? "stalled" : "replication stalled"] });
    } else if (up && activity === "syncing" && !state.run.isLarge) {
      arrows.push({ from, to, transfer: "resync", lines: ["full resync"] });
    }
  }
  return arrows
    .filter(({ from, to }) => members.includes(from) && members.includes(to) && state.network.connects(from, to))
    .map((arrow) => ({ ...arrow, from: label(arrow.from), to: label(arrow.to) }));
}
