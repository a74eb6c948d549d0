"""Several Pgpool-II and the primary's lease, without a running one."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path
from types import SimpleNamespace

import pytest

from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.compat.compose_export import compose_project
from outlast._internal.lab.clusters.exports import config_files
from outlast._internal.postgres.servers.settings import server_parameters
from outlast._internal.systems.pgpool import agent_protocol, lease, settings
from outlast._internal.systems.pgpool.system import PgpoolSystem
from outlast._internal.systems.streaming.leadership import Leadership, Record


@pytest.mark.parametrize(
    ("sets", "address"), [([], "172.28.0.2"), (["pgpool.delegate_ip=172.28.0.11"], "172.28.0.11")]
)
def test_the_virtual_address_is_never_assigned_to_a_member(sets: list[str], address: str) -> None:
    spec = load_cluster("pgpool-watchdog", sets)
    assert spec.virtual_address() == address
    assert address not in [*spec.spare_addresses(), *(member.address for member in spec.members())]
    assert f"delegate_ip = '{address}'" in settings.pgpool_conf(spec, spec.services[0], watchdog=True).lower()


def test_the_servers_accept_every_connection_that_the_instances_can_cache() -> None:
    spec = load_cluster("pgpool-watchdog")
    pool = settings.parameters(spec)
    cached = len(settings.balancers(spec)) * int(pool["num_init_children"]) * int(pool["max_pool"])
    assert cached < int(server_parameters(spec)["max_connections"])


@pytest.mark.parametrize("address", ["10.0.0.1", "172.28.0.1", "vip"])
def test_a_virtual_address_that_no_host_could_have_is_refused(address: str) -> None:
    with pytest.raises(ConfigError, match=address):
        load_cluster("pgpool-watchdog", [f"pgpool.delegate_ip={address}"])


def test_an_instance_that_has_left_the_watchdog_has_no_failover_command() -> None:
    spec = load_cluster("pgpool-watchdog")
    assert "failover_command = ''" in settings.pgpool_conf(spec, spec.services[1], watchdog=False)


@pytest.mark.parametrize(
    ("preset", "sets", "words"),
    [
        ("pgpool-watchdog", ["tls=on"], "does not support TLS"),
        ("pgpool-watchdog", ["runtime=docker"], "containers"),
        ("pgpool-watchdog", ["pgpool.use_watchdog=off"], "fail over independently"),
        ("pgpool", ["pgpool.delegate_ip=172.28.0.99"], "more than one Pgpool-II"),
        ("pgpool", ["pgpool.use_watchdog=on"], "more than one Pgpool-II"),
        ("pgpool", ["pgpool.primary_lease=1"], "must be 0 or an integer"),
        ("pgpool", ["pgpool.primary_lease=soon"], "must be 0 or an integer"),
        ("pgpool", ["pgpool.primary_lease=5", "pgpool.failover_command=promote-only"], "only with Outlast's"),
    ],
)
def test_what_cannot_be_combined_is_refused_before_there_is_a_lab(
    preset: str, sets: list[str], words: str
) -> None:
    assert words in str(PgpoolSystem().illegal(load_cluster(preset, sets)))


@pytest.mark.parametrize(
    ("preset", "sets"), [("pgpool-watchdog", []), ("pgpool", ["pgpool.primary_lease=5"])]
)
def test_what_needs_the_agents_is_not_exported(preset: str, sets: list[str]) -> None:
    for export in (config_files, compose_project):
        with pytest.raises(UnavailableError, match="cannot export"):
            export(load_cluster(preset, sets))


def test_the_newest_copy_of_the_record_wins(tmp_path: Path) -> None:
    folders = [tmp_path / name for name in "ab"]
    for folder in folders:
        folder.mkdir()
    both, first, second = Leadership(*folders), *map(Leadership, folders)
    both.write(Record("one", 1, ("two", "three")))
    second.write(Record("one", 1, ("two",)))
    second.adopt(first.read())
    assert both.read().waits_for == second.read().waits_for == ("two",)
    first.adopt(second.read())
    assert first.read().waits_for == ("two",)


def test_a_lease_is_granted_to_the_recorded_primary_unless_its_term_is_withheld(tmp_path: Path) -> None:
    (tmp_path / agent_protocol.CONFIG).write_text(json.dumps({"lease_s": 5}))
    Leadership(tmp_path).write(Record("one"))
    assert [lease.grants(tmp_path, node) for node in ("one", "two")] == [True, False]
    lease.withhold(tmp_path, 1)
    assert [lease.grants(tmp_path, node) for node in ("one", "two")] == [False, False]
    Leadership(tmp_path).write(Record("two", 2))
    assert [lease.grants(tmp_path, node) for node in ("one", "two")] == [False, True]


@pytest.mark.parametrize("answer_s", [0.0, 0.3, lease.ANSWER_TIMEOUT_S])
async def test_a_lease_is_given_up_before_it_ends_and_not_at_the_first_refusal(
    monkeypatch: pytest.MonkeyPatch, answer_s: float
) -> None:
    now, granted_at = 0.0, 0.0

    async def advance(seconds: float) -> None:
        nonlocal now
        now += seconds

    async def needed() -> bool:
        return True

    async def renew() -> bool:
        nonlocal granted_at
        granted = now < 10
        granted_at = now if granted else granted_at
        await advance(answer_s)
        return granted

    async def lose() -> None:
        raise asyncio.CancelledError

    monkeypatch.setattr(lease, "time", SimpleNamespace(monotonic=lambda: now))
    monkeypatch.setattr(lease, "asyncio", SimpleNamespace(sleep=advance))
    with pytest.raises(asyncio.CancelledError):
        await lease.keep(5, needed, renew, lose)
    assert 3 < now - granted_at < 5
