"""A second released name of ``raftlog.scenario``."""

from raftlog.scenario import (
    ScenarioCluster,
    ScenarioCommand,
    describe_entry,
    describe_membership,
    describe_message,
    describe_ready,
)

__all__ = [
    "ScenarioCluster",
    "ScenarioCommand",
    "describe_entry",
    "describe_membership",
    "describe_message",
    "describe_ready",
]
