"""Calls that were written for release 0.2.0 still work, and so do today's calls under the same names."""

from __future__ import annotations

import asyncio
import struct
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest
from aiokafka.record.default_records import DefaultRecordBatchBuilder
from outlast.clusters.attached.managers import ListedMember, ManagerAccess, OutsideMonitor
from outlast.config.document import Document
from outlast.config.loader import load_cluster
from outlast.config.overrides import apply_overrides
from outlast.run.prepare import priorities
from outlast.systems.etcd.member import EtcdTiming, start_member
from outlast.systems.patroni.settings import watchdog_document
from outlast.systems.postgres import backup
from outlast.systems.service import SERVICES
from outlast.workloads import WORKLOADS
from outlast.workloads.base import Workload, as_workload

from outlast import sdk
from outlast.errors import ConfigError
from raftlog.config import parse
from raftlog.groups.events import Heartbeat
from raftlog.kafka.broker import KafkaBroker
from raftlog.kafka.errors import code
from raftlog.kafka.produce_fetch import PartitionData, Produce, Produced, write_produce
from raftlog.kafka.produce_run import ProduceRun, read_run
from raftlog.kafka.transaction_service import TransactionService
from raftlog.node.catalog import comes_true
from raftlog.node.node import Node
from raftlog.store import commands, record_batch
from raftlog.store.commands import Outcome
from raftlog.store.consumer_groups import Committed
from raftlog.store.open_files import OpenFiles
from raftlog.store.partition import Partition
from raftlog.store.state_machine import ALL_PARTITIONS_MAX
from raftlog.store.versions import NEWEST
from raftlog.testing.local_cluster import free_ports

USER = Mock(name="a user who may do anything")
TIMEOUT_S = 60


def test_a_monitor_is_reached_by_its_dsn(monkeypatch: pytest.MonkeyPatch) -> None:
    connection = AsyncMock()
    connection.__aenter__.return_value = connection
    rows = [
        [("a", "host-a", 5432, "primary", "default/0", "1", 1, "")],
        [("health_check_period", "500"), ("other", "x")],
    ]
    connect = AsyncMock(return_value=connection)
    monkeypatch.setattr("outlast._internal.systems.pg_auto_failover.attachment.open_connection", connect)
    dsn = "host=127.0.0.1"
    for monitor in (
        OutsideMonitor(dsn),
        OutsideMonitor(dsn=dsn),
        OutsideMonitor(ManagerAccess({}, dsn, "", "")),
    ):
        connection.execute.return_value.fetchall.side_effect = rows
        assert asyncio.run(monitor.places()) == ([("a", "host-a", 5432, True)], {"health_check_period": 500})
        assert connect.call_args.args == (dsn,)


def test_a_monitor_with_only_a_dsn_switches_the_default_group_over() -> None:
    monitor = OutsideMonitor("host=127.0.0.1")
    members = [ListedMember(name, name, 5432, True, scope=f"{name}/0") for name in ("other", "default")]
    monitor.members, monitor.ask = AsyncMock(return_value=members), AsyncMock()
    asyncio.run(monitor.switchover("default", None))
    monitor.ask.assert_awaited_once_with("perform_failover", "default", 0)


@pytest.mark.parametrize("keys", [{"known": ["name"]}, {"has_setting": lambda key: key == "name"}])
def test_overrides_are_limited_to_the_known_keys(keys: dict[str, Any]) -> None:
    document = Document({}, {})
    assert apply_overrides(document, ["name=shop"], what="cluster", **keys).data == {"name": "shop"}
    with pytest.raises(ConfigError, match="unknown cluster setting"):
        apply_overrides(document, ["nodes=2"], what="cluster", **keys)


def test_priorities_are_read_from_a_cluster() -> None:
    spec = load_cluster("patroni", ["nodes=[{name: a, priority: 70}, {name: b, priority: 20}]"])
    assert priorities(spec) == priorities(spec=spec) == priorities(nodes=spec.nodes) == {"a": 70, "b": 20}


def test_an_etcd_member_gets_its_pace_and_further_arguments(tmp_path: Path) -> None:
    nodes, host = load_cluster("etcd").nodes, AsyncMock(folder=tmp_path)
    host.name = nodes[0].name

    def command(*arguments: object, **keywords: object) -> list[str]:
        asyncio.run(start_member(host, nodes, *arguments, program="etcd", **keywords))
        return host.spawn.call_args.args[0].argv

    pace = EtcdTiming(30, 300)
    assert command(pace) == command(pace=pace)
    assert {"--heartbeat-interval=30", "--election-timeout=300"} < set(command(pace))
    more = ["--unsafe-no-fsync", "--snapshot-count", "5", "--max-wals=2"]
    assert command(pace, more=more)[-3:] == ["--unsafe-no-fsync=true", "--snapshot-count=5", "--max-wals=2"]
    assert command(options={"max-wals": "3"})[-1] == "--max-wals=3"


