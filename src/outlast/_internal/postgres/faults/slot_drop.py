"""Fault: drops a replication slot that a standby is using, so WAL that the standby still needs may be removed."""

from __future__ import annotations

import random
from collections.abc import Mapping
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import HostError
from outlast._internal.drill.faults.base import Effect, End, Fault, Injection, of_target
from outlast._internal.drill.faults.scope import Scope
from outlast._internal.lab.interfaces import operator_log
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.faults.sql_fault import SqlError, SqlFault, one_row, rows
from outlast._internal.postgres.servers.views import IS_STANDBY
from outlast._internal.results.history.history import Ending

DROP_TIMEOUT_S: Final = 5.0
UNDEFINED_OBJECT: Final = "42704"
DUPLICATE_OBJECT: Final = "42710"
"""SQLSTATE codes. Source: PostgreSQL manual, "PostgreSQL Error Codes"."""

_SLOT: Final = "SELECT 1 FROM pg_replication_slots WHERE slot_name = %s"
_SLOTS: Final = """
SELECT slot_name, active_pid FROM pg_replication_slots WHERE slot_type = 'physical' AND active ORDER BY slot_name
"""
# An active slot cannot be dropped, so its WAL sender is terminated first. The drop must follow quickly, before the
# standby reconnects.
_DROP: Final = """
SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = %s AND active
"""


class SlotDrop(SqlFault):
    """Drops one active replication slot on each target.

    The fault has taken effect when the original WAL sender no longer uses the slot.
    """

    name = "slot_drop"
    about = "drop a standby's replication slot on the primary"
    lasts = False
    probe_s = 1.0
    scope = Scope.PRIMARY

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        alone = (
            "a single-node cluster has no replication slots; use --set nodes=3"
            if len(cluster.spec.nodes) < 2
            else None
        )
        return super().unavailable_reason(cluster) or alone

    def scope_in(self, cluster: Cluster) -> Scope:
        """Return which nodes this fault can target. With cascading replication, standbys have slots and qualify too."""
        spec = cluster.spec
        cascades = spec.standby_cluster or any("replicatefrom" in node.tags for node in spec.nodes)
        return Scope.NODES if cascades else self.scope

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Choose one of the active slots. Raises HostError if a target has none."""
        chosen: dict[str, JSON] = {}
        for target in targets:
            slots = await rows(cluster, target, _SLOTS)
            if not slots:
                raise HostError(f"{target} has no active replication slot")
            slot, sender = rng.choice(slots)
            chosen[target] = {"slot": slot, "sender": sender}
        return Injection(self.name, targets, params, {"slots": chosen})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Terminate the WAL sender, and drop the slot before the standby reconnects."""
        for target in injection.targets:
            slot, _sender = _slot(injection, target)

            async def still(target: str = target, slot: str = slot) -> str:
                await rows(cluster, target, _DROP, (slot,))
                try:
                    await rows(cluster, target, "SELECT pg_drop_replication_slot(%s)", (slot,))
                except SqlError as error:
                    return "" if error.sqlstate == UNDEFINED_OBJECT else error.message
                return ""

            await wait_for(still, DROP_TIMEOUT_S, f"slot {slot} on {target} to be dropped")

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        evidence = []
        for target in injection.targets:
            slot, sender = _slot(injection, target)
            now = dict(await rows(cluster, target, _SLOTS))
            if now.get(slot) == sender:
                return Effect(False, f"{target}: slot {slot} is still used by the same WAL sender")
            evidence.append(
                f"{target}: slot {slot} {'is now used by a new WAL sender' if slot in now else 'was dropped'}"
            )
        return Effect(True, "; ".join(evidence))

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Detect that the manager has recreated the slot."""
        (target,) = injection.targets
        slot, _sender = _slot(injection, target)
        is_back = await rows(cluster, target, _SLOT, (slot,))
        return End(Ending.RECOVERED, f"slot {slot} on {target} was recreated") if is_back else None

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Recreate the slot if it is still missing and the server is still a primary.

        In production, an administrator would have to do this. So it is skipped if the operator action
        ``create_slot`` is turned off.
        """
        folder = cluster.lab.folder
        if not operator_log.allows(folder, "create_slot"):
            return
        for target in injection.targets:
            slot, _sender = _slot(injection, target)
            try:
                (standby,) = await one_row(cluster, target, IS_STANDBY)
                there = await rows(cluster, target, _SLOT, (slot,))
                if not standby and not there:
                    await rows(cluster, target, "SELECT pg_create_physical_replication_slot(%s)", (slot,))
                    operator_log.record(
                        folder, "create_slot", target, f"recreated the replication slot {slot}"
                    )
            except SqlError as error:
                if error.sqlstate != DUPLICATE_OBJECT and cluster.lab.hosts[target].is_on:
                    raise


def _slot(injection: Injection, target: str) -> tuple[str, int]:
    entry = of_target(injection, "slots", target)
    assert isinstance(entry, Mapping)
    return str(entry["slot"]), int(str(entry["sender"]))


FAULTS: Final[tuple[Fault, ...]] = (SlotDrop(),)
