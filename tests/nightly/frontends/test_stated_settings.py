"""Settings that a user states to reproduce an incident take effect on real clusters, and the report lists them."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from program import outlast
from skips import needs

HUNG = """
cluster: {preset: streaming, nodes: 1, sync: off}
workload: {append: {clients: 2, rate: 20/s, timeouts: none}}
timeline:
  - {at: 1s, fault: host_frozen, on: pg-node-1, heal: 7s}
duration: 9s
checks: {acked_lost: 0}
"""
QUOTA = """
cluster: {profile: fast, etcd: {quota-backend-bytes: 98304}}
workload: {append: {clients: 4, rate: 40/s}}
timeline:
  - {at: 45s, fault: host_power_off, on: primary, heal: end}
duration: 80s
recovery: 5s
checks: {acked_lost: 0, outage_s: 30}
"""
ALWAYS = """
cluster:
  preset: streaming
  nodes: 2
  backup: on
  postgresql: {parameters: {archive_mode: always}}
  pgbackrest: {archive-mode-check: off}
workload: {append: {clients: 2, rate: 20/s}}
timeline:
  - {at: 1s, action: backup}
duration: 15s
checks: {acked_lost: 0, restorable: true}
"""


def drill(text: str, folder: Path) -> Any:
    file = folder / "stated.yaml"
    file.write_text(text)
    done = outlast("drill", str(file), "--json")
    assert done.out, done.err
    return done.json


def differences(run: Any, program: str) -> dict[str, tuple[str, bool]]:
    return {
        one["setting"]: (one["value"], one["stated"])
        for one in run["differences"]
        if one["program"] == program
    }


def gave_up(run: Any) -> set[str]:
    return {one["reason"] for one in run["refused"] if one["reason"].startswith("no answer")}


def test_clients_without_timeouts_wait_for_a_frozen_server(tmp_path: Path) -> None:
    run = drill(HUNG, tmp_path)
    assert gave_up(run) == set()  # by default they give up after 5 s
    assert "not sent: every client is busy" in {one["reason"] for one in run["refused"]}
    assert "query_timeout" not in differences(run, "clients (append)")


def test_clients_give_up_at_the_stated_timeout_and_the_report_lists_it(tmp_path: Path) -> None:
    run = drill(HUNG.replace("none", "{query: 700ms}").replace("7s", "2s").replace("9s", "4s"), tmp_path)
    assert gave_up(run) == {"no answer within 0.7 s"}
    assert differences(run, "clients (append)")["query_timeout"] == ("0.7s", True)
    assert differences(run, "PostgreSQL")["wal_retrieve_retry_interval"] == ("500ms", False)
    page = tmp_path / "report.html"
    outlast("report", run["store"], "--html", str(page))
    assert "wal_retrieve_retry_interval" in page.read_text()


@pytest.mark.slow
def test_patroni_cannot_fail_over_once_etcd_has_reached_its_quota(tmp_path: Path) -> None:
    run = drill(QUOTA, tmp_path)
    assert run["verdict"] == "fail"
    logs = "".join(log.read_text(errors="replace") for log in Path(run["store"]).rglob("*.log"))
    assert "database space exceeded" in logs


@pytest.mark.slow
@needs("pgbackrest")
def test_a_backup_is_made_and_restored_with_archive_mode_always(tmp_path: Path) -> None:
    run = drill(ALWAYS, tmp_path)
    assert {check["name"]: check["verdict"] for check in run["checks"]}["restorable"] == "pass"
    assert differences(run, "pgBackRest")["archive-mode-check"] == ("n", True)
