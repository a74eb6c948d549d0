"""The built-in dashboard page in a real browser, with a real Prometheus that has scraped a real switchover."""

from __future__ import annotations

import contextlib
import json
import re
import socket
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest
from pages import serious
from program import outlast
from skips import cannot, needs
from waiting import until

from outlast._internal.base.config import load_cluster
from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.lab.interfaces.programs import missing
from outlast._internal.monitoring import dashboard_service
from outlast._internal.monitoring.grafana.catalogue import DASHBOARDS
from outlast._internal.monitoring.page.config import PageConfig
from outlast._internal.monitoring.page.server import PageServer
from outlast._internal.monitoring.services import with_monitoring
from outlast._internal.results.history.live import read_live

OpenPage = Callable[..., Any]
PHONE_PX = 390


@dataclass(frozen=True)
class MonitoredLab:
    url: str
    state: Path
    printed: str
    primary: str


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[MonitoredLab]:
    """A lab after a switchover drill, started while port 3000 was taken."""
    cannot(None if missing("grafana") else "Grafana is installed, so the built-in page is not served")
    state = tmp_path_factory.mktemp("dashboards")
    with pytest.MonkeyPatch.context() as patch, socket.socket() as taken:
        patch.setenv("OUTLAST_STATE", str(state))
        with contextlib.suppress(OSError):  # then another program has it
            taken.bind(("127.0.0.1", 3000))
            taken.listen()
        up = outlast("up", "patroni", "--profile=fast", "--with=monitoring", "--set=ports={}", "--name=lab")
        assert up.code == 0, up.err
        try:
            (url,) = re.findall(r"^dashboards: (\S+)", up.out, re.M)
            drill = outlast("drill", "switchover", "--lab=lab", "--json")
            assert "verdict" in drill.json, drill.err
            yield MonitoredLab(url, state, up.out, outlast("status", "--json").json["primary"])
        finally:
            assert outlast("down", "--all", "--json").json["residue"] == []


@pytest.fixture
def monitored(lab: MonitoredLab, monkeypatch: pytest.MonkeyPatch) -> MonitoredLab:
    monkeypatch.setenv("OUTLAST_STATE", str(lab.state))
    return lab


def opened(open_page: OpenPage, url: str, **given: Any) -> Any:
    page = open_page(url, **given)
    page.wait_for_selector("html[data-ready]")
    return page


def panel(page: Any, title: str) -> Any:
    return page.locator(".panel").filter(has=page.get_by_role("heading", name=title, exact=True))


