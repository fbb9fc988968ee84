"""Finds an intermittent client bug and saves a scenario that reproduces it every time.

sim serve --set config.cluster-node-timeout=1000 -- python examples/clients/rare.py rare.toml    (needs redis)
sim run rare.toml
"""
import os
import random
import sys
import time
from urllib.parse import urlparse

import redis

FIRST = urlparse(os.environ["REDIS_URL"]).port
MASTER, REPLICA = FIRST + 2, FIRST + 5  # the shard that owns `cart:2`

# With its default timeout, redis-py would send a slow step again.
control = redis.Redis(port=int(os.environ["SIM_PORT"]), socket_timeout=None)


def sim(step):
    return control.execute_command("SIM", step)


def pay(cluster):
    """The application under test. Its bug: it drops the write once redis-py has run out of retries."""
    try:
        cluster.set("cart:2", "paid")
    except redis.ConnectionError:
        pass


def test_a_payment_outlives_a_failover():
    sim("reset")
    cluster = redis.RedisCluster.from_url(os.environ["REDIS_URL"])
    time.sleep(random.uniform(0, 0.5))
    sim(f"kill {MASTER} for 30s")
    pay(cluster)
    sim(f"wait until {REPLICA} sees {REPLICA} master within 20s")
    sim(f"expect on {REPLICA} get cart:2 = paid")


file, runs = sys.argv[1], int(sys.argv[2]) if len(sys.argv) > 2 else 1000
for run in range(1, runs + 1):
    try:
        test_a_payment_outlives_a_failover()
    except redis.ResponseError as error:
        with open(file, "wb") as session:
            session.write(sim("scenario"))
        print(f"run {run} of {runs} failed: {error}")
        sys.exit(1)
print(f"{runs} runs passed")
