"""Tests of the pytest plugin. `.ci/clients` runs them."""

import os
import re
import signal
import socket
import subprocess
import sys
import time
from typing import Callable

import pytest
import redis
from redis_cluster_sim import Cluster, StartError, StepError


@pytest.fixture
def run(pytester):
    def run(source, *arguments):
        pytester.makepyfile(source)
        return pytester.runpytest_subprocess("-p", "redis_cluster_sim.plugin", *arguments)

    return run


def test_cluster_is_reused_and_reset(run):
    source = """
        import os, pytest, redis
        urls = set()

        @pytest.mark.parametrize("n", range(3))
        def test(sim, n):
            urls.add(sim.url)
            assert urls == {os.environ["REDIS_URL"]}
            assert redis.RedisCluster.from_url(sim.url).incr("counter") == 1
            sim("kill master of key counter")
    """
    run(source).assert_outcomes(passed=3)


def test_a_refused_operation_raises(run):
    source = """
        import pytest
        from redis_cluster_sim import StepError

        def test_refused(sim):
            sim("failover master of key cart:2")

        def test_expected(sim):
            with pytest.raises(StepError, match="to a replica") as refusal:
                sim("failover master of key cart:2")
            assert refusal.value.code == "FAILED"

        def test_accepted(sim):
            sim("failover replica of key cart:2")
    """
    result = run(source, "-W", "error")
    result.assert_outcomes(passed=2, failed=1)
    result.stdout.fnmatch_lines(["E *StepError: SIM failover master of key cart:2: FAILED the step `cluster failover` failed*"])
    result.stdout.no_fnmatch_line("*sim: failed steps*")


def test_a_failed_client_command_is_listed_with_its_test(run):
    source = """
        def test_refused(sim):
            sim("set a text")
            assert "ERR" in sim("incr a")

        def test_accepted(sim):
            sim("incr a")
    """
    result = run(source, "-W", "error")
    result.assert_outcomes(passed=2)
    result.stdout.fnmatch_lines(["*sim: failed steps*", "*test_refused: note: the step `incr a` failed*"])
    result.stdout.no_fnmatch_line("*test_accepted: note*")


def test_a_known_difference_is_listed_with_its_test(run):
    source = """
        import pytest, redis

        pytestmark = pytest.mark.sim("--as valkey-9.1 --set config.appendonly=true")

        def test_differs(sim):
            client = redis.Redis(*sim.node("master of key b"))
            client.pipeline(transaction=False).incr("b").incr("b").execute()
            client.incr("b")
            client.execute_command("WAITAOF", 1, 0, 100)
            sim("wait 10ms")

        def test_same(sim):
            sim("set b 1")
    """
    result = run(source, "-W", "error")
    result.assert_outcomes(passed=2)
    result.stdout.fnmatch_lines(["*sim: known differences*", "*test_differs: note: *early-waitaof*"])
    result.stdout.no_fnmatch_line("*test_same: note*")


def test_each_worker_has_its_own_cluster(run, pytester):
    source = """
        import os, pathlib

        def test(sim):
            pathlib.Path(os.environ["PYTEST_XDIST_WORKER"]).write_text(sim.url)
    """
    run(source, "-n", "2", "--dist", "each").assert_outcomes(passed=2)
    assert len({(pytester.path / worker).read_text() for worker in ["gw0", "gw1"]}) == 2


def test_marker_overrides_option_and_option_overrides_ini(run, pytester):
    pytester.makeini("[pytest]\nsim_args = --as redis-7.0")
    source = """
        import pytest, redis

        def version(sim):
            return redis.Redis.from_url(sim.url).info("server")["redis_version"]

        def test_default(sim):
            print("default is", version(sim))

        @pytest.mark.sim("--as redis-8.10")
        def test_marked(sim):
            assert version(sim).startswith("8.10.")
    """
    for arguments, version in [([], "7.0"), (["--sim-args=--as redis-8.2"], "8.2")]:
        result = run(source, "-s", *arguments)
        result.assert_outcomes(passed=2)
        result.stdout.fnmatch_lines([f"*default is {version}.*"])


