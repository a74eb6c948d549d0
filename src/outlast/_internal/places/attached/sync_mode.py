"""Reads an attached cluster's synchronous replication mode from its primary and its manager.

The primary shows what commits wait for right now. Only the manager knows whether it maintains synchronous
standbys at all, and whether commits block or continue when too few are left.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final, Literal, Protocol, runtime_checkable

from outlast._internal.base.config.cluster import Sync
from outlast._internal.deployment.formats.standby_names import standby_names
from outlast._internal.postgres.servers.failover_cost import WAITING
from outlast._internal.postgres.servers.remote_probe import ProbedServer

UNKNOWN: Final = "unknown"


@dataclass(frozen=True, slots=True)
class SyncPolicy:
    """A manager's synchronous replication settings. ``strict`` means that commits block without enough standbys."""

    mode: Sync
    standbys: int
    strict: bool


@runtime_checkable
class HasSyncPolicy(Protocol):
    """A manager that maintains synchronous_standby_names."""

    async def sync_policy(self) -> SyncPolicy:
        """Return the manager's synchronous replication settings. Raises OSError if the manager does not answer."""
        ...


@dataclass(frozen=True, slots=True)
class SyncReading:
    """A cluster's synchronous replication mode. A value that could not be read is None.

    Attributes:
        mode: The mode, with the values of the ``sync`` key in a cluster file, or ``unknown``.
        standbys: How many confirmations a commit is configured to wait for.
        strict: Whether commits block when too few standbys are left.
        names: The primary's synchronous_standby_names.
        commit: synchronous_commit on the primary, including overrides for the user and the database.
    """

    mode: Sync | Literal["unknown"] = UNKNOWN
    standbys: int | None = None
    strict: bool | None = None
    names: str | None = None
    commit: str | None = None

    @property
    def caveat(self) -> str:
        """Why commits do not wait for a standby although the mode is synchronous, or ""."""
        if self.mode in ("off", UNKNOWN) or self.commit is None:
            return ""
        if self.commit not in WAITING:
            return f"this user's commits do not wait for a standby (synchronous_commit = {self.commit})"
        return (
            ""
            if self.names
            else "commits do not currently wait for a standby (synchronous_standby_names is empty)"
        )

    def __str__(self) -> str:
        if self.mode == UNKNOWN:
            return "unknown, because no primary is reachable"
        parts: list[str] = [self.mode]
        if self.mode != "off":
            parts.append(f"{self.standbys} synchronous standby{'s' * (self.standbys != 1)}")
            parts.append({True: "strict", False: "not strict", None: "strict mode unknown"}[self.strict])
        return ", ".join(
            [*dict.fromkeys(parts), self.caveat or f"synchronous_commit = {self.commit or UNKNOWN}"]
        )


async def read_sync(seen: Sequence[ProbedServer], manager: object) -> SyncReading:
    """Return the mode according to the servers and, if there is one, their manager."""
    policy = None
    if isinstance(manager, HasSyncPolicy):
        with contextlib.suppress(OSError):
            policy = await manager.sync_policy()
    primaries = [server.survey for server in seen if server.survey and not server.survey.view.in_recovery]
    newest = max(primaries, key=lambda survey: survey.view.timeline, default=None)
    return reading_of(newest.settings if newest else {}, policy)


def reading_of(settings: Mapping[str, str], policy: SyncPolicy | None) -> SyncReading:
    """Derive the mode from a primary's settings and a manager's policy.

    If the manager's mode is off, synchronous_standby_names may still have been set manually. The mode is then taken
    from that setting on the primary.
    """
    names, commit = settings.get("synchronous_standby_names"), settings.get("synchronous_commit")
    if policy is not None and policy.mode != "off":
        return SyncReading(policy.mode, policy.standbys, policy.strict, names, commit)
    if names is None:
        return SyncReading()
    if not names.strip():
        return SyncReading("off", 0, False, "", commit)
    parsed = standby_names(names)
    return SyncReading("quorum" if parsed.quorum else "on", parsed.count, None, names, commit)
