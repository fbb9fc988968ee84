"""Runs `sim serve` as a child process."""

import os
import shutil
import subprocess
import sysconfig
import tempfile
from typing import NamedTuple, Optional

from . import control

_VARIABLES = ("REDIS_URL", "SIM_PORT", "SIM_TLS_CA")

# `sim serve` runs this command. It reports the environment, and then waits for its input to be closed, so the cluster
# ends with this process even if this process is killed.
_KEEPER = ["sh", "-c", "printf '%s\\n' " + " ".join(f'"${name}"' for name in _VARIABLES) + "; read _; exit 0"]

# The start of the note about a failure that is not an error reply.
_FAILED_STEP = "note: the step `"

# The start of the note about a known difference from real servers.
_DIFFERENCE = "note: The model can differ "

_TEST_NOTES = (_FAILED_STEP, _DIFFERENCE)

# The start of the error with which `sim serve` refuses to move a scenario that names ports.
_NAMES_PORTS = "`--port` cannot be combined with"


class StartError(Exception):
    """`sim serve` was not found, or it rejected its arguments."""


class Address(NamedTuple):
    """The address of a node. It formats as `host:port`, so it can be used in a step."""

    host: str
    port: int

    def __str__(self):
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


def _find_program():
    # Prefer the binary of this wheel, since its virtual environment may not be on PATH.
    directories = os.pathsep.join([sysconfig.get_path("scripts"), os.environ.get("PATH", "")])
    program = shutil.which("sim", path=directories)
    if program is None:
        raise StartError("cannot find `sim`: install the redis-cluster-sim wheel, or set SIM_PROGRAM")
    return program


class Cluster:
    """A virtual cluster. `arguments` are those of `sim serve`.

    It runs on free ports, unless the scenario or `--port` names some. In that case, clusters with the same `port_lock`
    file take turns.

    Calling the cluster runs a step or a control command and returns its reply:

        with Cluster("--as", "redis-8.10") as sim:
            sim("kill master of key cart:2")
    """

    def __init__(self, *arguments: object, port_lock: Optional[os.PathLike] = None) -> None:
        words = [str(argument) for argument in arguments]
        self._lock = None
        #: True if the arguments chose the ports.
        self.has_fixed_ports = any(word.partition("=")[0] == "--port" for word in words)
        if not self.has_fixed_ports:
            try:
                self._start(["--port", "0", *words])
                return
            except StartError as error:
                if _NAMES_PORTS not in str(error):
                    raise
            self.has_fixed_ports = True

        if port_lock is not None:
            self._lock = open(port_lock, "w")
            os.lockf(self._lock.fileno(), os.F_LOCK, 0)
        self._start(words)

    def _unlock(self) -> None:
        if self._lock is not None:
            self._lock.close()

    def _start(self, words: "list[str]") -> None:
        program = os.environ.get("SIM_PROGRAM") or _find_program()
        self._errors = tempfile.TemporaryFile()
        self._noted_bytes = 0
        try:
            # A separate session keeps Ctrl-C from stopping the cluster before the tests have cleaned up.
            self._process = subprocess.Popen(
                [program, "serve", *words, "--", *_KEEPER],
                env={name: value for name, value in os.environ.items() if name not in _VARIABLES},
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=self._errors,
                start_new_session=True,
                text=True,
            )
        except OSError as error:
            self._errors.close()
            self._unlock()
            raise StartError(f"cannot run `{program}`: {error.strerror}") from None
        values = {name: self._process.stdout.readline().strip() for name in _VARIABLES}
        if not values["SIM_PORT"].isdigit():
            raise StartError(self.close() or "`sim serve` did not start a cluster")
        #: The variables that `sim serve` passes to a command.
        self.environment = {name: value for name, value in values.items() if value}
        #: The URL of the first node.
        self.url = values["REDIS_URL"]
        #: The path of the CA certificate under `--tls`, or None.
        self.ca_file = values["SIM_TLS_CA"] or None

    def __call__(self, step):
        return control.send(int(self.environment["SIM_PORT"]), step)

    def node(self, name):
        """Returns the current address of a node, such as `master of key cart:2`."""
        host, _, port = self(f"node {name}").rpartition(":")
        return Address(host.strip("[]"), int(port))

    def take_failed_steps(self) -> "list[str]":
        """Returns the new notes about steps that have failed without a `StepError`, and about known differences."""
        if self._errors.closed:
            return []
        # `sim serve` shares the file's position, so it must not move.
        descriptor = self._errors.fileno()
        unread = os.pread(descriptor, os.fstat(descriptor).st_size - self._noted_bytes, self._noted_bytes)
        whole_lines = unread[: unread.rfind(b"\n") + 1]
        self._noted_bytes += len(whole_lines)
        return [line for line in whole_lines.decode(errors="replace").splitlines() if line.startswith(_TEST_NOTES)]

    def close(self):
        """Stops the cluster, and returns its warnings and errors, such as the list of unmodelled requests."""
        if self._errors.closed:
            return ""
        with self._errors:
            try:
                self._process.communicate(timeout=15)
            except subprocess.TimeoutExpired:
                # A forked child of the tests may still hold the pipe open.
                self._process.kill()
                self._process.wait()
            self._unlock()
            self._errors.seek(0)
            lines = self._errors.read().decode(errors="replace").splitlines()
        return "\n".join(line for line in lines if not line.startswith(("ready: ", "TLS: ", *_TEST_NOTES)))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()