@pytest.mark.lab
@pytest.mark.timeout(280)
@needs("prometheus")
class TestWithPrometheus:
    def test_up_and_status_print_the_address_and_what_serves_it(self, monitored: MonitoredLab) -> None:
        line = f"dashboards: {monitored.url} (built-in page; Grafana is not installed)"
        assert line in monitored.printed
        assert line in outlast("status").out
        assert not monitored.url.endswith(":3000")

    def test_the_live_outage_is_the_verdicts(self, monitored: MonitoredLab) -> None:
        (run,) = (monitored.state / "runs").iterdir()
        findings = json.loads((run / "run.json").read_text())["document"]["findings"]
        (outage_s,) = (finding["value"] for finding in findings if finding["name"] == "outage")
        live = read_live(run)
        assert live is not None
        assert live.outage_worst_s == round(outage_s, 3)

    def test_every_panel_has_data_and_the_switchover_is_marked(
        self, open_page: OpenPage, monitored: MonitoredLab, axe: str
    ) -> None:
        page = opened(open_page, f"{monitored.url}/?from=now-15m&to=now")
        assert page.locator("h1").inner_text() == "PostgreSQL HA Cluster Dashboard"
        page.wait_for_selector(f"#failovers button:has-text('{monitored.primary} became primary')")
        assert panel(page, "Primary").locator(".figure").inner_text() == monitored.primary
        assert re.search(
            r"pg-node-\d [\d.]+ [kM]?B", panel(page, "WAL position").locator(".legend").inner_text()
        )
        assert serious(page, axe) == []
        for board in (board for board in DASHBOARDS if board.system == "patroni"):
            page.locator("#boards").select_option(label=board.title)
            page.wait_for_selector("html[data-ready]")
            assert page.locator(".panel h3").all_inner_texts() == [one.title for one in board.panels()]
            empty = page.locator(".panel:has(.empty, .none, .error:not(:empty)) h3").all_inner_texts()
            assert set(empty) <= {one.title for one in board.panels() if one.sparse}
            charts = page.locator(".chart").count()
            assert page.locator(".chart:has(.mark):has(text.time)").count() == charts > 0
        assert all(asked.startswith(f"{monitored.url}/") for asked in page.asked)

    def test_each_node_has_one_lane_and_values_are_coloured(
        self, open_page: OpenPage, monitored: MonitoredLab
    ) -> None:
        page = opened(open_page, f"{monitored.url}/?from=now-15m&to=now")
        for title in ("Role", "Node state", "Synchronous state", "Replication slots"):
            lanes = panel(page, title).locator(".name").all_text_contents()
            assert [lane.replace("_", "-") for lane in lanes] == ["pg-node-1", "pg-node-2", "pg-node-3"]
        assert panel(page, "Writable nodes").get_attribute("data-color") == "green"
        assert panel(page, "Availability").locator(".state.red").count() > 0

    def test_the_time_range_can_be_chosen_and_the_page_fits_a_phone(
        self, open_page: OpenPage, monitored: MonitoredLab
    ) -> None:
        page = opened(open_page, f"{monitored.url}/?from=now-1h&to=now", width=PHONE_PX, scheme="dark")
        assert page.evaluate("document.documentElement.scrollWidth") <= PHONE_PX
        page.locator("#failovers button").first.click()
        page.wait_for_selector("html[data-ready]")
        start_ms, end_ms = map(int, re.findall(r"=(\d+)", page.url))
        assert end_ms - start_ms == 90_000
        assert panel(page, "Timeline").locator(".mark").count() == 1
        page.locator("#range").select_option(label="Last 24 hours")
        assert page.url.endswith("?from=now-24h&to=now")
        page.goto(f"{monitored.url}/?from=1000&to=61000")
        page.wait_for_selector("html[data-ready]")
        assert panel(page, "Timeline").locator(".empty").text_content() == "No data in this time range"

    def test_the_page_reports_that_prometheus_is_down_and_recovers_by_itself(
        self, open_page: OpenPage, monitored: MonitoredLab
    ) -> None:
        page = opened(open_page, monitored.url)
        assert outlast("inject", "process_kill", "--on=prometheus", "--set=process=prometheus").code == 0
        until(lambda: "is unreachable" in page.locator("#problem").text_content(), "the banner", 30)
        assert outlast("heal").code == 0
        until(lambda: page.locator("#problem").is_hidden(), "the banner to disappear", 30)


@contextlib.contextmanager
def serving(spec: ClusterSpec) -> Iterator[str]:
    config: PageConfig = dashboard_service.page_config(spec, "<b>lab</b>", "127.0.0.1", "a reason")
    with PageServer(replace(config, port=0)) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()


def test_without_prometheus_the_page_explains_how_to_install_it(
    open_page: OpenPage, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(dashboard_service, "missing", lambda *_names, image: "not installed")
    with serving(with_monitoring(load_cluster("pg_auto_failover"))) as url:
        page = opened(open_page, url)
        assert "apt-get install prometheus" in page.locator("#problem").inner_text()
        assert page.locator("h1").inner_text() == "pg_auto_failover"
        assert page.locator("#lab").inner_text() == "<b>lab</b>"
        others = page.locator("#boards optgroup[label='For other systems'] option").all_text_contents()
        assert others == ["Balancer", "Pgpool-II", "Raft"]
        assert page.request.get(f"{url}/static/server.py").status == 404
        assert page.request.get(f"{url}/api/v1/status/config").status == 404
