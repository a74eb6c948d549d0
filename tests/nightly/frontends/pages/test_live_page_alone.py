"""The live page in a real browser, without a lab: its initial state and its layout on a phone."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator
from dataclasses import asdict, replace
from typing import Any

import pytest
from pages import serious
from served import Served, serving

from outlast._internal.base.clock import now_ns, wall_ms
from outlast._internal.frontends.web.lab_snapshot import LabSnapshot, NodeSnapshot
from outlast._internal.frontends.web.recorded import recorded
from outlast._internal.results.history import live_samples
from outlast._internal.results.history.live import FILE, Live, LiveFault
from outlast._internal.results.history.live_samples import SampleWriter

OpenPage = Callable[..., Any]
PHONE_PX = 390
STREAM = """
window.EventSource = class { addEventListener(kind, take) { window[`on ${kind}`] = take; } close() {} };
window.EventSource.CLOSED = 2;
window.say = (kind, document_) => window[`on ${kind}`]({ data: JSON.stringify(document_) });
"""
"""A script that replaces the server's event stream, so that the test controls the events and their timing."""

LOOKED = LabSnapshot(
    "lab",
    "patroni",
    "fast",
    "on",
    (
        NodeSnapshot("pg-node-1", "primary", state="running", timeline=2),
        NodeSnapshot(
            "pg-node-2-with-a-long-name",
            "standby",
            state="streaming",
            timeline=2,
            lag_bytes=4096,
            sync="sync",
        ),
        NodeSnapshot("etcd-1", "dcs", state="running"),
    ),
    primary="pg-node-1",
    lock="pg-node-1",
)
UNLOOKED = replace(LOOKED, nodes=tuple(replace(node, role="") for node in LOOKED.nodes), primary=None)
RUN = {
    "run": "20260101T000000Z-primary-power-off",
    "drill": "primary-power-off-with-a-long-name",
    "system": "pg_auto_failover",
    "profile": "default",
    "sync": "on",
    "verdict": "pass",
    "outage_s": 29.27,
    "acked_lost": 0,
    "two_writers_s": 0.0,
    "started": "20260101T000000Z",
}


@pytest.fixture(scope="module")
def empty(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Served]:
    state = tmp_path_factory.mktemp("empty")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("OUTLAST_STATE", str(state))
        with serving(state) as one:
            yield one


def told_page(open_page: OpenPage, served: Served, **given: Any) -> Any:
    """Return the page of a lab for which no event has arrived yet."""
    page = open_page(f"{served.url}#token={served.token}", **given)
    page.wait_for_selector("#none:visible")  # signed in, but there is no lab
    page.add_init_script(STREAM)
    page.goto(f"{served.url}?lab=lab")
    page.wait_for_function("() => Boolean(window['on job'])")
    return page


def hello(scene: LabSnapshot) -> dict[str, object]:
    return {
        "labs": ["lab"], "lab": "lab", "runs": [RUN], "jobs": [],
        "scene": scene.document(), "figures": [], "events": [],
    }  # fmt: skip


def say(page: Any, kind: str, document: object) -> None:
    page.evaluate("([kind, document_]) => window.say(kind, document_)", [kind, document])


def test_the_page_connects_until_there_is_something_to_show(open_page: OpenPage, empty: Served) -> None:
    page = told_page(open_page, empty)
    assert page.locator("#wait").inner_text().startswith("Connecting to lab")
    assert not page.locator("#house").is_visible()
    say(page, "hello", hello(LabSnapshot("lab", "", "", "")))
    say(page, "scene", UNLOOKED.document())
    assert page.locator("#wait").is_visible()
    for part in ("#head", "#columns", "#panels", "#none"):
        assert not page.locator(part).is_visible(), part
    say(page, "scene", LOOKED.document())
    assert not page.locator("#wait").is_visible()
    assert page.locator("#whole").inner_text() == "✓ healthy, primary is pg-node-1"
    assert page.locator("#panels").is_visible()


