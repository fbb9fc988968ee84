"""Pushes unique items to three shards, four times a second, with redis-py's default settings.

    sim serve --faults all -- python3 redis_py.py
"""
import asyncio, itertools, os

from redis.asyncio import RedisCluster


async def push(cluster, key, item):
    try:
        await cluster.rpush(key, item)
    except Exception as error:
        print(key, item, repr(error), flush=True)


async def main():
    cluster = RedisCluster.from_url(os.environ["REDIS_URL"])
    await cluster.initialize()
    running = set()
    for number in itertools.count():
        for key in "abc":  # one key on each master
            task = asyncio.create_task(push(cluster, key, f"item-{number}"))
            running.add(task)
            task.add_done_callback(running.discard)
        await asyncio.sleep(0.25)


asyncio.run(main())
