// The sentences on what an outage is waiting for, as `[pattern, holds]`. A caption knows only the past, so it may name
// another wait than the phases of the outcome. It must then be supported by the nodes' state.

/** A node saves nodes.conf within this many microseconds of a decision. */
const SAVE_MAX = 50_000;

export function waitClaims({ run, at, nodes, members, cuts, past, service }) {
  const nodeOf = (name) => run.nodes.findIndex((node) => node.name === name);
  const stateOf = (name) => nodes[nodeOf(name)];
  const isOfPhase = (sentence) =>
    run.outcome.phases.some(
      ({ text, from_us, to_us }) => text.split(". ").includes(sentence) && from_us <= at && at < to_us,
    );
  const isSilent = (node) =>
    !nodes[node].up || nodes[node].activity || [...cuts].some((path) => path.split(" ").includes(`${node}`));
  const isFailed = (about) => members.some((node) => nodes[node].up && nodes[node].flags.get(about) === "fail");
  const isRefusing = (name) => stateOf(name).up && !stateOf(name).ok;
  const isHeld = (peer, name, seconds) => {
    const [node, about] = [name, peer].map(nodeOf);
    const marked = past.findLast((event) => event.is === "fail" && event.node === node && event.about === about);
    return nodes[about].up && nodes[node].flags.get(about) === "fail" && at < marked.at + seconds * 1e6;
  };
  const holdsWrites = (node) =>
    past.some(({ is, over }) => is === "promoted" && over === node) &&
    Object.values(service.shards).some((shard) => shard?.node === node && shard.is === "writes-held");

  const hasForgotten = (node, about) =>
    past.findLast((event) => ["known", "forgotten"].includes(event.is) && event.node === node && event.about === about)?.is === "forgotten";
  const isUnknownToQuorum = (list, name) => {
    const forgetful = list.split(/, | and /).map(nodeOf);
    const voters = members.filter((node) => nodes[node].assigned.includes(node + 1));
    const reporters = voters.filter((node) => node !== nodeOf(name) && !hasForgotten(node, nodeOf(name)));
    return forgetful.every((node) => hasForgotten(node, nodeOf(name))) && reporters.length <= voters.length / 2;
  };

  const claims = [
    [new RegExp(`^(?:${run.outcome.phases.map(({ name }) => name).join("|")}): (.*)\\.$`, "i"), isOfPhase],
    [/^((?:Redis|Valkey) [\d.]+ (?:fixes this|staggers elections).*)\.$/, isOfPhase],
    [
      /^Node timeout: .*must each wait .* for a reply from (\S+), counted/,
      (name) => isSilent(nodeOf(name)) && !isFailed(nodeOf(name)),
    ],
    [/^Undetected: (.+) (?:has|have) forgotten (\S+), so no quorum can report it/, isUnknownToQuorum],
    [/^No replica: (\S+) does not respond/, (name) => isSilent(nodeOf(name))],
    [/^No majority: (\S+) reaches only/, (name) => stateOf(name).up && members.some(isSilent)],
    [/^FAIL hold: (\S+) is reachable, but (\S+) keeps FAIL .* or ([\d.]+) s\.$/, isHeld],
    [/^Next PONG: (\S+) keeps flagging/, (name) => stateOf(name).flags.size > 0],
    [/^(?:Rejoin|Startup) delay: (\S+) refuses clients/, isRefusing],
    [
      /^Announcement: (\S+) has yet to learn of the promotion of (\S+)\.$/,
      (name, winner) =>
        past.some(({ is, node }) => is === "promoted" && node === nodeOf(winner)) &&
        !stateOf(name).assigned.includes(nodeOf(winner) + 1),
    ],
    [
      /^Config save: (\S+) is writing nodes\.conf\.$/,
      (name) =>
        past.some((event) => ["state", "promoted"].includes(event.is) && event.node === nodeOf(name) && event.at > at - SAVE_MAX),
    ],
    [/^Write pause: (\S+) has been replaced, but holds the writes/, (name) => holdsWrites(nodeOf(name))],
    [/^Redis 6\.2\.8 fixes this \(rule unpause-after-failover\)\.$/, () => members.some(holdsWrites)],
    [/^Unassigned slots: (\S+) knows no owner/, (name) => stateOf(name).assigned.includes(0)],
  ];
  return claims.map(([pattern, holds]) => [pattern, (...groups) => service.has_outage && holds(...groups)]);
}
