"""``outlast import`` reports facts first, and writes only what ``validate`` accepts."""

from __future__ import annotations

from pathlib import Path

import pytest
from program import outlast_in_process

FACTS = ["manager", "nodes", "roles", "sync", "timing", "version"]


@pytest.fixture
def patroni(tmp_path: Path) -> str:
    file = tmp_path / "patroni.yml"
    file.write_text(
        "scope: shop\nname: db1\nbootstrap:\n  dcs:\n    synchronous_mode: true\n"
        "  pg_hba:\n  - host replication replicator <node_ip>/16 md5\n"
    )
    return str(file)


def test_the_report_starts_with_the_facts_and_shows_notes_only_with_verbose(patroni: str) -> None:
    lines = outlast_in_process("import", patroni).err.splitlines()
    assert [line.split()[0] for line in lines[:6]] == FACTS
    assert lines[3].endswith(f"[read: {patroni}:5]")
    assert not [line for line in lines if line.startswith("taken")]
    assert "\ntaken " in outlast_in_process("import", patroni, "-v").err


def test_json_has_facts_and_warnings(patroni: str) -> None:
    document = outlast_in_process("import", patroni, "--nodes", "1", "--json").json
    assert list(document["facts"]) == FACTS
    sync = document["facts"]["sync"]
    assert (sync["value"], sync["basis"], sync["file"], sync["line"]) == ("on", "read", patroni, 5)
    assert any("only 0 can be synchronous" in warning["text"] for warning in document["warnings"])
    assert {"file", "name", "system", "cluster", "text", "refused", "notes"} <= set(document)


def test_a_file_with_a_placeholder_in_a_rule_gives_a_valid_cluster(patroni: str, tmp_path: Path) -> None:
    out = str(tmp_path / "cluster.yaml")
    assert outlast_in_process("import", patroni, "-o", out).code == 0
    assert outlast_in_process("validate", out).code == 0


def test_a_cluster_that_validate_would_refuse_is_not_written(patroni: str, tmp_path: Path) -> None:
    out = tmp_path / "cluster.yaml"
    done = outlast_in_process("import", patroni, "--set", "patroni.ttl=5", "-o", str(out))
    assert (done.code, out.exists()) == (64, False)
    assert "a lab cannot run this cluster" in done.err


@pytest.mark.parametrize("system", ["patroni", "pg_auto_failover", "pgpool", "repmgr", "streaming"])
def test_system_gives_a_valid_synchronous_cluster_of_that_manager(patroni: str, system: str) -> None:
    document = outlast_in_process("import", patroni, "--system", system, "--json").json
    assert (document["system"], document["cluster"]["sync"]) == (system, "on")


@pytest.mark.parametrize("version", [15, 16, 17, 18])
def test_libraries_that_this_machine_lacks_do_not_stop_an_import(tmp_path: Path, version: int) -> None:
    file, out = tmp_path / "postgresql.conf", str(tmp_path / "cluster.yaml")
    file.write_text("shared_preload_libraries = 'pg_stat_statements, no_such_library'\n")
    done = outlast_in_process("import", str(file), "--set", f"version={version}", "-o", out)
    assert "not preloaded" in done.err
    assert outlast_in_process("validate", out).code == 0


def test_a_mistyped_cluster_is_named_as_the_mistake(patroni: str) -> None:
    done = outlast_in_process("import", patroni, "--cluster", "shpo")
    assert (
        done.code == 64 and "--cluster shpo: the files do not describe a cluster with that name" in done.err
    )
    assert "--format" not in done.err
