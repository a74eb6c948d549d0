"""Handles faults with ``heal: never``.

Such a fault stays active through recovery and the final read. It is undone after the run has been stored.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable, Collection
from pathlib import Path
from typing import Final

from outlast._internal.base.config import DrillSpec
from outlast._internal.base.config.operator import turned_off
from outlast._internal.base.errors import ConfigError, OutlastError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.faults import journal
from outlast._internal.drill.faults.base import Fault, Mechanism
from outlast._internal.drill.faults.registry import fault
from outlast._internal.drill.run.injections import HEAL_TIMEOUT_S, OpenInjection
from outlast._internal.drill.run.operator import script_folders
from outlast._internal.lab.clusters.service_registry import start_member
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.operator_log import Restrictions, restricted

_ENDS_PROCESSES: Final = frozenset({"process_kill", "process_stop"})
"""Faults that act only once but may have ``heal: never``, because the process stays down until it is restarted."""
_MAY_END_PROCESSES: Final = frozenset(
    {"crash_loop", "disk_full", "wal_full", "disk_read_only", "oom_kill", "postmaster_oom_kill", "power_loss"}
)
_NEEDS_A_HEAL: Final = ("rejoin_s", "writable_again_s", "after_healing_s")


def check_permanent(drill: DrillSpec) -> None:
    """Raise ConfigError if ``heal: never`` is invalid for a fault, or makes one of the drill's limits unmeasurable."""

    def refusal(reason: str, key: str, hint: str) -> ConfigError:
        return ConfigError(reason, file=f"drill {drill.name}", key=key, hint=hint)

    for place, entry in enumerate(drill.timeline):
        if entry.heal != "never":
            continue
        key, name = f"timeline.{place}.heal", entry.fault or str(entry.action)
        if entry.fault is None or not (fault(name).lasts or name in _ENDS_PROCESSES):
            hint = "remove heal: never, or use a fault that lasts, such as host_power_off"
            raise refusal(f"{name} is a one-time fault, so it cannot be permanent", key, hint)
        if "client" in ([entry.on] if isinstance(entry.on, str) else entry.on or ()):
            raise refusal(
                "a fault on the client host must be healed, because the run needs that host to finish",
                key,
                "use heal: end",
            )
    if drill.timeline and all(entry.heal == "never" for entry in drill.timeline):
        for limit in _NEEDS_A_HEAL:
            if limit in drill.checks:
                reason = "cannot be checked, because no fault is ever healed"
                raise refusal(reason, f"checks.{limit}", "remove this limit, or heal a fault")


def needs_restrictions(drill: DrillSpec) -> str:
    """Return the drill setting that restricts Outlast's repairs, such as restarting a node, or "" if there is none."""
    if any(entry.heal == "never" for entry in drill.timeline):
        return "heal: never"
    return "operator" if turned_off(drill.operator) else ""


class PermanentFaults:
    """Keeps a drill's permanent faults active until the run is over, and blocks the repairs that the drill forbids.

    These repairs are the actions that Outlast otherwise performs in place of a human operator.
    """

    def __init__(self, cluster: Cluster, drill: DrillSpec, say: Callable[[str], None]) -> None:
        self._cluster = cluster
        self._drill = drill
        self._say = say
        self._restrictions = Restrictions(list(turned_off(drill.operator)))
        self._kept: list[OpenInjection] = []

    @contextlib.asynccontextmanager
    async def held(self) -> AsyncIterator[None]:
        """Block the forbidden repairs until the ``with`` block ends. Then heal the permanent faults, even on error."""
        if not needs_restrictions(self._drill):
            yield
            return
        before = {entry.path for entry in journal.entries(self._cluster.lab)}
        try:
            async with restricted(script_folders(self._cluster), self._restrictions):
                yield
        finally:
            await asyncio.shield(self._undo(before))

    def keep(self, opened: OpenInjection) -> None:
        """Take ownership of a permanent fault, and keep the processes that it stopped from being restarted."""
        self._kept.append(opened)
        if _stops_processes(opened.fault):
            hosts, targets = self._cluster.lab.hosts, opened.injection.targets
            self._restrictions.stopped += targets
            self._restrictions.powered_off += [name for name in targets if not hosts[name].is_on]
            self._restrictions.write(script_folders(self._cluster))

    async def _undo(self, spared: Collection[Path]) -> None:
        """Heal the faults that the run left active.

        ``spared`` holds the journal files of the faults that were active before the run. Those faults are not healed.
        """
        if not self._kept:
            return
        cluster = self._cluster
        for opened in self._kept:
            if opened.watch is not None:
                opened.watch.cancel()
        self._say("the run is over; removing the permanent faults")
        targets = {name for opened in self._kept for name in opened.injection.targets}
        members = {member.name for member in cluster.spec.members()} & cluster.lab.hosts.keys()
        try:
            async with asyncio.timeout(scaled(HEAL_TIMEOUT_S) * len(self._kept)):
                _, troubles = await journal.heal_all(cluster, spared)
                for name in sorted(targets & members):
                    await start_member(cluster, name)  # a former primary may need a rejoin
        except (OutlastError, OSError, TimeoutError) as error:
            troubles = [str(error) or "timed out"]
        for trouble in troubles:
            self._say(f"cannot remove a fault: {trouble}; if you keep the lab, run 'outlast heal'")


def _stops_processes(kind: Fault) -> bool:
    return kind.mechanism in (Mechanism.POWER, Mechanism.SIGNAL) or kind.name in _MAY_END_PROCESSES
