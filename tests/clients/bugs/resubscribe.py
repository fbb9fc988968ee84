"""https://github.com/redis/redis-py/pull/4038: one SSUBSCRIBE for channels in several slots after a reconnection."""

import redis
from common import URL, eventually, sim, symptom

CHANNELS = ["a", "d"]  # different slots of the same shard
master = sim("node master of key a")
assert master == sim("node master of key d")
host, port = master.split(":")

cluster = redis.RedisCluster.from_url(URL)
subscriber = cluster.pubsub()
for channel in CHANNELS:
    subscriber.ssubscribe(channel)


def subscribed():
    try:
        subscriber.get_sharded_message(timeout=0.05)
    except redis.ConnectionError:
        pass
    except redis.exceptions.ClusterCrossSlotError as error:
        symptom(repr(error))
    return all(cluster.spublish(channel, "hello") == 1 for channel in CHANNELS)


assert eventually(10, subscribed)
assert redis.Redis(host, int(port)).client_kill_filter(_type="pubsub") == 1
assert eventually(10, subscribed)
