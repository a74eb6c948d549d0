"""Attached clusters: their files, their permissions, and discovery through Patroni."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from outlast._internal.base.config import to_document
from outlast._internal.base.errors import AbortedError, ClusterError, ConfigError, HostError, UnavailableError
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.hosts.attached.lab import AttachedLab
from outlast._internal.lab.interfaces import safety
from outlast._internal.places.attached.attachment import attach, read_file, write_file
from outlast._internal.places.attached.discovery import _reachable_api, discover
from outlast._internal.places.attached.environment import environment
from outlast._internal.places.attached.guarded import attached_cluster
from outlast._internal.places.attached.managers import ListedMember
from outlast._internal.places.attached.safety_limits import check_alerts
from outlast._internal.places.attached.spec import (
    ATTACHED_NAME,
    GRANTS,
    AbortWhen,
    AttachedNode,
    AttachedSpec,
)
from outlast._internal.places.attached.sync_mode import read_sync
from outlast._internal.postgres.servers.remote_probe import servers_of
from outlast._internal.systems.patroni.attachment import PatroniManager

SPEC = AttachedSpec(
    name="staging",
    manager="patroni",
    nodes=(
        AttachedNode(name="a", host="10.0.0.1", api="http://10.0.0.1:8008"),
        AttachedNode(name="b", host="db-2.example", port=5433),
    ),
    user="watcher",
    connection={"sslmode": "require"},
    sync="on",
)

MEMBERS = {
    "scope": "orders",
    "pause": True,
    "members": [
        {"name": "db1.example", "role": "leader", "host": "127.0.0.1", "port": 1, "api_url": "http://10.0.0.1:8008/patroni"},
        {"name": "db2.example", "role": "sync_standby", "host": "127.0.0.1", "port": 2, "api_url": "http://10.0.0.2:8008/patroni"},
    ],
}  # fmt: skip
ANSWERS = {
    "/cluster": MEMBERS,
    "/patroni": {"patroni": {"name": "db2.example", "scope": "orders"}, "database_system_identifier": "77"},
    "/config": {"ttl": 30, "loop_wait": 10},
    "/switchover": "done",
}


@asynccontextmanager
async def patroni(answers: Mapping[str, object]) -> AsyncIterator[tuple[str, list[bytes]]]:
    """Serve answers as Patroni's REST API does; gives its URL and what it was sent."""
    heard: list[bytes] = []

    async def converse(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        head = await reader.readuntil(b"\r\n\r\n")
        length = int(head.partition(b"Content-Length: ")[2].split(b"\r\n")[0])
        heard.append(await reader.readexactly(length))
        body = json.dumps(answers[head.split(b" ")[1].decode().partition("=")[0]]).encode()
        writer.write(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n" % len(body) + body)
        await writer.drain()
        writer.close()

    async with await asyncio.start_server(converse, "127.0.0.1", 0) as server:
        yield f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}", heard


def test_the_file_round_trips_and_is_never_overwritten(tmp_path: Path) -> None:
    path = tmp_path / "staging.yaml"
    write_file(path, SPEC)
    assert read_file(path) == SPEC
    with pytest.raises(ConfigError, match="File exists") as told:
        write_file(path, SPEC)
    assert told.value.hint is not None and "to use the existing file" in told.value.hint


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("nodes: []", "at least one node"),
        ("nodes: [{name: a, host: 'x y'}]", "must be a host name"),
        ("nodes: [{name: a, host: x}, {name: a, host: y}]", "duplicate node name"),
        ("nodes: [{name: a, host: x}]\nconnection: {password: x}", "is not allowed here"),
        ("nodes: [{name: a, host: x}]\nclients: postgresql://u:secret@h/d", "must not contain a password"),
        ("nodes: [{name: a, host: x}]\nmanager: patroni", "requires the REST API URL"),
        ("nodes: [{name: a, host: x}]\nallow: [everything]", "must be one of"),
        ("nodes: [{name: a, host: x}]\nallow: [faults=process_kill,disk_full]", "disk_full is not available"),
        ("nodes: [{name: a, host: x, via: 'ssh://u:secret@h'}]", "without a password"),
        ("nodes: [{name: a, host: x, via: 'ssh://-oProxyCommand=x'}]", "must be ssh://"),
        ("nodes: [{name: a, host: x}]\nstart: systemctl start patroni", "list of arguments"),
        ("nodes: [{name: a, host: x}]\ndcs: [etcd]", "address and a port"),
        (
            "nodes: [{name: a, host: x}]\nhooks: {power_loss: {inject: [a], prove: [b], heal: []}}",
            "a command",
        ),
    ],
)
def test_an_invalid_file_is_rejected_without_leaking_a_password(
    tmp_path: Path, line: str, words: str
) -> None:
    path = tmp_path / "x.yaml"
    path.write_text(f"name: x\n{line}\n")
    with pytest.raises(ConfigError, match=words) as told:
        read_file(path)
    assert "secret" not in told.value.message