def test_a_duration_is_never_shown_as_negative(open_page: OpenPage, empty: Served) -> None:
    page = told_page(open_page, empty)
    run = Live("r", "lab", "d", "patroni", "load", now_ns(), 1.0, 10.0, ok=5, outage_s=-0.004)
    say(page, "hello", hello(replace(LOOKED, run=run)))
    assert "-0.0" not in page.locator("#run").inner_text()
    assert "0.0 s" in page.locator("#run").inner_text()


def test_charts_have_a_time_axis_and_show_what_a_run_recorded_before_the_server_started(
    open_page: OpenPage, empty: Served, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("OUTLAST_STATE", str(empty.state))
    folder = empty.state / "runs" / "20260101T000000Z-earlier"
    folder.mkdir(parents=True)
    kill = LiveFault("process_kill", ("pg-node-1",), 20.0, 30.0, True)
    live = Live(folder.name, "lab", "earlier", "patroni", "load", now_ns(), faults=(kill,), rate_per_s=200.0)
    (folder / FILE).write_text(json.dumps(asdict(live)))
    start_ms, writer = wall_ms() - 240_000, SampleWriter(folder)
    for second in range(60):
        monkeypatch.setattr(live_samples, "wall_ms", lambda second=second: start_ms + second * 1000)
        writer.add(replace(live, elapsed_s=second))
    figures, events = recorded("lab", start_ms)
    assert recorded("another-lab", start_ms) == ([], [])
    page = told_page(open_page, empty)
    say(page, "hello", {**hello(LOOKED), "figures": figures, "events": events})
    assert page.locator("#log li span:last-child").all_inner_texts() == [
        "earlier started",
        "process_kill on pg-node-1 started",
        "process_kill on pg-node-1 ended",
    ]
    throughput = page.locator(".panel", has_text="Throughput")
    assert throughput.locator(".line").first.get_attribute("d").count("L") == 59
    assert throughput.locator(".band").count() == 1
    for panel in page.locator(".panel").all():
        times = panel.locator("text.time").all_text_contents()
        assert times and all(re.fullmatch(r"\d\d:\d\d(:\d\d)?", time) for time in times)
    page.locator("#range").select_option(label="Last minute")
    assert throughput.locator(".band").count() == 0


def test_the_health_badge_matches_the_node_table(open_page: OpenPage, empty: Served) -> None:
    page = told_page(open_page, empty)
    silent = LOOKED.with_node(replace(LOOKED.nodes[1], role="silent"))
    say(page, "hello", hello(silent))
    assert page.locator("#whole").inner_text() == "✕ pg-node-2-with-a-long-name is unreachable"
    assert page.locator("#whole.bad").count() == 1
    two = LOOKED.with_node(replace(LOOKED.nodes[1], role="primary", timeline=3))
    say(page, "scene", two.document())
    assert "accept writes" in page.locator("#whole.bad").inner_text()


def test_tables_fit_a_phone_and_label_each_figure(open_page: OpenPage, empty: Served, axe: str) -> None:
    page = told_page(open_page, empty, width=PHONE_PX)
    say(page, "hello", hello(LOOKED))
    for table in ("#nodes", "#runs"):
        for cell in page.locator(f"{table} tbody :is(th, td):visible").all():
            box = cell.bounding_box()
            assert box["x"] >= 0 and box["x"] + box["width"] <= PHONE_PX, cell.inner_text()
    assert page.evaluate("document.documentElement.scrollWidth") <= PHONE_PX
    labels = page.locator("#runs tbody td").evaluate_all("(cells) => cells.map((cell) => cell.dataset.label)")
    assert labels == [
        "verdict",
        "cluster",
        "downtime (RTO)",
        "lost writes (RPO)",
        "split brain",
        "started (UTC)",
        "report",
    ]
    assert serious(page, axe) == []
