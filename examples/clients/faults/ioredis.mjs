// Pushes unique items to three shards, four times a second, with the default settings of ioredis.
//
//   sim serve --faults all -- node ioredis.mjs
import { Cluster } from "ioredis";

const cluster = new Cluster([process.env.REDIS_URL]);
cluster.on("error", (error) => console.log(error.message));

let number = 0;
setInterval(() => {
  const item = `item-${number++}`;
  // One key on each master.
  for (const key of "abc") cluster.rpush(key, item).catch((error) => console.log(key, item, error.message));
}, 250);
