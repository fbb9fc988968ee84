"""https://github.com/redis/redis-py/issues/2624: the reply to a cancelled command is returned for the next one."""

import asyncio

from common import URL, sim, symptom
from redis.asyncio import RedisCluster


async def main():
    cluster = RedisCluster.from_url(URL)
    await cluster.set("{user}:1", "first")
    await cluster.set("{user}:2", "second")
    sim("delay master of key user -> clients 1s")
    slow = asyncio.create_task(cluster.get("{user}:1"))
    await asyncio.sleep(0.1)
    assert slow.cancel(), "the reply was not delayed"
    await asyncio.wait([slow])
    reply = await cluster.get("{user}:2")
    await cluster.close()
    return reply


reply = asyncio.run(main())
if reply == b"first":
    symptom("GET returned the value of another key")
assert reply == b"second"
