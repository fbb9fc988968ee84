// https://github.com/redis/ioredis/pull/1589: the subscriber does not move to another node when its own dies.
const assert = require("node:assert/strict");
const { Cluster } = require("ioredis");
const { command, eventually, run, sim, symptom, url } = require("./common.cjs");

run(async () => {
  // The ready check opens a pooled connection to a random master. If that is the subscriber's node, losing the
  // connection makes even the affected release move the subscriber.
  const cluster = new Cluster([url], { enableReadyCheck: false });
  cluster.on("error", () => {});
  let received = false;
  cluster.on("message", () => (received = true));
  await cluster.subscribe("news");

  const { host, port } = cluster.subscriber.getInstance().options;
  const masters = [await sim("node master of key a"), await sim("node master of key b")];
  const survivor = masters.find((address) => address !== `${host}:${port}`);
  const delivered = () => command(survivor, "PUBLISH", "news", "hello").then(() => received);
  assert.ok(await eventually(6, delivered));
  assert.ok(cluster.nodes().every((node) => node.status === "wait"), "a pooled connection is open");

  await sim(`kill ${port}`);
  await sim("wait 30s");
  received = false;
  if (!(await eventually(6, delivered))) symptom("no message arrives after the subscriber's node has died");
});
