"""Reads how an attached cluster replicates: from its primary, and from its manager, which may know more.

A primary shows what commits wait for now. Only the manager knows whether it names standbys at all, and whether commits
block or go on when too few are left.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final, Literal, Protocol, runtime_checkable

from outlast.config.cluster import Sync
from outlast.plugins.postgres.servers._standby_names import standby_names
from outlast.plugins.postgres.servers.failover_cost import WAITING
from outlast.plugins.postgres.servers.sighting import ServerSighting

UNKNOWN: Final = "unknown"


@dataclass(frozen=True, slots=True)
class SyncPolicy:
    """What a manager is configured to keep up. strict: whether commits block when too few standbys are left."""

    mode: Sync
    standbys: int
    strict: bool


@runtime_checkable
class HasSyncPolicy(Protocol):
    """A manager that maintains synchronous_standby_names."""

    async def sync_policy(self) -> SyncPolicy:
        """Return its settings. Raises OSError when it does not answer."""
        ...


@dataclass(frozen=True, slots=True)
class SyncReading:
    """How a cluster replicates. None stands for what could not be read.

    Attributes:
        mode: As the key ``sync`` of a cluster.
        standbys: How many confirmations a commit is configured to wait for.
        strict: Whether commits block when too few standbys are left.
        names: The primary's synchronous_standby_names.
        commit: synchronous_commit on the primary, with the settings of the user and the database.
    """

    mode: Sync | Literal["unknown"] = UNKNOWN
    standbys: int | None = None
    strict: bool | None = None
    names: str | None = None
    commit: str | None = None

    @property
    def caveat(self) -> str:
        """Why commits do not wait although the mode is synchronous; "" if they do, or if it is not."""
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


async def read_sync(seen: Sequence[ServerSighting], manager: object) -> SyncReading:
    """Return the mode that the servers and their manager, if there is one, show."""
    policy = None
    if isinstance(manager, HasSyncPolicy):
        with contextlib.suppress(OSError):
            policy = await manager.sync_policy()
    primaries = [one.survey for one in seen if one.survey and not one.survey.view.in_recovery]
    newest = max(primaries, key=lambda one: one.view.timeline, default=None)
    return reading_of(newest.settings if newest else {}, policy)


def reading_of(settings: Mapping[str, str], policy: SyncPolicy | None) -> SyncReading:
    """Return the mode of a primary's settings and a manager's policy.

    With the manager's mode off, synchronous_standby_names may still be set by hand, so the primary decides.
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
