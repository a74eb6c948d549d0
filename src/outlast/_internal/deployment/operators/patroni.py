"""The base class for clusters whose Kubernetes operator runs Patroni."""

from __future__ import annotations

from abc import abstractmethod
from typing import ClassVar, Final

from outlast._internal.base.config.formats.base import Path
from outlast._internal.deployment.formats.patroni import parse_bool, parse_int
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.model.patroni_dynamic import effective_timing
from outlast._internal.deployment.operators.cluster import (
    FailoverWait,
    OperatedCluster,
    StatedNumber,
    SynchronousCommits,
)

SYNCHRONOUS_KEYS: Final = ("synchronous_mode", "synchronous_mode_strict", "synchronous_node_count")


class PatroniOperatedCluster(OperatedCluster):
    """A cluster whose pods run Patroni, with Kubernetes as its DCS."""

    DYNAMIC: ClassVar[Path]
    """The key path of the section that holds Patroni's dynamic settings in the operator's resource."""
    TIMING: ClassVar[dict[str, Path]]
    """The paths of ``ttl``, ``loop_wait`` and ``retry_timeout`` in the resource."""

    @property
    @abstractmethod
    def failsafe_mode(self) -> FileSetting:
        """The setting that decides whether the primary keeps its role while the Kubernetes API server is down."""

    def dynamic(self, *path: str) -> FileSetting:
        """Return one of Patroni's dynamic settings."""
        return self.values.at(*self.DYNAMIC, *path)

    @property
    def synchronous(self) -> SynchronousCommits:
        """The synchronous replication settings.

        The result requires at most one standby, even if ``synchronous_node_count`` is higher, because Patroni lowers
        that count when standbys are lost. In strict mode, Patroni never lowers it below one.
        """
        mode = self.dynamic("synchronous_mode")
        if not parse_bool(mode.value) and mode.word != "quorum":
            return SynchronousCommits(mode, 0, insists=False, insists_at=mode)
        strict = self.dynamic("synchronous_mode_strict")
        count = self.dynamic("synchronous_node_count")
        if mode.word == "quorum" and parse_int(count.value) == 0 and not parse_bool(strict.value):
            return SynchronousCommits(count, 0, insists=False, insists_at=strict)
        return SynchronousCommits(strict or mode, 1, bool(parse_bool(strict.value)), strict)

    @property
    def asked_timing(self) -> dict[str, int]:
        """The timeouts that the operator gives to Patroni."""
        defaults = {"ttl": 30, "loop_wait": 10, "retry_timeout": 10}
        return {
            key: parse_int(self.values.at(*path).value) or defaults[key] for key, path in self.TIMING.items()
        }

    @property
    def failover_wait(self) -> FailoverWait:
        """The wait before a failover. The leader key expires between ttl - loop_wait and ttl after a failure."""
        timing = effective_timing(self.asked_timing)
        ttl_s, loop_wait_s = timing["ttl"], timing["loop_wait"]
        parts = f"up to {ttl_s} s until the leader key expires, and {loop_wait_s} s until a standby notices"
        setting = StatedNumber(self.values.at(*self.TIMING["ttl"]), ttl_s)
        # Newer Patroni may lower loop_wait, but versions before 3.2 do not. Use the larger value to cover both.
        shortest_s = ttl_s - max(loop_wait_s, self.asked_timing["loop_wait"])
        return FailoverWait(setting, shortest_s, ttl_s + loop_wait_s, parts)