def test_marker_takes_a_keyword_and_may_be_bare(run: Callable, pytester: pytest.Pytester) -> None:
    pytester.makeini("[pytest]\nsim_args = --as redis-7.0")
    source = """
        import pytest

        @pytest.mark.sim(args="--as redis-8.10")
        def test_keyword(sim):
            assert "redis_version:8.10" in sim("info server")

        @pytest.mark.sim
        def test_bare(sim):
            assert "redis_version:7.0" in sim("info server")

        @pytest.mark.sim(version="redis-8.10")
        def test_unknown(sim):
            pass
    """
    result = run(source)
    result.assert_outcomes(passed=2, errors=1)
    result.stdout.fnmatch_lines(["*unknown keyword `version`*"])


def test_scenarios_may_name_ports_and_are_found_from_a_subdirectory(
    pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch
) -> None:
    with Cluster() as probe:
        port = int(probe.url.rpartition(":")[2])
    steps = f"script.steps = ['expect {port} is master']\n"
    pytester.makeini("[pytest]\nsim_args = named.toml")
    pytester.makefile(".toml", named=f"{steps}cluster = {{ masters = 3, formed = true, first-port = {port} }}")
    directory = pytester.mkdir("sub")
    (directory / "nodes.toml").write_text(f"script.steps = ['start {port}']\n[[node]]\nport = {port}")
    source = f"""
        import pytest

        def test_ini(sim):
            assert sim.url.endswith(":{port}")

        @pytest.mark.sim("nodes.toml")
        def test_marker(sim):
            assert sim.url.endswith(":{port}")
    """
    path = pytester.makepyfile(**{"sub/test_ports": source})
    monkeypatch.chdir(pytester.mkdir("elsewhere"))
    result = pytester.runpytest_subprocess("-p", "redis_cluster_sim.plugin", "-n", "2", "--dist", "each", path)
    result.assert_outcomes(passed=4)


def test_failure_shows_the_timeline_and_saves_the_session(run):
    source = """
        def test(sim):
            sim("kill master of key a")
            sim("wait 30s")
            assert False
    """
    result = run(source)
    result.stdout.fnmatch_lines(["*- sim timeline -*", "*killed*", "*election*", "To replay the session: *"])
    session = re.search(r"To replay the session: sim timeline (.*)", result.stdout.str())[1]
    assert "election" in subprocess.check_output([os.environ["SIM_PROGRAM"], "timeline", session], text=True)


def test_unmodelled_request_becomes_a_warning(run):
    source = """
        import contextlib, redis

        def test(sim):
            with contextlib.suppress(redis.ResponseError):
                redis.Redis.from_url(sim.url).execute_command("MODULE", "LOAD", "missing.so")
    """
    result = run(source)
    result.assert_outcomes(passed=1)
    result.stdout.fnmatch_lines(["*SimWarning*not modelled*"])


def test_cluster_is_restarted_after_a_shutdown(run):
    source = """
        def test_first(sim):
            sim("shutdown")

        def test_second(sim):
            sim("expect cluster ok")
    """
    run(source).assert_outcomes(passed=2)


def test_invalid_arguments_are_reported():
    with pytest.raises(StartError, match="redis-1.0"):
        Cluster("--as", "redis-1.0")


def test_step_error_has_a_code(sim):
    with pytest.raises(StepError) as failure:
        sim("expect cluster fail")
    assert failure.value.code == "UNMET"


def test_watch_waits_on_the_wall_clock(sim):
    began = time.monotonic()
    with pytest.raises(StepError) as failure:
        sim("watch cluster fail within 1s")
    assert failure.value.code == "TIMEOUT"
    assert time.monotonic() - began > 0.9


@pytest.mark.sim("--tls --as redis-8.10")
def test_tls(sim):
    assert sim.url.startswith("rediss://")
    assert redis.RedisCluster.from_url(sim.url, ssl_ca_certs=sim.ca_file).set("a", 1)


def test_cluster_ends_when_its_parent_is_killed():
    source = "import redis_cluster_sim as r, time; c = r.Cluster(); print(c.url, flush=True); time.sleep(60)"
    with subprocess.Popen([sys.executable, "-c", source], stdout=subprocess.PIPE, text=True) as parent:
        port = int(parent.stdout.readline().rpartition(":")[2])
        parent.send_signal(signal.SIGKILL)
    with pytest.raises(ConnectionError):
        for _ in range(300):
            socket.create_connection(("127.0.0.1", port)).close()
            time.sleep(0.1)
