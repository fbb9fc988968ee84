// sim serve --as redis-8.10 -- node --test examples/clients/shop.test.mjs (requires the `redis` package)
import assert from "node:assert/strict";
import { test } from "node:test";
import { createClient, createCluster } from "redis";

const control = await createClient({ url: `redis://127.0.0.1:${process.env.SIM_PORT}` }).connect();
const sim = (step) => control.sendCommand(["SIM", step]);

// Commands in flight fail when the client switches to the new master, so the application must
// retry.
const again = (act) => act().catch(act);

test("writes go on after a failover", async (t) => {
  await sim("reset"); // resets the cluster in a few milliseconds
  const cluster = await createCluster({
    rootNodes: [{ url: process.env.REDIS_URL }],
    topologyRefreshOnReconnectionAttemptStrategy: 100, // in ms; with the default of 5 s, commands time out first
  }).connect();
  t.after(() => cluster.destroy());
  await cluster.set("cart:2", "apples");
  await sim("kill 7002 for 30s"); // the master that owns the key
  await sim("wait until 7005 sees 7005 master within 20s");
  await sim("wait until cluster ok within 10s"); // every node has seen the failover
  assert.equal(await again(() => cluster.get("cart:2")), "apples");
});

test.after(() => control.close());
