// Compares the picture and the nodes' sheets with each node's own reply to CLUSTER NODES.

// Parses a reply, or the abridged listing of a sheet. Handshakes have no ID yet, so they are only counted.
export function parseTable(text, isAbridged = false) {
  const shorten = (field) => field.replace(/([0-9a-f]{8})[0-9a-f]{32}/, "$1");
  const lines = text.trim().split("\n").map((line) => {
    const [id, address, flags, master, ...rest] = line.trim().split(" ");
    const slots = rest.slice(isAbridged ? 1 : 4).map(shorten);
    const kept = flags.split(",").filter((flag) => ["myself", "master", "slave", "fail", "fail?", "handshake"].includes(flag));
    return { id, port: /:(\d+)/.exec(address)?.[1], flags: kept, master: shorten(master), slots };
  });
  const entries = lines.filter(({ flags }) => !flags.includes("handshake"));
  return { entries, own: entries.find(({ flags }) => flags.includes("myself")), handshakes: lines.length - entries.length };
}

const canonical = ({ entries }) =>
  entries.map(({ id, flags, master, slots }) => [id.slice(0, 8), flags, master, ...slots].join(" ")).sort().join("\n");

const slotCount = (fields) =>
  fields
    .filter((field) => !field.startsWith("["))
    .map((range) => range.split("-").map(Number))
    .reduce((sum, [first, last = first]) => sum + last - first + 1, 0);

// Returns the differences between what the screen shows for one node and the node's table.
export function tableErrors({ nodes, listing, arrows }, table) {
  const { id, port, flags, slots } = table.own;
  const shown = nodes.find(({ name }) => name === port);
  if (!shown.up) return [`${port} replies, but is shown as down`];

  const errors = [
    canonical(parseTable(listing, true)) !== canonical(table) && `the sheet has\n${listing}\ninstead of\n${canonical(table)}`,
    shown.id !== id && `${port} has the ID ${shown.id}`,
    shown.button.role !== (flags.includes("master") ? "master" : "replica") && `${port} is a ${shown.button.role}`,
    Number(shown.button.slots) !== slotCount(slots) && `${port} has ${shown.button.slots} slots`,
  ];

  const marks = flags.includes("master") ? slots.filter((field) => field.startsWith("[")) : [];
  for (const mark of marks) {
    const [, direction, peerId] = /^\[\d+-([<>])-(\w+)\]$/.exec(mark);
    const peer = nodes.find((node) => node.id.startsWith(peerId)).name;
    const arrow = direction === ">" ? `${port} ${peer}` : `${peer} ${port}`;
    errors.push(!arrows.includes(arrow) && `${mark} on ${port} has no arrow`);
  }
  const hasTag = shown.tags.some((tag) => /^(migrating|importing) /.test(tag));
  errors.push(hasTag && !marks.length && `${port} has no open slot, but shows ${shown.tags}`);
  return errors.filter(Boolean);
}

// Returns the differences between the drawn membership and the tables of all running nodes, by port.
export function membershipErrors({ nodes, description }, tables) {
  const lists = (node, peer) => tables.get(node.name).entries.some(({ id }) => id === peer.id);
  const running = nodes.filter(({ name }) => tables.has(name));
  const errors = [];
  for (const node of nodes) {
    const { name, button, tags, classes } = node;
    const table = tables.get(name);
    const others = running.filter((other) => other !== node);
    const members = others.filter((other) => other.button.membership === "member");
    const isListed = (other) => lists(other, node);
    const report = (problem) => errors.push(`${name} is shown as ${button.membership} (${tags}), but ${problem}`);

    if (button.membership !== node.membership || !classes.includes(node.membership)) report("not in its disc");
    const word = node.id ? { member: "", outside: "not a member" }[node.membership] ?? node.membership : "not started";
    if (word && !(tags.includes(word) && description.includes(word))) report("not in its tags and its description");

    if (node.membership === "member") {
      if (!members.every(isListed)) report("a member does not list it");
      if (table?.entries.length === 1 && !table.own.slots.length) report("it is alone and empty");
    } else if (node.membership === "outside") {
      if (members.some(isListed)) report("a member lists it");
    } else if (table) {
      const isConnected = table.handshakes || table.entries.length > 1 || others.some(isListed);
      if (!isConnected) report("no table connects it with another node");
      const isComplete = !table.handshakes && others.every((other) => isListed(other) && lists(node, other));
      if (others.length && isComplete) report("all tables agree");
    }

    const [, knownTo] = /, known to (.*?)(?:, unknown|, does not|, its|$)/.exec(node.summary) ?? [];
    const [, unknownTo] = /, unknown to (.*?)(?:, does not|, its|$)/.exec(node.summary) ?? [];
    const [listers, rest] = [knownTo, unknownTo].map((text = "") => others.filter((other) => text.includes(other.name)));
    if (!listers.every(isListed) || rest.some(isListed)) report(`its sheet says "${node.summary}"`);
    const isInFlux = ["joining", "leaving"].includes(node.membership);
    if (isInFlux && listers.length && !members.every((member) => [...listers, ...rest].includes(member))) {
      report("its sheet omits a member");
    }
    const forms = [listers.map((other) => other.name).join(", "), `${listers.length} of ${listers.length + rest.length}`];
    if (rest.length && !forms.some((form) => tags.includes(`known to ${form}`))) report(`${forms} know it`);
  }
  return errors;
}
