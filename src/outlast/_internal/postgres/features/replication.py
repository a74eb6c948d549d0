"""Probes synchronous replication and replication slots on the primary."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Any, Final

from outlast._internal.base.units import parse_lsn
from outlast._internal.base.wording import plural
from outlast._internal.deployment.formats.standby_names import standby_names
from outlast._internal.postgres.features.primary import PrimarySession
from outlast._internal.postgres.servers import views
from outlast._internal.postgres.servers.probed import durability
from outlast._internal.postgres.servers.restricted_functions import REPLICATION, known_refused
from outlast._internal.postgres.servers.wal_consumers import SENDERS
from outlast._internal.postgres.workloads.cdc.names import SLOT
from outlast._internal.results.history.features import FeatureKind, FeatureState, feature_name

_SYNC_STATES: Final = f"SELECT sync_state FROM {SENDERS} AS senders"
# The rows are JSON because the columns differ between versions.
_SLOTS: Final = "SELECT row_to_json(s) FROM pg_replication_slots s WHERE NOT temporary"
_SYNC_ADVICE: Final = (
    "Every node that may be promoted needs a synchronous_commit that waits for a standby, such as on, and standbys "
    "that may become synchronous. "
    "Unless the manager sets synchronous_standby_names, each node's value must name the other nodes. "
    "If you use Patroni 3.0.2, its restart on the primary can empty that setting: restart Patroni on the standby that "
    "it lists as synchronous, and upgrade."
)
_SLOT_ADVICE: Final = (
    "PostgreSQL does not copy a logical slot to the standbys by default. List it under slots in Patroni's dynamic "
    "configuration, or use a failover slot with sync_replication_slots on PostgreSQL 17 or newer. Either needs "
    "hot_standby_feedback, which can delay vacuum. A consumer that lost its slot must copy its data again."
)
_NAMED_ADVICE: Final = (
    "Patroni keeps a slot across a failover only if use_slots is on, and the slot is listed under slots at the top "
    "level of the dynamic configuration (patronictl edit-config). A logical slot also needs its database, its plugin "
    "and wal_level = logical."
)
_COPY_ADVICE: Final = (
    "Patroni copies a slot only if pg_hba lets the standbys log in to the primary as the rewind user, or else as the "
    "superuser. Its log on the standbys has the error. A consumer misses the changes between the two positions."
)


async def synchronous_if_configured(primary: PrimarySession) -> FeatureState | None:
    """Return the state of synchronous replication, or None if no standby is named or this role cannot see it."""
    if await primary.rows(views.STANDBY_NAMES) == [("",)]:
        return None
    if (None,) in await primary.rows(_SYNC_STATES) or REPLICATION in known_refused(primary.connection):
        return None
    return await synchronous(primary)


async def synchronous(primary: PrimarySession) -> FeatureState:
    """Return the state of synchronous replication. Its ``level`` is the number of standbys that confirm each commit."""
    level, detail = await _confirming(primary)
    return FeatureState(
        FeatureKind.SYNCHRONOUS,
        "synchronous replication",
        level,
        detail,
        _SYNC_ADVICE,
        level_max=await primary.standby_count(),
        needs=primary.members,
    )


async def _confirming(primary: PrimarySession) -> tuple[int, str]:
    ((names,),) = await primary.rows(views.STANDBY_NAMES)
    if not names:
        return 0, f"synchronous_standby_names is empty on {primary.name}"
    commit = primary.synchronous_commit
    if not commit and (stated := await primary.rows_if_permitted(views.COMMIT_SETTING)):
        ((commit,),) = stated
    if durability(commit, names) != "sync":
        return 0, f"synchronous_commit is {commit} on {primary.name}"
    ready = sum(state in ("sync", "quorum") for (state,) in await primary.rows(_SYNC_STATES))
    level = min(ready, standby_names(names).count)
    return level, f"commits on {primary.name} are confirmed by {plural(level, 'standby')}"


async def slots(
    primary: PrimarySession, managed: Collection[str], named: Mapping[str, FeatureKind]
) -> list[FeatureState]:
    """Return the slots to check again after a failover: the logical ones, and those that are named.

    Args:
        managed: The slots that the cluster manager recreates if they are missing. If such a slot has no consumer, its
            WAL position is recorded, because only a jump in that position shows that the slot was lost and recreated.
        named: The kind of each slot that must exist, by name.
    """
    existing = {slot["slot_name"]: slot for (slot,) in await primary.rows(_SLOTS)}
    detail = f"it does not exist on {primary.name}"
    states = [
        FeatureState(
            kind, feature_name(kind, name), 0, detail, _NAMED_ADVICE, node=primary.name, is_required=True
        )
        for name, kind in named.items()
        if name not in existing
    ]
    for slot in existing.values():
        if slot["slot_type"] == "physical" and slot["slot_name"] not in named:
            continue  # it may belong to a standby
        if slot["slot_name"] == SLOT:
            continue  # the cdc workload checks its own slot
        if slot.get("failover") and not slot["active"]:
            # A failover slot without a consumer may not survive. A standby keeps its copy of the slot only after a
            # consumer has advanced the original.
            continue
        state = _slot_state(slot, primary)
        if slot["slot_name"] in managed and not slot["active"]:
            state = replace(state, position=slot["confirmed_flush_lsn"] or "")
        states.append(state)
    return states


async def slot_again(primary: PrimarySession, old: FeatureState) -> FeatureState:
    """Return the current state of a slot that existed earlier."""
    for (slot,) in await primary.rows(_SLOTS):
        state = _slot_state(slot, primary)
        if state.name != old.name:
            continue
        position = slot["confirmed_flush_lsn"]
        if old.position and position and not slot["active"] and parse_lsn(position) > parse_lsn(old.position):
            detail = f"{primary.name} has created it again at {position}, although it stood at {old.position}"
            return replace(old, level=0, detail=detail, advice=_COPY_ADVICE)
        return state
    return replace(old, level=0, detail=f"it does not exist on {primary.name}")


def _slot_state(slot: Mapping[str, Any], primary: PrimarySession) -> FeatureState:
    is_logical = slot["slot_type"] == "logical"
    kind = FeatureKind.LOGICAL_SLOT if is_logical else FeatureKind.PHYSICAL_SLOT
    name = feature_name(kind, slot["slot_name"])
    if slot.get("conflicting"):
        return FeatureState(kind, name, 0, f"{primary.name} invalidated it as a standby", _SLOT_ADVICE)
    if slot.get("wal_status") == "lost":
        advice = "Raise max_slot_wal_keep_size, if the disk has room for the WAL that the slot then retains."
        return FeatureState(kind, name, 0, f"{primary.name} has invalidated it", advice)
    return FeatureState(
        kind, name, 1, f"it exists on {primary.name}", _SLOT_ADVICE if is_logical else _NAMED_ADVICE
    )