async def test_every_action_needs_an_explicit_permission(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path))
    assert SPEC.refusal("look") is None
    for act in GRANTS:
        refusal = SPEC.refusal(act)
        assert isinstance(refusal, UnavailableError)
        assert refusal.hint == f"to allow it, run outlast attach staging --allow {act}"
    folder = lookup.lab_folder("staging")
    lab = AttachedLab.create(folder, ["a", "b"])
    lookup.write_spec(folder, SPEC.cluster())
    (folder / ATTACHED_NAME).write_text(json.dumps(to_document(SPEC)))
    assert lookup.is_attached("staging")
    assert lookup.attach("staging", lookup.LOOK).spec == SPEC.cluster()
    for act in ("", "switchover"):
        with pytest.raises(UnavailableError, match="is an attached cluster"):
            lookup.attach("staging", act)
    with pytest.raises(HostError, match="no access to its machine"):
        await lab.hosts["a"].processes()
    await lab.destroy()
    assert lookup.labs() == ()


async def test_nothing_is_recorded_if_no_server_responds(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path))
    nobody = AttachedSpec(name="gone", nodes=(AttachedNode(name="a", host="127.0.0.1", port=1),))
    with pytest.raises(ClusterError, match=r"cannot connect to any server: a at 127\.0\.0\.1:1"):
        await attach(nobody, ())
    assert lookup.labs() == ()


async def test_discovery_reads_names_addresses_and_the_expected_outage_from_patroni() -> None:
    async with patroni(ANSWERS) as (url, _heard):
        found = await discover([url], None)
    assert (found.name, found.manager, found.outage_s) == ("orders", "patroni", 45.0)
    assert [(node.name, node.port, node.api) for node in found.nodes] == [
        ("db1-example", 1, "http://10.0.0.1:8008"),
        ("db2-example", 2, url),
    ]
    assert found.connection == {"require_auth": "!password"}


@pytest.mark.parametrize(
    ("config", "mode", "standbys"),
    [
        ({"synchronous_mode": True}, "on", 1),
        (
            {"synchronous_mode": "on", "synchronous_mode_strict": True, "synchronous_node_count": 2},
            "strict",
            2,
        ),
        ({"synchronous_mode": "quorum"}, "quorum", 1),
        ({"synchronous_mode": False}, "unknown", None),  # synchronous_standby_names may be set by hand
    ],
)
async def test_the_sync_mode_comes_from_patroni_when_no_server_responds(
    config: dict[str, object], mode: str, standbys: int | None
) -> None:
    async with patroni({**ANSWERS, "/config": config}) as (url, _heard):
        reading = await read_sync([], PatroniManager({"db1": url}))
        assert (await discover([url], None)).sync == mode
    assert (reading.mode, reading.standbys) == (mode, standbys)


async def test_a_switchover_request_uses_patronis_member_names() -> None:
    async with patroni(ANSWERS) as (url, heard):
        manager = PatroniManager({"db2-example": url}, "77")
        led = await manager.leadership()
        assert (led.leader, led.paused) == ("db1-example", True)
        await manager.switchover("db1-example", "db2-example")
    assert json.loads(heard[-1]) == {"leader": "db1.example", "candidate": "db2.example"}


async def test_a_member_whose_promotion_is_unfinished_is_the_leader() -> None:
    first, second = MEMBERS["members"]
    listing = MEMBERS | {"members": [first | {"role": "promoted"}, second]}
    async with patroni(ANSWERS | {"/cluster": listing}) as (url, _):
        led = await PatroniManager({"db2-example": url}, "77").leadership()
    assert led.leader == "db1-example"


