"""Which faults need ``--allow slot-loss``, and which copies of a logical slot count."""

from __future__ import annotations

from contextlib import nullcontext
from types import SimpleNamespace
from typing import Any

import pytest
import yaml

from outlast._internal.base.errors import ClusterError
from outlast._internal.places.attached.eligibility import Eligibility
from outlast._internal.places.attached.slot_loss import (
    SlotLossError,
    may_change_primary,
    refuse_harmful_fault,
    refuse_slot_loss,
)
from outlast._internal.places.attached.spec import AttachedSpec, parse_grants

pytestmark = pytest.mark.usefixtures("virtual_clock")

NODES = ("db1", "db2", "db3")
SLOT = {
    "slot_name": "feed",
    "slot_type": "logical",
    "database": "shop",
    "plugin": "pgoutput",
    "temporary": False,
    "active": False,
}
FEEDBACK = {"hot_standby_feedback": "on", "primary_slot_name": "standby"}
NATIVE = FEEDBACK | {"sync_replication_slots": "on"}
EXTENSION = FEEDBACK | {"pg_failover_slots.version": "1.1.0"}
FAILOVER = SLOT | {"failover": True, "synced": False}
SYNCED = FAILOVER | {"synced": True}
PERMANENT = Eligibility(copied_slots=frozenset({"feed"}))


def spec(manager: str = "patroni", allow: tuple[str, ...] = ("load", "faults=all")) -> AttachedSpec:
    nodes = [{"name": name, "host": name, "api": f"http://{name}:8008"} for name in NODES]
    units = {"etcd": "etcd", "haproxy": "haproxy"}
    hosts = [{"name": name, "address": f"192.0.2.{name[-1]}", "units": units} for name in NODES]
    return AttachedSpec(name="staging", manager=manager, nodes=nodes, hosts=hosts, allow=allow)


def server(
    slot: dict[str, Any] | None, settings: dict[str, str], *, is_standby: bool = True
) -> tuple[Any, ...]:
    slots = {"feed": slot} if slot else {}
    if not is_standby:
        slots["standby"] = {"slot_type": "physical", "catalog_xmin": "740"}
    return is_standby, 17, {"wal_level": "logical"} | settings, slots, True, False, 0 if is_standby else 2


def cluster(slot: dict[str, Any], eligibility: Eligibility | None = None, **standbys: tuple[Any, ...]) -> Any:
    rows = {"db1": server(slot, {}, is_standby=False), **standbys}

    async def survey_node(node: str, _query: str) -> list[tuple[Any, ...]]:
        if node not in rows:
            raise ClusterError(f"cannot query {node}")
        return [rows[node]]

    async def report(_nodes: object) -> Eligibility | None:
        return eligibility

    return SimpleNamespace(
        rows=rows,
        attached=spec(),
        survey_node=survey_node,
        witnesses=[SimpleNamespace(eligibility=report)] if eligibility else [],
        machines=SimpleNamespace(broken=[]),
        is_scratch_copy=False,
        were_slots_safe=False,
    )


async def refusal(attached: Any, successor: str | None = None) -> str:
    try:
        await refuse_slot_loss(attached, "switch over", successor)
    except SlotLossError as error:
        assert not error.is_skippable
        return error.message
    return ""


def test_no_other_permission_implies_it() -> None:
    others = ("load", "switchover", "faults=all", "other-writers", "rebuilds", "side-effects")
    assert not spec(allow=others).allows("slot-loss")
    assert spec(allow=parse_grants(["faults=all,slot-loss"])).allows("slot-loss")


@pytest.mark.parametrize(
    ("manager", "fault", "target", "params", "expected"),
    [
        ("patroni", "switchover", "db2", {}, True),
        ("patroni", "rolling_update", "db2", {}, True),
        ("patroni", "host_power_off", "primary", {}, True),
        ("patroni", "host_shutdown", "db1", {}, True),
        ("patroni", "host_power_off", "entry-host", {}, True),
        ("patroni", "pod_delete", "minority", {}, True),
        ("patroni", "a_hook", "db1", {}, True),
        ("patroni", "process_kill", "db1", {"process": "manager"}, True),
        ("patroni", "service_stop", "db1", {"process": "etcd"}, True),
        ("patroni", "process_kill", "db1", {"process": "haproxy"}, False),
        ("patroni", "backend_terminate", "primary", {}, False),
        ("patroni", "host_power_off", "db2", {}, False),
        ("patroni", "net_partition", "one-standby", {}, False),
        ("none", "net_partition", "one-standby", {}, True),
        ("none", "host_frozen", "db2", {}, False),
    ],
)
def test_which_faults_can_change_the_primary(manager, fault, target, params, expected) -> None:
    assert may_change_primary(spec(manager), fault, [target], params, "db1") is expected


