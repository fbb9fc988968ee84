"""The pytest plugin, which provides the `sim` fixture."""

import os
import shlex
import warnings
from pathlib import Path

import pytest

from . import Cluster, StartError, StepError
from .cluster import _DIFFERENCE

_TIMELINE_LINES = 200
# The options of `sim serve` that take no value, so that the scenario may follow them.
_SWITCHES = ("--tls", "--deny-outside-files")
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


def _arguments(request: pytest.FixtureRequest) -> "tuple[str, ...]":
    config = request.config
    started_in = config.invocation_params.dir
    for marker in request.node.iter_markers("sim"):
        unknown = sorted(marker.kwargs.keys() - {"args"})
        if unknown:
            pytest.fail(f'unknown keyword `{unknown[0]}` in the `sim` marker: use sim("ARGS") or sim(args="ARGS")', pytrace=False)
        values = [*marker.args, *marker.kwargs.values()]
        if values:
            words = [word for value in values for word in _words(value)]
            return _with_paths(words, [started_in, request.path.parent, config.rootpath])

    option = config.getoption("--sim-args")
    if option is not None:
        return _with_paths(_words(option), [started_in, config.rootpath])
    beside_ini = config.inipath.parent if config.inipath else config.rootpath
    return _with_paths(_words(config.getini("sim_args")), [beside_ini, started_in])


def _words(value: object) -> "list[str]":
    if isinstance(value, str):
        return shlex.split(value)
    if isinstance(value, (list, tuple)):
        return [str(word) for word in value]
    return [str(value)]


def _with_paths(words: "list[str]", directories: "list[Path]") -> "tuple[str, ...]":
    """Replaces the scenario's name with its path in the first directory that has it."""
    resolved = []
    for previous, word in zip(["", *words], words):
        is_value = previous.startswith("-") and "=" not in previous and previous not in _SWITCHES
        paths = [directory / word for directory in directories if os.path.isfile(directory / word)]
        resolved.append(str(paths[0]) if paths and not is_value else word)
    return tuple(resolved)


def _port_lock(config: pytest.Config, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Returns a path that all pytest-xdist workers share."""
    directory = tmp_path_factory.getbasetemp()
    return (directory.parent if hasattr(config, "workerinput") else directory) / "sim-ports.lock"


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
            cluster = _sim_clusters[arguments] = Cluster(*arguments, port_lock=_port_lock(request.config, tmp_path_factory))
        except StartError as error:
            raise pytest.fail.Exception(str(error), pytrace=False) from None
    for name, value in cluster.environment.items():
        monkeypatch.setenv(name, value)
    request.node.stash[_IN_USE] = cluster, tmp_path_factory
    yield cluster

    # Another scenario or another worker may need the same ports.
    if cluster.has_fixed_ports:
        del request.node.stash[_IN_USE]
        message = _sim_clusters.pop(arguments).close()
        if message:
            warnings.warn(message, SimWarning)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    report = (yield).get_result()
    if report.failed and _IN_USE in item.stash:
        report.sections.append(("sim timeline", _explain(*item.stash[_IN_USE])))
    if _IN_USE in item.stash:
        # An attribute of a report also reaches the main process of pytest-xdist.
        report.sim_notes = item.stash[_IN_USE][0].take_failed_steps()


def pytest_terminal_summary(terminalreporter: "pytest.TerminalReporter") -> None:
    """Lists the failures that raised no `StepError`: those of a client's command, and those that came after the reply.

    They are not warnings, which `-W error` would turn into failures.
    """
    reports = [report for group in terminalreporter.stats.values() for report in group]
    notes = [(report.nodeid, note) for report in reports for note in getattr(report, "sim_notes", [])]
    differences = [entry for entry in notes if entry[1].startswith(_DIFFERENCE)]
    failures = [entry for entry in notes if entry not in differences]
    for title, entries in [("sim: failed steps", failures), ("sim: known differences", differences)]:
        if entries:
            terminalreporter.section(title, yellow=True)
        for test, note in sorted(entries, key=lambda entry: entry[0]):
            terminalreporter.line(f"{test}: {note}")


def _recording(cluster):
    """Returns the session as a scenario, and False if it lacks the client traffic, which was too large to record."""
    try:
        return cluster("scenario"), True
    except StepError as error:
        if error.code != "ERR":
            raise
    return cluster("scenario bare"), False


def _explain(cluster, tmp_path_factory):
    """Returns the end of the timeline, and saves the session for a replay."""
    try:
        session, is_complete = _recording(cluster)
    except (StepError, ConnectionError) as error:
        return f"not available: {error}"
    path = tmp_path_factory.mktemp("sim") / "session.toml"
    path.write_text(session, encoding="utf-8")
    if not is_complete:
        return f"not available: the client traffic exceeded 64 MB. The steps alone are saved in {path}"

    try:
        lines = cluster("timeline").splitlines()
    except (StepError, ConnectionError) as error:
        lines = [f"not available: {error}"]
    if len(lines) > _TIMELINE_LINES:
        lines = [f"({len(lines) - _TIMELINE_LINES} earlier lines omitted)", *lines[-_TIMELINE_LINES:]]
    return "\n".join([*lines, "", f"To replay the session: sim timeline {shlex.quote(str(path))}"])
