"""https://github.com/redis/redis-py/issues/3130: a pipeline never refreshes the slot map after a connect timeout."""

import redis
from common import URL, eventually, sim, symptom

cluster = redis.RedisCluster.from_url(URL, socket_timeout=0.5, socket_connect_timeout=0.5)
cluster.set("cart:2", "apples")
standby = sim("node replica of key cart:2")
sim(f"wait until on {standby} dbsize = 1")
sim("power-off master of key cart:2")
sim(f"wait until {standby} is master")
sim("wait 5s")
# Without an open connection, the pipeline's first error is a connect timeout.
cluster.get_node_from_key("cart:2").redis_connection.connection_pool.disconnect()


def pipeline_works():
    try:
        return cluster.pipeline().get("cart:2").execute() == [b"apples"]
    except redis.TimeoutError:
        return False


if not eventually(6, pipeline_works):
    symptom("pipelines still time out on the old master")
