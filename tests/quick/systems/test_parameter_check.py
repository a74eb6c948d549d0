"""PostgreSQL itself validates parameters before a lab is created."""

from __future__ import annotations

from pathlib import Path

import pytest

from outlast._internal.base.config import ClusterSpec, load_cluster
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.postgres.builds.install import PostgresInstall
from outlast._internal.postgres.builds.provisioning import preloaded_libraries
from outlast._internal.postgres.servers import parameter_check
from outlast._internal.postgres.servers.parameter_check import refused_parameters
from outlast._internal.postgres.servers.settings import server_parameters


def spec_with(preset: str = "streaming", **parameters: str | int) -> ClusterSpec:
    return load_cluster(
        preset, [f"postgresql.parameters.{name}={value}" for name, value in parameters.items()]
    )


def test_valid_parameters_are_accepted() -> None:
    assert refused_parameters(spec_with(work_mem="8MB", jit="off", checkpoint_timeout=30)) is None


@pytest.mark.parametrize(
    ("name", "value", "reason"),
    [
        ("no_such_parameter", "1", 'unrecognized configuration parameter "no_such_parameter"'),
        ("max_connections", "many", 'invalid value for parameter "max_connections"'),
        ("work_mem", "4 zB", "Valid units for this parameter"),
        ("wal_keep_segments", "8", 'unrecognized configuration parameter "wal_keep_segments"'),
    ],
)
def test_a_parameter_that_postgresql_rejects_is_refused_with_its_error(
    name: str, value: str, reason: str
) -> None:
    refusal = system("streaming").illegal(spec_with(**{name: value}))
    assert refusal is not None
    assert reason in refusal
    assert "/" not in refusal.replace("postgresql/", "")  # no path of a file that is gone


def test_a_library_that_is_not_there_is_named() -> None:
    refusal = refused_parameters(spec_with(shared_preload_libraries="no_such_library"))
    assert refusal is not None
    assert "does not include no_such_library" in refusal


def test_a_postgresql_that_has_the_library_is_offered(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    bare, full = (
        PostgresInstall(f"{major}.1", tmp_path / str(major) / "bin", "Debian") for major in (18, 15)
    )
    library = full.bin_dir.parent / "lib" / "auto_explain.so"
    library.parent.mkdir(parents=True)
    library.touch()
    monkeypatch.setattr(parameter_check, "installed", lambda _image: (bare, full))
    spec = spec_with(shared_preload_libraries="auto_explain")
    refusal = refused_parameters(spec, lambda _major, _image: bare)
    assert refusal is not None
    assert "PostgreSQL 18.1 (Debian) does not include auto_explain" in refusal
    assert refusal.endswith("installations with all required libraries: version=15 (Debian)")


def test_patroni_converts_the_segments_that_postgresql_13_lost() -> None:
    spec = spec_with("patroni", wal_keep_segments=8)
    assert system("patroni").illegal(spec) is None
    assert "wal_keep_segments" not in server_parameters(spec)
    assert server_parameters(spec)["wal_keep_size"] == "128MB"
    assert server_parameters(spec_with("patroni", wal_keep_segments=4))["wal_keep_size"] == "64MB"
    both = spec_with("patroni", wal_keep_segments=4, wal_keep_size="1GB")
    assert server_parameters(both)["wal_keep_size"] == "1GB"


def test_a_log_directory_of_the_machine_becomes_the_hosts_own() -> None:
    assert server_parameters(spec_with(log_directory="/var/log/postgresql"))["log_directory"] == "../log"
    assert server_parameters(spec_with(log_directory="log"))["log_directory"] == "log"


def test_a_watchdog_of_one_pgpool_is_refused() -> None:
    refusal = system("pgpool").illegal(load_cluster("pgpool", ["pgpool.use_watchdog=on"]))
    assert refusal is not None
    assert "pgpool-watchdog" in refusal


def test_a_library_may_be_named_with_its_suffix() -> None:
    spec = spec_with(shared_preload_libraries="plpgsql.so")
    assert refused_parameters(spec) is None
    assert preloaded_libraries(spec) == ["plpgsql"]
