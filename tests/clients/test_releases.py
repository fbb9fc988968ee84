"""Public client bugs must show against `sim serve` with the affected release, and vanish with the fixed one.

Each script in bugs/ exits with 3 if it sees the reported symptom, so that an unrelated error does not count.
`.ci/clients` runs these tests. CLIENT_RELEASES is the directory in which the clients are installed.
"""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

SYMPTOM = 3
BUGS = [
    # script, package, affected release, fixed release
    ("cancelled_command.py", "redis", "4.5.1", "4.5.5"),
    ("pipeline_to_dead_node.py", "redis", "5.2.1", "6.0.0"),
    ("resubscribe.py", "redis", "7.4.0", "8.0.0"),
    ("resubscribe.cjs", "redis", "4.7.0", "6.4.0"),
    ("stale_topology.cjs", "redis", "5.10.0", "6.4.0"),
    ("channel_moves.cjs", "redis", "6.0.0", "6.4.0"),
    ("subscriber_dies.cjs", "ioredis", "5.2.0", "5.2.1"),
]


def install(registry, package, release):
    """Installs a release in its own directory. Renaming it into place makes this safe for parallel workers."""
    directory = Path(os.environ["CLIENT_RELEASES"], f"{registry}-{package}-{release}")
    if not directory.exists():
        directory.parent.mkdir(parents=True, exist_ok=True)
        partial = Path(tempfile.mkdtemp(dir=directory.parent))
        command = {
            "pypi": [sys.executable, "-m", "pip", "install", "--quiet", "--target", partial, f"{package}=={release}"],
            "npm": ["npm", "install", "--silent", "--no-audit", "--no-fund", "--prefix", partial, f"{package}@{release}"],
        }
        subprocess.run(command[registry], check=True)
        try:
            partial.rename(directory)
        except OSError:
            assert directory.exists()
    return directory


def run(script, package, release):
    path = Path(__file__).parent / "bugs" / script
    if path.suffix == ".py":
        search_path = [str(install("pypi", package, release)), os.environ.get("PYTHONPATH", "")]
        command, variables = [sys.executable, path], {"PYTHONPATH": os.pathsep.join(search_path)}
    else:
        command, variables = ["node", path], {"NODE_PATH": str(install("npm", package, release) / "node_modules")}
    return subprocess.run(command, env=os.environ | variables, timeout=120).returncode


@pytest.mark.sim("--as redis-8.10")
@pytest.mark.parametrize("script, package, release", [(script, package, old) for script, package, old, _ in BUGS])
def test_affected_release_shows_the_bug(sim, script, package, release):
    assert run(script, package, release) == SYMPTOM


@pytest.mark.parametrize(
    "version", [pytest.param(name, marks=pytest.mark.sim(f"--as {name}")) for name in ["redis-8.10", "valkey-9.1"]]
)
@pytest.mark.parametrize("script, package, release", [(script, package, fixed) for script, package, _, fixed in BUGS])
def test_fixed_release_passes(sim, script, package, release, version):
    assert run(script, package, release) == 0
