"""An alias of ``raftlog.scenario``, kept because this import path was released."""

from raftlog.scenario import (
    KIND_NAMES,
    ScenarioCluster,
    ScenarioCommand,
    describe_entry,
    describe_membership,
    describe_message,
    describe_ready,
)

__all__ = [
    "KIND_NAMES",
    "ScenarioCluster",
    "ScenarioCommand",
    "describe_entry",
    "describe_membership",
    "describe_message",
    "describe_ready",
]
