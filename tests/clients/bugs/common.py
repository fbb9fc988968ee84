"""Shared by the Python scripts in this directory."""

import os
import sys
import time

from redis_cluster_sim import control

URL = os.environ["REDIS_URL"]


def sim(step):
    return control.send(int(os.environ["SIM_PORT"]), step)


def symptom(description):
    print(description)
    sys.exit(3)


def eventually(seconds, attempt):
    """Returns True as soon as `attempt` does, and False after `seconds`."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        if attempt():
            return True
        time.sleep(0.05)
    return False
