"""Differences from the defaults, for every preset; some need installed programs to render their settings."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Sequence
from pathlib import Path

import pytest
from skips import needs

from outlast._internal.base.config import load_cluster, preset_names
from outlast._internal.drill.run.differences import all_differences, rendered_cluster
from outlast._internal.lab.interfaces.programs import program
from outlast._internal.lab.routes.registry import with_route
from outlast._internal.postgres.backups.backup import with_archive
from outlast._internal.postgres.servers.defaults import PGBACKREST
from outlast._internal.results.history.differences import SettingDifference

pytestmark = needs("repmgr", "pgbackrest", "haproxy")

SERVICES = "services=[{name: lb, kind: haproxy}, {name: pool, kind: pgbouncer}]"
EVERYTHING = ("profile=fast", "fsync=off", "sync=strict")


def found(preset: str, sets: Sequence[str] = ()) -> dict[tuple[str, str], SettingDifference]:
    spec = with_archive(load_cluster(preset, sets), Path("/lab"))
    rendered = rendered_cluster(spec, [member.name for member in spec.members()])
    return {(one.program, one.setting): one for one in all_differences(rendered)}


def printed(*argv: str | Path) -> str:
    done = subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False)
    return done.stdout + done.stderr


@pytest.mark.parametrize(
    ("preset", "sets"),
    [
        *((preset, sets) for preset in preset_names() for sets in ((), EVERYTHING)),
        ("patroni", (SERVICES, "watchdog=on", "hostnames=files", "zones={a: [pg-node-2]}", "prefer_zone=a")),
        ("patroni", (SERVICES, "haproxy={maxconn: 9000, server_maxconn: 5}", "tls=on")),
        *((preset, ("tls=on",)) for preset in ("pgpool", "pg_auto_failover", "repmgr")),
        ("patroni", ("backup=on",)),
    ],
)
def test_each_setting_that_outlast_renders_has_a_known_default_or_is_wiring(
    preset: str, sets: tuple[str, ...]
) -> None:
    differences = found(preset, sets)
    assert differences
    assert [key for key, one in differences.items() if one.default is None and not one.stated] == []
    assert [key for key, one in differences.items() if re.search(r"172\.28\.|/lab/", one.value)] == []


@pytest.mark.parametrize(
    ("preset", "setting", "key"),
    [
        ("patroni", "patroni.ttl=40", ("Patroni", "ttl")),
        ("patroni", "patroni.postgresql.parameters.shared_buffers=32MB", ("PostgreSQL", "shared_buffers")),
        ("patroni", "etcd.election-timeout=3000", ("etcd", "election-timeout")),
        ("pgpool", "pgpool.health_check_period=7", ("Pgpool-II", "health_check_period")),
        ("repmgr", "repmgr.conninfo=tcp_user_timeout=9", ("repmgr", "conninfo.tcp_user_timeout")),
        (
            "pg_auto_failover",
            "pg_auto_failover.primary_demote_timeout=9",
            ("pg_auto_failover", "primary_demote_timeout"),
        ),
    ],
)
def test_a_difference_says_whether_the_user_stated_it(
    preset: str, setting: str, key: tuple[str, str]
) -> None:
    assert not found(preset, ["profile=fast"])[key].stated
    assert found(preset, ["profile=fast", setting])[key].stated


def test_the_archives_parameters_are_outlasts_and_a_password_is_hidden() -> None:
    differences = found("patroni", ["backup=on", "patroni.etcd3.password=hunter2"])
    assert not differences["PostgreSQL", "archive_timeout"].stated
    assert differences["Patroni", "etcd3.password"].value == "(hidden)"


def test_a_service_that_was_left_out_has_no_differences() -> None:
    spec = with_route(load_cluster("patroni"), "haproxy")
    assert "HAProxy" not in {settings.table.program for settings in rendered_cluster(spec, [])}


def test_pgbackrests_defaults_are_those_in_its_help() -> None:
    commands = ("backup", "archive-push", "archive-get")
    said = " ".join(" ".join(printed(program("pgbackrest"), "help", command) for command in commands).split())
    listed = {part.split()[0]: re.findall(r"default=([^\]]*)", part) for part in said.split(" --")}
    for name, default in PGBACKREST.defaults.items():
        if name not in ("log-level-stderr", "compress-level"):  # releases differ
            assert listed[name.replace("repo1", "repo")] == ([default] if default else []), name
