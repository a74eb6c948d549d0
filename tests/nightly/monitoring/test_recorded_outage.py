"""Under each manager, a real Prometheus records the outage that a client had."""

from __future__ import annotations

import contextlib
import json
import threading
import time
import urllib.parse
import urllib.request
from collections.abc import Iterator
from itertools import pairwise
from typing import Any

import psycopg
import pytest
from program import outlast
from skips import needs
from waiting import until

import outlast as api
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.interfaces.patience import SILENCE_S

pytestmark = [pytest.mark.slow, pytest.mark.timeout(280), needs("prometheus", "prometheus-alertmanager")]

ALERT_FOR_S = 5.0
LATE_S = 4.0
"""A second each for the next sample, its answer, the scrape and the evaluation of the rules."""
EARLY_S = 2.0
"""The client's time to reconnect."""


@contextlib.contextmanager
def writing(dsn: str) -> Iterator[list[float]]:
    """Insert rows over new connections. The list receives the wall-clock time of each commit."""
    commits: list[float] = []
    done = threading.Event()

    def write() -> None:
        while not done.wait(0.2):
            with contextlib.suppress(psycopg.Error), psycopg.connect(dsn, autocommit=True) as connection:
                connection.execute("CREATE TABLE IF NOT EXISTS beats (); INSERT INTO beats DEFAULT VALUES")
                commits.append(time.time())

    threading.Thread(target=write, daemon=True).start()
    try:
        yield commits
    finally:
        done.set()


def recorded(port: int, selector: str) -> list[dict[str, Any]]:
    """Return the matching series with their raw samples."""
    url = f"http://127.0.0.1:{port}/api/v1/query?query={urllib.parse.quote(f'{selector}[10m]')}"
    with urllib.request.urlopen(url, timeout=scaled(5)) as answer:
        return list(json.load(answer)["data"]["result"])


def times(port: int, selector: str, value: str) -> list[float]:
    """Return the times of the samples that have a value."""
    return [at for series in recorded(port, selector) for at, seen in series["values"] if seen == value]


@pytest.fixture
def port(system: str) -> Iterator[int]:
    """The port of Prometheus in a new lab, whose manager has its default timeouts."""
    up = outlast("up", system, "--with", "monitoring", "--name", "outage", "--set", "ports={}", "--json")
    assert up.code == 0, up.err
    yield next(node["published_port"] for node in up.json["nodes"] if node["name"].startswith("prometheus"))
    assert outlast("down", "--all", "--json").json["residue"] == []


@pytest.mark.parametrize(
    "system",
    [
        "patroni",
        "streaming",
        pytest.param("pg_auto_failover", marks=needs("pg_autoctl")),
        pytest.param("repmgr", marks=needs("repmgr")),
        pytest.param("pgpool", marks=needs("pgpool")),
    ],
)
def test_the_metric_and_the_alert_cover_the_clients_outage(system: str, port: int) -> None:
    alert = 'ALERTS{alertname="NoPrimary",alertstate="firing"}'
    with api.cluster(lab="outage") as cluster, writing(cluster.dsn()) as commits:
        until(lambda: commits and times(port, "outlast_writable_nodes", "1"), "the first scrape", 60, 0.5)
        assert outlast("inject", "host_power_off", "--on", "primary").code == 0
        before = len(commits)
        until(lambda: len(commits) > before + 40, "writes to resume", 150, 0.5)
        assert outlast("status", "--json").json["writable"]
        assert cluster.wait_until("writable") == cluster.primary

    start, end = max(pairwise(commits), key=lambda gap: gap[1] - gap[0])
    zeros = [at for at in times(port, "outlast_writable_nodes", "0") if at > commits[0]]
    back = min(at for at in times(port, "outlast_writable_nodes", "1") if at > zeros[0])
    announced = times(port, "outlast_primary_changes_total", "1")[0]
    firing = times(port, alert, "1")
    print(
        f"{system}: no commit for {end - start:.1f} s; metric 0 from {zeros[0] - start:.1f} to {back - start:.1f} s"
    )
    print(f"first and last firing at {[round(at - start, 1) for at in firing[:1] + firing[-1:]]} s")
    assert start < zeros[0] < start + SILENCE_S + scaled(LATE_S)
    assert end - scaled(EARLY_S) < back < end + scaled(LATE_S)
    assert zeros[-1] < back == announced
    if firing or end - start > SILENCE_S + ALERT_FOR_S + LATE_S:
        assert start + ALERT_FOR_S < firing[0] < start + SILENCE_S + ALERT_FOR_S + scaled(LATE_S)
        assert end - scaled(EARLY_S) < firing[-1] + 1 < end + scaled(LATE_S)
    assert not recorded(port, 'ALERTS{alertname="MoreThanOnePrimary"}')
    for series in recorded(port, "outlast_node_timeline"):
        timelines = [int(value) for _, value in series["values"]]
        assert timelines == sorted(timelines), series["metric"]
    if system == "pgpool":
        assert max(times(port, "outlast_manager_up", "1")) > end, "a dead backend must not hide the others"
    if system == "pg_auto_failover":  # The queries and legends of the dashboard in saifoufa1/PostgresSQL-HA.
        assert len(recorded(port, 'pg_auto_failover_node_state_health_code{nodename!=""}')) == 3
        assert len(recorded(port, 'pg_auto_failover_node_state_reported_state_code{nodename!=""}')) == 3
        assert len(recorded(port, 'pg_stat_replication_replay_lag_bytes{application_name!=""}')) == 2
