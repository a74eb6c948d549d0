"""Settings and hints follow the release of a program that is installed."""

from __future__ import annotations

from contextlib import nullcontext
from pathlib import Path

import pytest
from checkout import CHECKOUT

from outlast._internal.base.config.loader import load_cluster
from outlast._internal.base.errors import UnavailableError
from outlast._internal.places.as_written.reading.reader import read_stack
from outlast._internal.places.as_written.software.choice import LabPrograms
from outlast._internal.postgres.builds.install import find
from outlast._internal.systems.pg_auto_failover import keeper
from outlast._internal.systems.pgpool import agent_protocol, command, export, releases, settings
from outlast._internal.systems.pgpool.system import SYSTEM
from outlast._internal.systems.streaming.leadership import Leadership, Record

RENAMED = {"socket_dir", "unix_socket_directories", "delegate_IP", "delegate_ip", "logdir", "work_dir"}


def names(conf: str) -> set[str]:
    return {line.split(" = ")[0] for line in conf.splitlines()} & RENAMED


def pgpool_build(folder: Path, version: str) -> str:
    program = folder / "pgpool"
    program.write_text(f"#!/bin/sh\necho 'pgpool-II version {version} (name)' >&2\n")
    program.chmod(0o755)
    return f"bin.pgpool={program}"


@pytest.mark.parametrize(
    ("version", "expected"),
    [
        ("4.3.5", {"socket_dir", "delegate_IP", "logdir"}),
        ("4.4.0", {"unix_socket_directories", "delegate_ip", "logdir"}),
        ("4.7beta1", {"unix_socket_directories", "delegate_ip", "work_dir"}),
    ],
)
def test_pgpool_gets_the_names_of_its_release(tmp_path: Path, version: str, expected: set[str]) -> None:
    spec = load_cluster("pgpool-watchdog", [pgpool_build(tmp_path, version)])
    assert names(settings.pgpool_conf(spec, spec.services[0], watchdog=True)) == expected


def test_files_whose_watchdog_would_hear_no_heartbeat_are_refused(monkeypatch) -> None:
    spec = load_cluster(str(CHECKOUT / "tests/support/stacks/pgpool-ssh"))
    monkeypatch.setattr(LabPrograms, "_version", lambda *_: "4.6.1")
    with pytest.raises(UnavailableError, match="no heartbeats"):
        LabPrograms(
            spec, read_stack([str(CHECKOUT / "tests/support/stacks/pgpool-ssh")]), find(None)
        ).by_host()


def test_an_export_has_the_names_of_the_pgpool_that_will_read_it(tmp_path: Path) -> None:
    spec = load_cluster("pgpool", [pgpool_build(tmp_path, "4.6.1")])
    assert names(export.pgpool_conf(spec, {})) == {"unix_socket_directories", "logdir"}
    assert names(export.pgpool_conf(spec, {}, releases.OLDEST)) == {"socket_dir", "logdir"}


@pytest.mark.parametrize(
    ("preset", "version", "sets", "refused"),
    [
        ("pgpool-watchdog", "4.6.1", [], True),
        ("pgpool-watchdog", "4.6.1", ["pgpool.wd_lifecheck_method=query"], False),
        ("pgpool-watchdog", "4.6.3", [], False),
        ("pgpool-watchdog", "4.5.9", [], False),
        ("pgpool", "4.6.1", [], False),
    ],
)
def test_a_watchdog_that_would_hear_no_heartbeat_is_refused(
    tmp_path: Path, preset: str, version: str, sets: list[str], refused: bool
) -> None:
    reason = SYSTEM.unavailable_reason(load_cluster(preset, [pgpool_build(tmp_path, version), *sets]))
    assert "wd_lifecheck_method=query" in str(reason) if refused else reason is None


@pytest.mark.parametrize(
    ("status", "new_main", "fenced"),
    [("down\nup\n", 1, False), ("up\ndown\n", 0, True), ("down\nup\n", -1, True)],
)
def test_a_repeated_failover_command_does_not_fence_a_primary_that_is_attached(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, status: str, new_main: int, fenced: bool
) -> None:
    nodes = {
        str(at): {"name": name, "address": name, "successors": {}, "eligible": []}
        for at, name in enumerate("ab")
    }
    config = {"address": "lb", "peers": [], "lease_s": 0, "sync": "off", "pcp": "", "nodes": nodes}
    sent: list[tuple[str, str]] = []

    def tell(_folder: Path, address: str, order: dict[str, str], _timeout_s: float) -> dict[str, bool]:
        sent.append((address, order["do"]))
        return {"was_running": False, "running": False}

    monkeypatch.setattr(agent_protocol, "read_config", lambda _folder: config)
    monkeypatch.setattr(agent_protocol, "call_agent", tell)
    Leadership(tmp_path).write(Record("b", 2, ()))
    (tmp_path / command.STATUS).write_text(status)
    with pytest.raises(agent_protocol.CommandError, match="failover aborted") if fenced else nullcontext():
        command.Commands(tmp_path).failover(1, new_main, command.UNKNOWN)
    assert (("b", "fence") in sent) == fenced


def test_a_hint_names_the_version_that_was_asked_for() -> None:
    with pytest.raises(UnavailableError) as refused:
        keeper.find(12)
    assert refused.value.hint == "apt-get install postgresql-12-auto-failover"
