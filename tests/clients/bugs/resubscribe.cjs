// https://github.com/redis/node-redis/issues/2902: one SSUBSCRIBE for channels in several slots after a reconnection.
const assert = require("node:assert/strict");
const { createCluster } = require("redis");
const { command, eventually, run, sim, symptom, url } = require("./common.cjs");

run(async () => {
  const channels = ["a", "d"]; // different slots of the same shard
  const master = await sim("node master of key a");
  assert.equal(master, await sim("node master of key d"));

  const cluster = createCluster({ rootNodes: [{ url }] });
  cluster.on("error", (error) => /CROSSSLOT/.test(error.message) && symptom(error.message));
  await cluster.connect();
  const received = new Set();
  for (const channel of channels) await cluster.sSubscribe(channel, () => received.add(channel));

  assert.equal(await command(master, "CLIENT", "KILL", "TYPE", "pubsub"), "1");
  assert.ok(
    await eventually(10, async () => {
      for (const channel of channels) await command(master, "SPUBLISH", channel, "hello");
      return received.size === channels.length;
    }),
  );
});
