// Prints a node's table as an abridged CLUSTER NODES, with shortened IDs and without ping times or handshakes.

/** @import { State } from "./state.js" */

const FLAGS = { fail: ",fail", suspect: ",fail?", silent: "", well: "" };
const ID_LENGTH = 8;

/**
 * @param {State} state
 * @param {number} node
 */
export function clusterNodes(state, node) {
  const { run } = state;
  const { up, how, identity, peers, slots, openSlots } = state.nodes[node];
  if (!up) return how === "not started" ? "The node has not been started." : "The node is not responding.";

  /**
   * Returns the entries for a peer, one for each of its IDs that is listed. The newest entry is last.
   * @param {number} about
   */
  const entriesOf = (about) => (about === node ? [{ ...peers.of(node), identity: identity ?? 0 }] : peers.entries(about));
  /**
   * @param {number} about
   * @param {number} [index]
   */
  const shortId = (about, index = entriesOf(about).at(-1)?.identity ?? 0) => run.idOf(about, index).slice(0, ID_LENGTH);

  const marks = [...openSlots.values()]
    .sort((a, b) => a.slot - b.slot)
    .map(({ is, slot, peer }) => `[${slot}${is === "migrating" ? "->-" : "-<-"}${peer === null ? "" : shortId(peer)}]`);
  const lines = [];
  for (const about of run.members) {
    const entries = entriesOf(about);
    const owner = entries.find((entry) => entry.identity === peers.of(about).ownerIdentity) ?? entries[0];
    for (const entry of entries) {
      const { master, lacksMaster, epoch, health } = entry;
      const role = master === null && !lacksMaster ? "master" : "slave";
      const flags = `${about === node ? "myself," : ""}${role}${FLAGS[health]}`;
      const ranges = entry === owner ? slots.of(about) : [];
      const fields = [shortId(about, entry.identity), run.data.nodes[about].address, flags];
      fields.push(master === null ? "-" : shortId(master), String(epoch));
      fields.push(...ranges.map(([first, last]) => (first === last ? `${first}` : `${first}-${last}`)));
      lines.push([...fields, ...(about === node ? marks : [])].join(" "));
    }
  }
  const others = run.cluster.length - run.members.length;
  if (others) lines.push(`and ${others} more nodes that are not shown on this page`);
  return lines.join("\n");
}
