// Compares the clients on the screen with the requests, keys and losses of the run.

import { groupOf, labelsOf, sideAt } from "./network.mjs";

const hasNoMajority = (world, node) =>
  labelsOf(world, groupOf(world, node)).some((label) => !label.startsWith("majority"));

function isPlaceTrue({ centre, note }, beside, screen, { members, cuts, nodeOf }) {
  const sideOf = (node) => sideAt(screen, screen.nodes[members.indexOf(node)].centre);
  if (beside !== null)
    return sideAt(screen, centre) === sideOf(beside) && nodeOf(/^beside ([^\s,]+)/.exec(note)?.[1]) === beside;

  const reached = members.filter((node) => !cuts.has(`clients ${node}`) && !cuts.has(`${node} clients`));
  const sides = [...new Set(reached.map(sideOf))];
  const isCut = reached.length < members.length;
  return sideAt(screen, centre) === (sides.length === 1 ? sides[0] : -1) && note.startsWith("cut off") === isCut;
}

function isWorkloadTrue({ line, verdicts }, { name, switches }, world) {
  const { run, at, past, nodes, members, cuts } = world;
  const count = (test) => past.filter(test).reduce((sum, event) => sum + (event.workloads[name] ?? 0), 0);
  const shown = (pattern) => Number(pattern.exec(verdicts.join(" "))?.[1].replaceAll(",", "") ?? 0);
  const dropped = count((event) => event.is === "lost" && event.dropped_by !== null);
  if (shown(/✕ ([\d,]+)/) !== count(({ is }) => is === "lost")) return false;
  if (shown(/lacks ([\d,]+)/) !== count(({ is }) => is === "missing") - dropped) return false;
  if (!switches.findLast(([time]) => time <= at)?.[1]) return line === "stopped";

  const outages = run.workloads.flatMap((workload) => (workload.name === name ? workload.outages : []));
  if (line.endsWith("fail") !== outages.some(([from, to, isOver]) => from <= at && (at < to || !isOver))) return false;

  const [, master, risk] = /not safe: (\S+) (.*)/.exec(verdicts.at(-1)) ?? [];
  if (!master) return true;
  const node = world.nodeOf(master);
  const { up, ok, epoch, owned } = nodes[node];
  if (!up || !ok) return false;
  if (risk === "has no majority") return hasNoMajority(world, node);
  if (risk === "was replaced")
    return nodes.some((other) => other.epoch > epoch && other.owned.some((is, slot) => is && owned[slot]));
  return members.some((other) => nodes[other].master === node && cuts.has(`${node} ${other}`));
}

// Values cannot identify a write, but a node that has the last write to a key must have its value.
function hasValue(nodes, write, world) {
  const [, key, value] = /^SET (\S+) (\S{1,20})$/.exec(write.text) ?? [];
  const later = world.run.requests.slice(world.run.requests.findIndex(({ writes }) => writes.includes(write)) + 1);
  if (!key || later.some(({ at, may_write }) => may_write && at <= world.at)) return true;

  // Keys are sampled at other times than copies.
  const isSampled = (node) =>
    world.run.events.some(
      (event) => event.is === "key" && event.node === node && event.value === value && event.at < world.at + 200_000,
    );
  const shown = nodes.filter((node) => world.members.includes(node));
  return shown.every((node) => world.nodes[node].keys.get(key) === value || isSampled(node));
}

function isVerdictTrue(verdict, write, world) {
  const { at, nodeOf } = world;
  const state = write.states.findLast((state) => state.at <= at);
  const [, lost, writer] = /^✕ lost: (.*?)…? on ([^\s,]+)(?:, and \d+ more)?$/.exec(verdict) ?? [];
  if (lost) return state?.is === "lost" && write.text.startsWith(lost) && nodeOf(writer) === write.node;

  const [, master, origin, missing] = /^! not safe: (\S+) lacks (?:(\S+)'s|its own) (.*?)…?$/.exec(verdict) ?? [];
  if (missing) {
    const isThisWrite = write.text.startsWith(missing) && nodeOf(origin ?? master) === write.node;
    return isThisWrite && state?.is === "missing" && state.master === nodeOf(master);
  }

  const [, name, claim] = /^. (.*?)…? (?:not safe|copied): (.*)$/.exec(verdict);
  if (!state || !write.text.startsWith(name)) return false;

  const { is, nodes } = state;
  if (is !== "held" || !hasValue(nodes, write, world)) return false;
  if (claim === "on no running node") return !nodes.length;
  if (claim === "on no majority side") return nodes.every((node) => hasNoMajority(world, node));
  if (claim.startsWith("only on")) return `${nodes}` === `${nodeOf(claim.split(" ").at(-1))}`;
  return nodes.length > 1 && claim === `on ${nodes.length} nodes`;
}

function isRequestTrue({ line, note, verdicts }, { node, command, reply, writes: own }, world) {
  const [, name, typed, answer] = /^(\S+)> (.*?)…? → (.*?)…?$/s.exec(line);
  const writes = world.run.requests.flatMap((request) => request.writes);
  const isAnswered = reply && reply.at <= world.at;
  const replies = isAnswered
    ? [reply.first_line.replace("Could not connect", "no connection"), `${reply.lines} lines`]
    : [];
  const [, server = name] = /redirected to (\S+)$/.exec(note) ?? [];
  return (
    world.nodeOf(name) === node &&
    world.nodeOf(server) === (isAnswered && own.length ? own[0].node : node) &&
    command.startsWith(typed) &&
    (answer ? replies.some((text) => text.includes(answer)) : !isAnswered || !reply.first_line) &&
    verdicts.every((verdict) => writes.some((write) => isVerdictTrue(verdict, write, world)))
  );
}

export function clientErrors(screen, world) {
  const writers = world.run.writers.filter(({ switches }) => switches[0][0] <= world.at);
  const requests = world.run.requests.filter(({ at }) => at <= world.at);
  if (requests.at(-1)?.at === world.at && requests.at(-2)?.reply?.at === world.at) requests.pop();
  // Queries that follow a command without a pause do not replace it.
  const shown = new Map();
  for (const request of requests) {
    const [command, previous] = shown.get(request.beside) ?? [];
    const isFollowUp = request.is_inspection && previous?.reply?.at === request.at && !command.is_inspection;
    shown.set(request.beside, [isFollowUp ? command : request, request]);
  }
  const latest = [...shown.values()].map(([command]) => command);
  if (screen.clients.length !== writers.length + Math.min(2, latest.length))
    return [`${screen.clients.length} clients are drawn`];

  return screen.clients.map((client) => {
    const writer = writers.find(({ name }) => client.name === `client “${name}”`);
    const isTrue = (source) =>
      isPlaceTrue(client, source.beside, screen, world) &&
      (writer ? isWorkloadTrue : isRequestTrue)(client, source, world);
    return !(writer ? [writer] : latest).some(isTrue) && `a client shows ${JSON.stringify(client)}`;
  });
}
