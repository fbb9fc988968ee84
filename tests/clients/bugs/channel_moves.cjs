// https://github.com/redis/node-redis/issues/3311: a sharded subscription is lost when its slot moves.
const { createCluster } = require("redis");
const { command, eventually, run, sim, symptom, url } = require("./common.cjs");

run(async () => {
  const cluster = createCluster({ rootNodes: [{ url }], RESP: 3 });
  cluster.on("error", () => {});
  await cluster.connect();
  let received = false;
  await cluster.sSubscribe("a", () => (received = true));

  const [source, target] = [await sim("node master of key a"), await sim("node master of key b")];
  const [sourceId, targetId] = [await command(source, "CLUSTER", "MYID"), await command(target, "CLUSTER", "MYID")];
  const slot = await command(source, "CLUSTER", "KEYSLOT", "a");
  await command(target, "CLUSTER", "SETSLOT", slot, "IMPORTING", sourceId);
  await command(source, "CLUSTER", "SETSLOT", slot, "MIGRATING", targetId);
  for (const node of [target, source]) await command(node, "CLUSTER", "SETSLOT", slot, "NODE", targetId);

  if (!(await eventually(6, () => command(target, "SPUBLISH", "a", "hello").then(() => received)))) {
    symptom("no message arrives from the slot's new owner");
  }
});
