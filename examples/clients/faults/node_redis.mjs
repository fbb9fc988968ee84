// Pushes unique items to three shards, four times a second, with the default settings of node-redis.
//
//   sim serve --faults all -- node node_redis.mjs
import { createCluster } from "redis";

const cluster = createCluster({ rootNodes: [{ url: process.env.REDIS_URL }] });
cluster.on("error", (error) => console.log(error.message));
await cluster.connect();

let number = 0;
setInterval(() => {
  const item = `item-${number++}`;
  // One key on each master.
  for (const key of "abc") cluster.rPush(key, item).catch((error) => console.log(key, item, error.message));
}, 250);