@pytest.mark.parametrize(
    ("slot", "copy", "settings", "eligibility", "gap"),
    [
        (FAILOVER, SYNCED, NATIVE, None, ""),
        (SLOT, SLOT, EXTENSION, None, ""),
        (SLOT, SLOT, FEEDBACK, PERMANENT, ""),
        (SLOT | {"temporary": True}, None, {}, None, ""),
        (SLOT | {"wal_status": "lost"}, None, {}, None, ""),
        (SLOT, None, FEEDBACK, None, "does not exist"),
        (SLOT, None, FEEDBACK, PERMANENT, "does not exist"),
        (SLOT, SLOT, FEEDBACK, None, "not kept in sync"),
        (SLOT, SLOT, FEEDBACK, Eligibility(copied_slots=frozenset()), "not kept in sync"),
        (SLOT, SLOT | {"database": "other"}, FEEDBACK, PERMANENT, "not kept in sync"),
        (FAILOVER, FAILOVER, NATIVE, None, "not kept in sync"),
        (FAILOVER, SYNCED, FEEDBACK, None, "not kept in sync"),
        (FAILOVER, SYNCED | {"temporary": True}, NATIVE, None, "still being copied"),
        (SLOT, SLOT | {"active": True}, EXTENSION, None, "still being copied"),
        (FAILOVER, SYNCED | {"invalidation_reason": "rows_removed"}, NATIVE, None, "is invalidated"),
        (SLOT, SLOT, FEEDBACK | {"hot_standby_feedback": "off"}, PERMANENT, "not protected"),
        (SLOT, SLOT, FEEDBACK | {"primary_slot_name": ""}, PERMANENT, "not protected"),
    ],
)
async def test_only_a_usable_copy_saves_a_slot(slot, copy, settings, eligibility, gap) -> None:
    standby = server(copy, settings)
    message = await refusal(cluster(slot, eligibility, db2=standby, db3=standby))
    assert gap in message and bool(message) == bool(gap)


async def test_only_the_standbys_that_may_be_promoted_need_a_copy() -> None:
    standbys = {"db2": server(SLOT, FEEDBACK), "db3": server(None, FEEDBACK)}
    assert "does not exist on db3" in await refusal(cluster(SLOT, PERMANENT, **standbys))
    assert not await refusal(cluster(SLOT, PERMANENT, **standbys), "db2")
    barred = Eligibility(barred={"db3"}, copied_slots=PERMANENT.copied_slots)
    assert not await refusal(cluster(SLOT, barred, **standbys))


async def test_what_cannot_be_seen_is_refused() -> None:
    standby = server(SLOT, FEEDBACK)
    assert "cannot query db3" in await refusal(cluster(SLOT, PERMANENT, db2=standby))
    others = Eligibility(lists_others=True, copied_slots=PERMANENT.copied_slots)
    assert "not attached" in await refusal(cluster(SLOT, others, db2=standby, db3=standby))


async def test_a_primary_that_an_allowed_fault_has_silenced_is_no_reason_to_refuse() -> None:
    standby = server(SLOT, FEEDBACK)
    attached = cluster(SLOT, PERMANENT, db2=standby, db3=standby)
    assert not await refusal(attached)
    del attached.rows["db1"]
    attached.machines.broken.append("db1")
    assert not await refusal(attached)
    attached.machines.broken.clear()
    assert "no single primary" in await refusal(attached)


@pytest.mark.parametrize(
    ("client", "ignored", "target", "params", "is_refused"),
    [
        ("192.0.2.2", [], "db2", {"process": "haproxy"}, True),
        ("192.0.2.2", [{"name": "other"}], "one-standby", {}, True),
        (None, [], "db3", {"process": "haproxy"}, True),
        ("192.0.2.2", [{"type": "logical"}], "db2", {"process": "haproxy"}, False),
        ("192.0.2.2", [], "db2", {"process": "manager"}, False),
        ("192.0.2.2", [], "db3", {}, False),
        ("192.0.2.99", [], "db2", {}, False),
    ],
)
async def test_a_consumer_is_not_disconnected_while_patroni_would_drop_its_slot(
    client, ignored, target, params, is_refused
) -> None:
    standby = server(None, FEEDBACK)
    patroni = Eligibility(copied_slots=frozenset(), ignored_slots=ignored)
    attached = cluster(SLOT | {"active": True, "client": client}, patroni, db2=standby, db3=standby)
    fault = "process_kill" if params else "host_power_off"
    with pytest.raises(SlotLossError, match="drops that slot") if is_refused else nullcontext():
        await refuse_harmful_fault(attached, fault, [target], params, "db1")


@pytest.mark.parametrize(("name", "database"), [("feed", "shop"), ("0123", "on"), ("no", 'My: {"shop"}')])
async def test_patronis_parser_reads_the_printed_setting(name, database) -> None:
    standby = server(None, FEEDBACK)
    slot = SLOT | {"slot_name": name, "database": database}
    attached = cluster(slot, Eligibility(copied_slots=frozenset()), db2=standby, db3=standby)
    with pytest.raises(SlotLossError) as raised:
        await refuse_slot_loss(attached, "switch over")
    expected = {name: {"type": "logical", "database": database, "plugin": "pgoutput"}}
    assert yaml.safe_load(raised.value.hint.splitlines()[-1]) == {"slots": expected}