async def test_no_switchover_is_sent_to_a_patroni_of_another_cluster() -> None:
    """Behind forwarded ports, the addresses that Patroni reports may belong to unrelated machines."""
    async with patroni(ANSWERS) as (url, heard):
        manager = PatroniManager({"db1-example": url}, "78")
        with pytest.raises(ConnectionError, match="different cluster: expected system identifier 78, got 77"):
            await manager.leadership()
        with pytest.raises((ClusterError, ConnectionError), match="belongs to a different cluster"):
            await manager.switchover("db1-example", None)
    assert set(heard) == {b""}, "it was only asked who it is"


@pytest.mark.parametrize("manager", ["none", "patroni"])
def test_an_attached_cluster_has_every_safety_capability(tmp_path: Path, manager: str) -> None:
    """They are found by their methods' names, so a renamed method would silently switch a safety rule off."""
    spec = replace(SPEC, manager=manager)
    cluster = attached_cluster(AttachedLab(tmp_path, ["a", "b"]), spec.cluster(), spec)
    capabilities = [one for one in vars(safety).values() if getattr(one, "_is_runtime_protocol", False)]
    assert safety.GuardsFaults in capabilities
    assert [one for one in capabilities if not isinstance(cluster, one)] == []


@pytest.mark.parametrize("manager", ["patrony", "repmgr", "3"])
def test_only_a_manager_that_can_switch_over_may_be_named(tmp_path: Path, manager: str) -> None:
    (tmp_path / "c.yaml").write_text(f"name: c\nnodes: [{{name: a, host: x}}]\nmanager: {manager}")
    with pytest.raises(ConfigError, match="manager: must be one of none, patroni, pg_auto_failover, got"):
        read_file(tmp_path / "c.yaml")


async def test_discovery_fails_on_an_endpoint_that_is_not_patroni() -> None:
    async with patroni({path: {} for path in ANSWERS}) as (url, _heard):
        with pytest.raises(ClusterError, match="lists no cluster members"):
            await discover([url], None)
    with pytest.raises(ClusterError, match="cannot reach Patroni"):
        await discover([url], None)


async def test_only_the_alerts_that_are_named_abort_a_run() -> None:
    firing = {"data": {"result": [{"metric": {"alertname": "DiskFull"}}]}}
    async with patroni({"/api/v1/query?query": firing}) as (url, _heard):
        await check_alerts(AbortWhen(prometheus=url, alerts=("CheckoutErrors",)))
        for alerts in ((), ("DiskFull",)):
            with pytest.raises(AbortedError, match="firing: DiskFull"):
                await check_alerts(AbortWhen(prometheus=url, alerts=alerts))


def test_behind_forwarded_ports_only_the_forwarded_api_is_kept() -> None:
    told = ListedMember("a", "10.0.0.1", 5432, True, "http://10.0.0.1:8008")
    forwarded = ListedMember("b", "10.0.0.2", 5432, False, "http://127.0.0.1:18008")
    here, there = SimpleNamespace(address="127.0.0.1"), SimpleNamespace(address="10.0.0.1")
    assert _reachable_api(here, told, [told, forwarded]) == ""
    assert _reachable_api(here, forwarded, [told, forwarded]) == forwarded.api
    assert _reachable_api(there, told, [told, forwarded]) == told.api


def test_a_dsn_must_not_contain_the_password_of_a_key() -> None:
    with pytest.raises(ConfigError, match="must not contain sslpassword"):
        servers_of("host=127.0.0.1 sslpassword=secret")


def test_an_existing_file_with_the_password_of_a_key_stays_readable(tmp_path: Path) -> None:
    path = tmp_path / "x.yaml"
    path.write_text("name: x\nnodes: [{name: a, host: x}]\nconnection: {sslpassword: secret}\n")
    assert read_file(path).connection == {"sslpassword": "secret"}


@pytest.mark.parametrize(("stated", "timeout"), [({"connect_timeout": "17"}, "17"), ({}, "23")])
def test_clients_get_the_stated_timeouts(tmp_path, monkeypatch, stated, timeout) -> None:
    monkeypatch.setenv("PGCONNECT_TIMEOUT", "23")
    spec = replace(SPEC, connection={"tcp_user_timeout": "9000", **stated})
    cluster = attached_cluster(AttachedLab(tmp_path, ["a", "b"]), spec.cluster(), spec)
    for route in cluster.routes():
        assert {f"connect_timeout={timeout}", "tcp_user_timeout=9000"} <= set(route.dsn.split())
    assert environment(spec, None)["PGCONNECT_TIMEOUT"] == timeout
