"""sim serve -- pytest examples/clients/test_shop.py    (needs pytest and redis)"""
import os

import pytest
import redis


@pytest.fixture
def sim():
    control = redis.Redis(port=int(os.environ["SIM_PORT"]))
    control.execute_command("SIM", "reset")  # resets the cluster in a few milliseconds
    return lambda step: control.execute_command("SIM", step)


@pytest.fixture
def cluster(sim):
    return redis.RedisCluster.from_url(os.environ["REDIS_URL"])


def test_writes_go_on_after_a_failover(sim, cluster):
    cluster.set("cart:2", "apples")
    sim("kill 7002 for 30s")  # the master that owns the key
    sim("wait until 7005 sees 7005 master within 20s")
    assert cluster.get("cart:2") == b"apples"


def test_a_minority_does_not_serve(sim, cluster):
    sim("partition 7000 7003 | rest")
    sim("wait until 7000 state fail within 20s")
    with pytest.raises(redis.exceptions.ClusterDownError):
        redis.Redis(port=7000).get("b")
