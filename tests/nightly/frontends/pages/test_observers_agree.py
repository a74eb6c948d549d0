"""The status, the live page and the exporter agree about a real pg_auto_failover cluster."""

from __future__ import annotations

import asyncio
import contextlib
import signal
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, cast

import pytest
from program import outlast
from served import serving
from skips import needs
from waiting import delay, until

from outlast._internal.base.clock import wall_ms
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.clusters.shown_view import shown_view
from outlast._internal.postgres.servers.server_group import ServerGroup

pytestmark = [pytest.mark.lab, needs("pg_autoctl")]

OpenPage = Callable[..., Any]
PRIMARY = "postgres-primary"
NO_FAILOVER = "node_considered_unhealthy_timeout=600000"
STALL_S = 3.2
"""Longer than a drill's probe waits, and shorter than the limit on silence."""


@pytest.fixture(scope="module")
def state(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    folder = tmp_path_factory.mktemp("agree")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("OUTLAST_STATE", str(folder))
        try:
            up = outlast(
                "up",
                "pg_auto_failover",
                "--name=lab",
                f"--set=pg_auto_failover.{NO_FAILOVER}",
                "--set=ports={}",
            )
            assert up.code == 0, up.err
            yield folder
        finally:
            outlast("down", "--lab=lab")


@pytest.fixture(autouse=True)
def _shared_state(state: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OUTLAST_STATE", str(state))


@contextlib.contextmanager
def live_page(open_page: OpenPage, state: Path) -> Iterator[Any]:
    with serving(state) as served:
        yield open_page(f"{served.url}#token={served.token}")


def run(work: Any) -> Any:
    """Run a coroutine in another thread, because the browser owns this thread's event loop."""
    with ThreadPoolExecutor() as pool:
        return pool.submit(asyncio.run, work).result()


def metric(name: str) -> float | None:
    port = lookup.attach("lab").lab.published["postgres-exporter"].port
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=30) as answer:
        for line in answer.read().decode().splitlines():
            if line.startswith(name):
                return float(line.split()[-1])
    return None


async def signal_primary(number: signal.Signals, after_s: float = 0) -> None:
    cluster = cast(ServerGroup, lookup.attach("lab"))
    pids = await cluster.server_pids(PRIMARY)
    await delay(after_s)
    await cluster.lab.hosts[PRIMARY].signal(number, pids=pids)


def test_the_status_names_changed_timeouts_and_each_role() -> None:
    lines = outlast("status").out.splitlines()
    assert f"changed timeouts: {NO_FAILOVER}" in lines
    assert ["grafana", "dashboards"] in [line.split()[:2] for line in lines]


def test_the_page_shows_replication_and_no_leader_lock(open_page: OpenPage, state: Path) -> None:
    with live_page(open_page, state) as page:
        for standby in ("postgres-replica1", "postgres-replica2"):
            page.wait_for_selector(
                f"#nodes tr:has-text('{standby}'):has-text('secondary, quorum'):has-text('0 B')"
            )
        page.wait_for_selector(".panel:has-text('Replay lag'):has-text('postgres-replica1')")
        assert page.locator("#topology .way").count() == 2
        assert "leader lock" not in page.locator("#house").inner_text()


def test_probes_are_not_counted_as_load() -> None:
    name = "outlast_node_write_transactions_total"
    commits = "outlast_writable_commits_total"
    until(lambda: metric(name), "a sample of the primary")
    writes_before = metric(name) or 0
    commits_before = metric(commits) or 0
    until(lambda: (metric(commits) or 0) > commits_before + 30, "the probes to commit")
    assert (metric(name) or 0) - writes_before < 10  # autovacuum may analyse some tables
    cluster = cast(ServerGroup, lookup.attach("lab"))
    for _ in range(10):
        run(cluster.query_node(PRIMARY, "SELECT txid_current()", 30))
    until(lambda: (metric(name) or 0) >= writes_before + 10, "the writes to be counted")


@pytest.mark.alone
def test_a_slow_primary_is_not_reported_as_missing(open_page: OpenPage, state: Path) -> None:
    async def view_during_stall() -> Any:
        cluster = lookup.attach("lab")
        await signal_primary(signal.SIGSTOP)
        view, _ = await asyncio.gather(shown_view(cluster), signal_primary(signal.SIGCONT, STALL_S))
        return view

    with live_page(open_page, state) as page:
        page.wait_for_selector("#whole.good")
        outages = metric("outlast_node_outages_total")
        view = run(view_during_stall())
        assert (view.primary, view.writable) == (PRIMARY, True)
        page.wait_for_selector("#whole.good")
        assert page.locator("#log .bad").all_inner_texts() == []
        assert metric("outlast_node_outages_total") == outages


def test_a_frozen_primary_is_reported_everywhere(open_page: OpenPage, state: Path) -> None:
    trouble = f"the primary is not known: {PRIMARY} did not answer in time"
    with live_page(open_page, state) as page:
        page.wait_for_selector("#whole.good")
        run(signal_primary(signal.SIGSTOP))
        try:
            page.wait_for_selector(f"#nodes tr:has-text('{PRIMARY}'):has-text('not known')")
            assert f"not healthy: {trouble}" in outlast("status").out
            page.wait_for_selector(f"#whole.bad:has-text('{trouble}')")
            until(lambda: metric(f'outlast_node_up{{node="{PRIMARY}"}}') == 0, "the node to count as down")
            assert metric("outlast_writable_nodes") == 0
        finally:
            run(signal_primary(signal.SIGCONT))
        page.wait_for_selector("#whole.good")


def test_an_earlier_stop_is_logged_as_a_stop_at_its_own_time(open_page: OpenPage, state: Path) -> None:
    assert outlast("stop", "postgres-replica2").code == 0
    stopped_ms = wall_ms()
    with live_page(open_page, state) as page:
        stop = page.wait_for_selector("#log li:has-text('stopped postgres-replica2')")
        assert int(stop.get_attribute("data-at")) <= stopped_ms
        page.wait_for_selector("#whole.bad:has-text('postgres-replica2 is unreachable')")
        assert "is now a" not in page.locator("#log").inner_text()
        assert outlast("start", "postgres-replica2").code == 0
        page.wait_for_selector("#log li:has-text('started postgres-replica2')")
