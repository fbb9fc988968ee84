"""pytest examples/clients    (needs the redis-cluster-sim wheel, pytest and redis)"""
import pytest
import redis

pytestmark = pytest.mark.sim("--as redis-8.10")


def test_data_survives_a_failover(sim):
    cluster = redis.RedisCluster.from_url(sim.url)
    cluster.set("cart:2", "apples")
    standby = sim.node("replica of key cart:2")
    sim("kill master of key cart:2")
    sim(f"wait until {standby} is master")
    assert cluster.get("cart:2") == b"apples"


def test_a_minority_does_not_serve(sim):
    master = sim.node("master of key cart:2")
    sim(f"partition {master} | rest")
    sim(f"wait until {master} state fail")
    with pytest.raises(redis.exceptions.ClusterDownError):
        redis.Redis(master.host, master.port).get("cart:2")
