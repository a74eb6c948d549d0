"""Stated options reach the installed pgBackRest and repmgr, or are refused before there is a lab."""

from __future__ import annotations

from pathlib import Path

import pytest
from skips import needs

from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import ConfigError
from outlast._internal.postgres.backups.backup import config, with_archive, write_config
from outlast._internal.systems.repmgr import settings as repmgr

pytestmark = needs("repmgr", "pgbackrest")

ALWAYS = "postgresql.parameters.archive_mode=always"


@pytest.mark.parametrize(
    ("setting", "message"),
    [
        (ALWAYS, "set pgbackrest.archive-mode-check=off"),
        ("postgresql.parameters.archive_mode=off", "cannot take backups with"),
        ("pgbackrest.compress-type=zip", "'zip' is not allowed"),
        ("pgbackrest.archive-push-queue-max=much", "'much' is not valid"),
        ("pgbackrest.archive-async=perhaps", "archive-async"),
    ],
)
def test_settings_with_which_no_backup_is_made_are_refused(
    setting: str, message: str, tmp_path: Path
) -> None:
    with pytest.raises(ConfigError, match=message):
        with_archive(load_cluster("patroni", ["backup=on", setting]), tmp_path)


def test_stated_options_replace_outlasts_in_pgbackrests_file(tmp_path: Path) -> None:
    sets = ["backup=on", ALWAYS, "pgbackrest={archive-mode-check: off, start-fast: false}"]
    write_config(with_archive(load_cluster("patroni", sets), tmp_path), tmp_path)
    lines = config(tmp_path).read_text().splitlines()
    assert {"archive-mode-check=n", "start-fast=n"} <= set(lines)
    assert "start-fast=y" not in lines


def test_a_stated_conninfo_replaces_all_of_outlasts_options() -> None:
    spec = load_cluster("repmgr", ["repmgr.conninfo=connect_timeout=7"])
    conf = repmgr.files(spec, spec.primary())[repmgr.CONF].decode().splitlines()
    assert [line for line in conf if "conninfo" in line] == [
        f"conninfo = 'host={spec.primary().address} user=repmgr dbname=repmgr connect_timeout=7'"
    ]
    assert repmgr.outage_model(spec).outage_s - repmgr.outage_model(load_cluster("repmgr")).outage_s == 6 * 5