def test_the_watchdog_device_is_in_the_hosts_directory(tmp_path: Path) -> None:
    spec, host = load_cluster("patroni", ["watchdog=on"]), Mock(folder=tmp_path)
    assert watchdog_document(spec, host=host)["device"] == str(tmp_path / "watchdog")
    assert watchdog_document(spec, host) == watchdog_document(spec, folder=tmp_path)


def test_the_backup_configuration_needs_only_a_directory(tmp_path: Path) -> None:
    backup.write_config(tmp_path / "a")
    backup.write_config(folder=tmp_path / "b")
    backup.write_config(load_cluster("patroni", ["backup=on", "pgbackrest.compress-type=gz"]), tmp_path / "c")
    for name, compression in {"a": "lz4", "b": "lz4", "c": "gz"}.items():
        assert f"compress-type={compression}\n" in backup.config(tmp_path / name).read_text()


def test_every_service_takes_its_spec_by_keyword() -> None:
    spec = load_cluster("patroni")
    for service in SERVICES.values():
        assert service.available(spec=spec) == service.unavailable_reason(spec)


def test_a_workload_without_sql_has_the_sql_attributes() -> None:
    assert Workload is sdk.Workload
    assert WORKLOADS["log"].statement == "append"
    kv = WORKLOADS["kv"]
    assert (kv.setup, kv.statement, kv.tables, kv.values_sql) == ((), "", (), "")


def test_only_a_workload_that_declares_a_statement_is_adapted() -> None:
    class Tables:
        tables = ("orders",)

    class Orders(Workload, Tables):
        name = "orders"

    workload = Orders()
    assert as_workload(workload) is workload
    for statement in ("", "SELECT 1"):
        workload.statement = statement
        adapted = as_workload(workload)
        assert (adapted.uses_libpq, adapted.statement, adapted.tables) == (True, statement, ("orders",))


@pytest.mark.parametrize(
    ("module", "old", "new"),
    [
        ("api", "FoundCluster", "DsnCluster"),
        ("faults.sql_fault", "one", "one_row"),
        ("plugins.postgres.faults.sql_fault", "one", "one_row"),
        ("workloads.base", "Call", "Invocation"),
    ],
)
def test_a_renamed_object_keeps_its_old_name(module: str, old: str, new: str) -> None:
    holder = import_module(f"outlast.{module}")
    assert getattr(holder, old) is getattr(holder, new)


@pytest.mark.parametrize(
    ("module", "name", "value"),
    [
        ("cli.options", "RUNTIMES", ("netns", "docker")),
        ("clusters.attached.discovery", "PATRONI_PORT", 8008),
        ("report.terminal", "EVIDENCE_MAX", 5),
        ("report.terminal", "REFUSALS_MAX", 5),
        ("run.nemesis", "FAILOVER_POLL_S", 0.5),
        ("suites.suite", "DEFAULT_SYSTEM", "patroni"),
    ],
)
def test_a_moved_constant_keeps_its_old_name(module: str, name: str, value: object) -> None:
    assert getattr(import_module(f"outlast.{module}"), name) == value


@pytest.fixture
def runner() -> Iterator[asyncio.Runner]:
    with asyncio.Runner() as runner:
        yield runner


@pytest.fixture
def broker(runner: asyncio.Runner, tmp_path: Path) -> Iterator[KafkaBroker]:
    """The broker of a single node that has the topic ``t``, with one partition."""
    kafka, peer, admin = (f"127.0.0.1:{port}" for port in free_ports(3))
    peers = [{"id": 1, "kafka": kafka, "peer": peer, "admin": admin}]
    settings = {"cluster": "c", "node_id": 1, "data_dir": tmp_path, "profile": "tuned", "peers": peers}
    node = Node(parse(settings, "test"), unsafe_no_sync=True)
    runner.run(node.start())
    broker = KafkaBroker(node)
    assert runner.run(comes_true(lambda: node.version.needed == NEWEST, TIMEOUT_S))
    assert not runner.run(broker.propose(commands.create_topic(b"t", 1), TIMEOUT_S)).error
    yield broker
    runner.run(node.stop())


def batch(records: int, sequence: int = -1) -> bytes:
    """Return a batch. With a sequence number, it is that of an idempotent producer."""
    producer = -1 if sequence < 0 else 7
    builder = DefaultRecordBatchBuilder(2, 0, False, producer, min(0, producer), sequence, 1 << 20)
    for offset in range(records):
        builder.append(offset, 1, None, b"x", [])
    return bytes(builder.build())


def request(records: bytes) -> bytearray:
    """Return a Produce request for the topic ``t``, with its length prefix."""
    body = (
        struct.pack(">hhih hhi ih1s iii", 0, 8, 1, -1, -1, -1, 1000, 1, 1, b"t", 1, 0, len(records)) + records
    )
    return bytearray(len(body).to_bytes(4) + body)


def run_of(records: bytes) -> ProduceRun:
    return read_run(8, bytes(request(records)[4:]), 10)


