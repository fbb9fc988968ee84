"""The pytest plugin, which provides the `sim` fixture."""

import shlex
import warnings

import pytest

from . import Cluster, StartError, StepError

_TIMELINE_LINES = 200
_IN_USE = pytest.StashKey()


class SimWarning(UserWarning):
    """`sim serve` printed a warning, for example that a client sent a command that is not modelled."""


def pytest_addoption(parser):
    description = "arguments of `sim serve` for the `sim` fixture, such as `--as redis-8.10`"
    parser.addini("sim_args", description)
    parser.getgroup("redis-cluster-sim").addoption("--sim-args", metavar="ARGS", help=f"{description}; replaces sim_args")


def pytest_configure(config):
    config.addinivalue_line("markers", "sim(args): use these arguments of `sim serve` instead of sim_args")


@pytest.fixture(scope="session")
def _sim_clusters():
    """This worker's clusters, by their arguments."""
    clusters = {}
    yield clusters
    for message in [cluster.close() for cluster in clusters.values()]:
        if message:
            warnings.warn(message, SimWarning)


def _arguments(request):
    marker = request.node.get_closest_marker("sim")
    if marker:
        return tuple(word for text in marker.args for word in shlex.split(text))
    option = request.config.getoption("--sim-args")
    return tuple(shlex.split(request.config.getini("sim_args") if option is None else option))


def _reset(cluster):
    """Returns False if the cluster has exited, for example after `SIM shutdown`."""
    try:
        cluster("reset")
    except ConnectionError:
        return False
    return True


@pytest.fixture
def sim(request, _sim_clusters, monkeypatch, tmp_path_factory):
    """A virtual Redis cluster in its initial state. Connect to `sim.url`, and call `sim("STEP")` to inject a fault."""
    arguments = _arguments(request)
    cluster = _sim_clusters.get(arguments)
    if cluster is None or not _reset(cluster):
        if cluster is not None:
            cluster.close()
        try:
            cluster = _sim_clusters[arguments] = Cluster(*arguments)
        except StartError as error:
            raise pytest.fail.Exception(str(error), pytrace=False) from None
    for name, value in cluster.environment.items():
        monkeypatch.setenv(name, value)
    request.node.stash[_IN_USE] = cluster, tmp_path_factory
    return cluster


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    report = (yield).get_result()
    if report.failed and _IN_USE in item.stash:
        report.sections.append(("sim timeline", _explain(*item.stash[_IN_USE])))


def _explain(cluster, tmp_path_factory):
    """Returns the end of the timeline, and saves the session for a replay."""
    try:
        lines = cluster("timeline").splitlines()
        session = cluster("scenario")
    except (StepError, ConnectionError) as error:
        return f"not available: {error}"
    path = tmp_path_factory.mktemp("sim") / "session.toml"
    path.write_text(session, encoding="utf-8")
    if len(lines) > _TIMELINE_LINES:
        lines = [f"({len(lines) - _TIMELINE_LINES} earlier lines omitted)", *lines[-_TIMELINE_LINES:]]
    return "\n".join([*lines, "", f"To replay the session: sim timeline {shlex.quote(str(path))}"])
