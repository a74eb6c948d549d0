"""Settings and hints fit the installed Pgpool-II and repmgr."""

from __future__ import annotations

from pathlib import Path

from skips import needs

from outlast._internal.base.config.loader import load_cluster
from outlast._internal.postgres.builds.packages import postgres_package_hint
from outlast._internal.systems.pgpool import settings

RENAMED = {"socket_dir", "unix_socket_directories", "delegate_IP", "delegate_ip", "logdir", "work_dir"}


def names(conf: str) -> set[str]:
    return {line.split(" = ")[0] for line in conf.splitlines()} & RENAMED


@needs("pgpool")
def test_the_installed_pgpool_knows_the_renamed_settings_that_it_gets() -> None:
    spec = load_cluster("pgpool-watchdog")
    assert settings.unknown(names(settings.pgpool_conf(spec, spec.services[0], watchdog=True))) == ()


@needs("repmgr")
def test_a_hint_names_the_postgresql_of_this_distribution() -> None:
    major = postgres_package_hint().rpartition("-")[2]
    assert Path("/usr/lib/postgresql", major, "bin/repmgr").exists()