def test_a_broker_produces_in_order_for_a_caller_that_never_waits(
    runner: asyncio.Runner, broker: KafkaBroker
) -> None:
    plain = PartitionData(b"t", 0, batch(2))
    needs_inspection = plain._replace(records=record_batch.with_flags(batch(3), record_batch.APPEND_TIME))
    corrupt = plain._replace(records=plain.records[:-1] + b"!")
    done = Mock()

    async def produce() -> None:
        for data in ([plain], [needs_inspection], [plain, corrupt]):
            steps, _ = broker.produce(USER, Produce(None, -1, 1000, data), done)
            assert all(step is None for step in steps)
        assert broker.admit(USER, run_of(batch(1)), bytearray(), 10) is None
        assert await comes_true(lambda: done.call_count == 3, TIMEOUT_S)

    runner.run(produce())
    first, (inspected, _), (results, reasons) = (call.args for call in done.call_args_list)
    assert first == ([(plain, 0, 0)], {})
    assert inspected[0][1:] == (0, 2)
    assert results == [(plain, 0, 5), (corrupt, code("CORRUPT_MESSAGE"), -1)]
    assert list(reasons) == [1]


def test_a_broker_admits_a_run_to_its_shard(broker: KafkaBroker) -> None:
    assert broker.admit(USER, run_of(batch(2)), request(batch(3)), 10) is broker.node.controller
    assert broker.traffic.produced == 5
    assert broker.admit(USER, run_of(b"corrupt"), bytearray(), 10) is None


def test_a_broker_guards_a_batch_that_could_overtake_the_first(broker: KafkaBroker) -> None:
    for sequence, command in enumerate([b"append", commands.unless_first(b"t", 0, b"append")]):
        data = PartitionData(b"t", 0, batch(1, sequence))
        assert broker.in_sequence(broker.node.controller, data, b"append") == command


def test_offsets_are_committed_without_a_member(runner: asyncio.Runner, broker: KafkaBroker) -> None:
    groups, offsets = broker.groups, {("t", 0): Committed(4, -1, None, 1)}
    assert runner.run(groups.fresh()) == ""
    assert runner.run(groups.commit("a", None, offsets)) == ""
    assert runner.run(groups.commit("b", member=None, offsets=offsets)) == ""
    assert groups.listed() == {"a": ("", "Empty"), "b": ("", "Empty")}
    stranger = Heartbeat("stranger", None, 3, commits=True)
    assert runner.run(groups.commit("a", member=stranger, offsets=offsets)) == "UNKNOWN_MEMBER_ID"
    assert runner.run(groups.commit("a", sender=stranger, offsets=offsets)) == "UNKNOWN_MEMBER_ID"


def test_a_transaction_service_needs_only_a_node(broker: KafkaBroker) -> None:
    service = TransactionService(broker.node)
    service.tick()
    assert service.refusal(USER, b"id") == ""


def test_a_state_machine_has_room_up_to_the_limit(broker: KafkaBroker) -> None:
    assert broker.machine.has_room_for(ALL_PARTITIONS_MAX - 1)
    assert not broker.machine.has_room_for(ALL_PARTITIONS_MAX)


def test_a_produce_response_has_the_given_messages() -> None:
    data = PartitionData(b"t", 0, b"")
    expected = struct.pack(">ih1s iihqqq ih3s i", 1, 1, b"t", 1, 0, 2, -1, -1, -1, 0, 3, b"bad", 0)
    assert write_produce(8, [(data, 2, -1)], messages={0: "bad"}) == expected
    assert write_produce(8, [Produced(data, 2, message="bad")]) == expected


def test_extending_a_run_returns_what_was_added_unless_the_records_are_given() -> None:
    first, second = batch(2), batch(3)
    assert run_of(first).extend(request(second), 10, 1000) == (3, len(second))
    assert run_of(first).extend(request(second), 10, bytes_max=1000) == (3, len(second))
    assert run_of(first).extend(request(second), requests_max=1, bytes_max=1000) == (0, 0)
    assert run_of(batch(2, sequence=0)).extend(request(second), 10, 1000) == (0, 0)
    assert run_of(first).extend(request(second), 2, 10, 1000) == (5, len(first + second))


def test_a_run_is_answered_without_a_log_start_offset() -> None:
    run = run_of(batch(2))
    assert run.responses(Outcome("", 7))[8:] == write_produce(8, [(run.first, 0, 7)], {})
    assert run.responses(Outcome("", 7), 3)[8:] == write_produce(8, [Produced(run.first, 0, 7, 3)])
    assert run.responses(Outcome("CORRUPT_MESSAGE"))[8:] == write_produce(8, [(run.first, 2, -1)], {})


def test_an_epoch_ends_where_a_later_one_starts(tmp_path: Path) -> None:
    partition = Partition(tmp_path, OpenFiles(8))
    for epoch in (1, 3):
        partition.append(record_batch.split(memoryview(batch(2))), epoch)
    assert [partition.end_of_epoch(epoch) for epoch in range(4)] == [0, 2, 2, 4]
