"""Starts and controls `sim serve` from Python. The pytest plugin is in `plugin`."""

from .cluster import Address, Cluster, StartError
from .control import StepError

__all__ = ["Address", "Cluster", "StartError", "StepError"]
