"""Options of etcd, pgBackRest and repmgr's connections reach the program, or are refused before there is a lab."""

from __future__ import annotations

from pathlib import Path

import pytest
from program import outlast_in_process

from outlast._internal.base.config import load_cluster, stored_cluster, to_document
from outlast._internal.base.errors import ConfigError
from outlast._internal.compat.compose_export import compose_project
from outlast._internal.lab.clusters.exports import config_files
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.systems.etcd import cluster as etcd_cluster
from outlast._internal.systems.etcd.member import member_options
from outlast._internal.systems.etcd.section import OPTIONS, chosen_etcd, etcd_options
from outlast._internal.systems.repmgr import settings as repmgr

QUOTA = "etcd.quota-backend-bytes=65536"
ALWAYS = "postgresql.parameters.archive_mode=always"


@pytest.mark.parametrize(
    ("preset", "sets", "message"),
    [
        ("patroni", ["etcd.listen-client-urls=x"], "Outlast sets the names and URLs"),
        ("patroni", ["etcd.peer-cert-file=x"], "use tls=on"),
        ("patroni", ["etcd.quota-bytes=1"], "not a supported etcd option"),
        ("patroni", ["etcd.quota-backend-bytes=2GB"], r"integer \(bytes\)"),
        ("patroni", ["etcd.quota-backend-bytes=1000"], "at least 65536"),
        ("patroni", ["etcd.heartbeat-interval=500"], "got 1000 ms with a heartbeat of 500 ms"),
        ("patroni", ["etcd.election-timeout=60000"], "and 50000 ms"),
        ("patroni", ["etcd.program=newest"], "any, embedded, machine"),
        ("patroni", ["etcd=[]"], "any, embedded, machine"),
        ("repmgr", [QUOTA], "does not use etcd"),
        ("patroni", ["pgbackrest.archive-async=on"], "require backup=on"),
        ("patroni", ["backup=on", "pgbackrest.repo1-path=/x"], "a single repository"),
        ("patroni", ["backup=on", "pgbackrest.repo1-cipher-pass=x"], "passphrase"),
        ("patroni", ["backup=on", "pgbackrest.proces-max=2"], "unknown or unsupported pgBackRest option"),
    ],
)
def test_an_option_that_cannot_take_effect_is_refused(preset: str, sets: list[str], message: str) -> None:
    with pytest.raises(ConfigError, match=message):
        load_cluster(preset, sets)


@pytest.mark.parametrize("sets", [["etcd=machine", QUOTA], [QUOTA, "etcd=machine"]])
def test_the_choice_of_etcd_and_its_options_keep_each_other(sets: list[str]) -> None:
    spec = load_cluster("patroni", sets)
    assert (chosen_etcd(spec.etcd), etcd_options(spec.etcd)) == ("machine", {"quota-backend-bytes": "65536"})
    assert stored_cluster(to_document(spec), "run.json") == spec


def test_a_stated_timing_replaces_the_profiles_and_moves_the_allowed_outage() -> None:
    spec = load_cluster("etcd", ["profile=fast", "etcd.election-timeout=5000"])
    options = member_options(spec, 3)
    assert (options["heartbeat-interval"], options["election-timeout"]) == ("100", "5000")
    assert etcd_cluster.outage_model(spec).outage_s == 15


def test_etcd_takes_every_option_that_can_be_set() -> None:
    sets = [f"etcd.{name}={default or '1s'}" for name, (default, _) in OPTIONS.items()]
    assert system("etcd").illegal(load_cluster("etcd", sets)) is None


def test_an_option_that_the_chosen_etcd_lacks_is_refused(tmp_path: Path) -> None:
    etcd = tmp_path / "etcd"
    etcd.write_text('#!/bin/sh\necho "flag provided but not defined: $1" >&2\nexit 2\n')
    etcd.chmod(0o755)
    spec = load_cluster("etcd", [QUOTA, f"bin.etcd={etcd}"])
    assert "not defined: --quota-backend-bytes" in str(system("etcd").illegal(spec))


def test_exports_carry_etcds_options() -> None:
    spec = load_cluster("patroni", [QUOTA])
    assert "--quota-backend-bytes=65536" in compose_project(spec)["docker-compose.yml"]
    assert "ETCD_QUOTA_BACKEND_BYTES=65536\n" in config_files(spec)["etcd.env"]


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("host=db1 connect_timeout=2", "cannot contain host"),
        ("password=hunter2", "cannot contain password"),
        ("password hunter2", "must contain libpq options"),
        ("keepalives_idle=0", "from 1"),
        ("connect_timeout=soon", "must be an integer"),
    ],
)
def test_a_conninfo_that_would_break_the_lab_is_refused(options: str, message: str) -> None:
    refusal = str(repmgr.illegal(load_cluster("repmgr", [f"repmgr.conninfo={options}"])))
    assert message in refusal
    assert "hunter2" not in refusal


@pytest.mark.parametrize("source", ["patroni", "primary-power-off"])
def test_validate_refuses_a_cluster_or_drill_that_would_make_no_backup(source: str) -> None:
    done = outlast_in_process("validate", source, "--set", "backup=on", "--set", ALWAYS)
    assert done.code == 64
    assert "archive-mode-check" in done.err
