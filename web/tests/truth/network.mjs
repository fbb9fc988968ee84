// Compares the drawn sides and cuts with the blocked paths of the run.

// Returns the index of the tinted area that contains a point, or -1.
export const sideAt = ({ sides }, [x, y]) =>
  sides.findIndex(
    ({ area: [left, top, width, height] }) => x > left && x < left + width && y > top && y < top + height,
  );

// Returns the nodes that can exchange any traffic with a node, directly or not.
export function groupOf({ members, cuts }, node) {
  const group = new Set([node]);
  for (const one of group) {
    for (const other of members) if (!cuts.has(`${one} ${other}`) || !cuts.has(`${other} ${one}`)) group.add(other);
  }
  return [...group].sort((a, b) => a - b);
}

// Returns the labels that the views of a group's nodes support.
export function labelsOf({ nodes }, group) {
  const running = group.filter((node) => nodes[node].up);
  const outside = nodes.filter((_, node) => !group.includes(node));
  const replaced = running.filter((node) => {
    const { owned, epoch } = nodes[node];
    const hasAllSlots = (other) => owned.every((is, slot) => !is || other.owned[slot]);
    return owned.includes(1) && outside.some((other) => other.epoch > epoch && hasAllSlots(other));
  });
  return (running.length ? running : group).map((node) => {
    const owners = new Set(nodes[node].assigned);
    owners.delete(0);
    const here = running.filter((other) => owners.has(other + 1));
    const kind = ["minority", "no majority", "majority"][Math.sign(2 * here.length - owners.size) + 1];
    const stale = here.filter((other) => replaced.includes(other)).length;
    if (stale && stale === here.length && kind !== "majority") return `${kind}: ${stale} replaced`;
    return `${kind}: ${here.length} of ${owners.size}${stale ? `, ${stale} replaced` : ""}`;
  });
}

export function sideErrors(screen, world) {
  const isSplit = groupOf(world, world.members[0]).length < world.members.length;
  if (!isSplit) return [screen.sides.length > 0 && "a partition is drawn, but there is none"];

  const errors = screen.nodes.map(({ name, centre }) => sideAt(screen, centre) < 0 && `${name} is on no side`);
  for (const [index, { label }] of screen.sides.entries()) {
    const drawn = screen.nodes
      .filter(({ centre }) => sideAt(screen, centre) === index)
      .map(({ name }) => world.nodeOf(name));
    if (`${drawn}` !== `${groupOf(world, drawn[0])}`) errors.push(`the nodes ${drawn} are not a side`);
    else if (!labelsOf(world, drawn).includes(label.replace(/ masters?$/, "")))
      errors.push(`a side is called "${label}"`);
  }
  return errors;
}

// Every blocked path must be drawn as a boundary, a line or a pair of marks, and no other path as a line.
export function cutErrors(screen, { cuts, nodeOf }) {
  const lines = screen.cuts.flatMap(({ from, to, cut }) => [
    `${from} ${to}`,
    ...(cut === "both" ? [`${to} ${from}`] : []),
  ]);
  return screen.nodes.flatMap((from) =>
    screen.nodes.map((to) => {
      if (from.marks.includes("cut") && to.marks.includes("cut")) return false;
      const isDrawn =
        lines.includes(`${from.name} ${to.name}`) || sideAt(screen, from.centre) !== sideAt(screen, to.centre);
      return (
        isDrawn !== cuts.has(`${nodeOf(from.name)} ${nodeOf(to.name)}`) &&
        `the path from ${from.name} to ${to.name} is drawn wrongly`
      );
    }),
  );
}
