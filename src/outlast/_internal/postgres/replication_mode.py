"""Describes how a cluster's commits wait for its standbys, independently of the settings that configure this."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.postgres.servers.settings import server_parameters

_NO_WAIT: Final = ("off", "local", "false", "no", "0")


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicationMode:
    """The synchronous replication of a cluster.

    Attributes:
        is_synchronous: Whether the primary is configured to have synchronous standbys.
        is_quorum: Whether any of the listed standbys may confirm a commit (quorum commit).
        is_strict: Whether commits block when fewer than ``fewest`` standbys are left.
        count: How many standbys must confirm a commit.
        fewest: The lower bound for ``count``. The manager may reduce ``count`` when standbys are lost.
        standbys: How many standbys are eligible to confirm commits.
        parameters: The primary's postgresql.conf.
    """

    is_synchronous: bool
    is_quorum: bool
    is_strict: bool
    count: int
    fewest: int
    standbys: int
    parameters: Mapping[str, str]

    @property
    def commit(self) -> str:
        """The value of ``synchronous_commit``."""
        return self.parameters.get("synchronous_commit", "on").lower()

    @property
    def commit_waits(self) -> bool:
        """Whether ``synchronous_commit`` lets a commit wait for a standby."""
        return self.commit not in _NO_WAIT

    @property
    def waits(self) -> bool:
        """Whether commits wait for a standby."""
        return self.is_synchronous and self.commit_waits and self.standbys > 0

    def blocks_without(self, lost: int) -> bool:
        """Return whether commits stay blocked for as long as ``lost`` nodes are down."""
        return self.waits and self.is_strict and self.standbys - lost < self.fewest


def stated_mode(spec: ClusterSpec) -> ReplicationMode:
    """Return the replication mode that the cluster's ``sync`` setting configures.

    With ``sync=on``, commits stop waiting when no standby is left.
    """
    standbys = sum(node.role == "standby" for node in spec.nodes)
    return ReplicationMode(
        is_synchronous=spec.sync != "off",
        is_quorum=spec.sync == "quorum",
        is_strict=spec.sync in ("strict", "quorum"),
        count=spec.sync_standbys,
        fewest=spec.sync_standbys,
        standbys=standbys,
        parameters=server_parameters(spec),
    )
