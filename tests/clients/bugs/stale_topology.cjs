// https://github.com/redis/node-redis/issues/2806: the slot map is not refreshed when a master stays down.
const { createCluster } = require("redis");
const { eventually, run, sim, symptom, url } = require("./common.cjs");

run(async () => {
  const cluster = createCluster({ rootNodes: [{ url }] });
  cluster.on("error", () => {});
  await cluster.connect();
  await cluster.set("cart:2", "apples");

  const standby = await sim("node replica of key cart:2");
  await sim("kill master of key cart:2");
  await sim(`wait until ${standby} is master`);
  await sim("wait 5s");
  // The fixed release refreshes the map after reconnecting in vain for 5 s.
  if (!(await eventually(15, () => cluster.set("cart:2", "pears").catch(() => false)))) {
    symptom("commands are still sent to the old master");
  }
});
