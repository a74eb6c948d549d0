"""Outlast's own help to a cluster is recorded, reported and can be turned off."""

from __future__ import annotations

import io
import re
from dataclasses import replace
from pathlib import Path

import pytest
from checkout import CHECKOUT
from histories import Story, fault, s, steady
from rich.console import Console

from outlast._internal.base.clock import now_ns
from outlast._internal.base.config import load_drill
from outlast._internal.base.config.operator import OPERATOR_ACTIONS, turned_off
from outlast._internal.base.errors import ClusterError, ConfigError
from outlast._internal.lab.interfaces import operator_log
from outlast._internal.lab.interfaces.operator_log import (
    Restrictions,
    allows,
    recorded,
    recording,
    restricted,
)
from outlast._internal.results.checkers.availability.rejoin import Rejoin
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.history.history import History, NodeObservation
from outlast._internal.results.history.operator_actions import OperatorAction
from outlast._internal.results.history.store import RunDocument, load_run, save_run
from outlast._internal.results.report.html.page import run_page
from outlast._internal.results.report.run_report import run_report
from outlast._internal.results.report.terminal import print_run

ATTACH = OperatorAction(s(6), "attach", "n2", "attached <it>")


@pytest.mark.parametrize(
    ("overrides", "off"),
    [
        ([], ()),
        (["operator=on"], ()),
        (["operator=off"], OPERATOR_ACTIONS),
        (["operator.attach=off", "operator.start=on"], ("attach",)),
    ],
)
def test_a_drill_turns_actions_off_all_or_by_name(overrides: list[str], off: tuple[str, ...]) -> None:
    assert turned_off(load_drill("switchover", overrides).operator) == off


@pytest.mark.parametrize(
    ("override", "message"),
    [
        ("operator.atach=off", "unknown operator action atach"),
        ("operator.attach=3", "must be on or off"),
        ("operator=[attach]", "must be on, off or a mapping"),
    ],
)
def test_a_bad_switch_is_refused(override: str, message: str) -> None:
    with pytest.raises(ConfigError, match=message):
        load_drill("switchover", [override])


def test_the_manual_has_a_row_for_each_action() -> None:
    page = (CHECKOUT / "docs/concepts/labs.md").read_text()
    page = page.partition("## Operator actions")[2].partition("\n## ")[0]
    assert tuple(re.findall(r"^\| `(\w+)` \|", page, re.MULTILINE)) == OPERATOR_ACTIONS


async def test_restrictions_hold_for_the_run_alone(tmp_path: Path) -> None:
    async with restricted([tmp_path], Restrictions(off=["attach"], stopped=["n1"])):
        assert not allows(tmp_path, "attach", "n2")
        assert not allows(tmp_path, "start", "n1")
        assert allows(tmp_path, "start", "n2")
    assert allows(tmp_path, "attach", "n1")


def test_restrictions_left_by_a_killed_run_do_not_hold(tmp_path: Path) -> None:
    Restrictions(off=["attach"]).write([tmp_path])
    (tmp_path / operator_log.LOCK_FILE).touch()
    assert allows(tmp_path, "attach")


def test_only_what_was_done_since_the_run_began_is_recorded_even_if_it_failed(tmp_path: Path) -> None:
    operator_log.record(tmp_path, "start", "n1", "in an earlier run")
    start_ns = now_ns()
    with recording(tmp_path, "start", "n1"):
        pass
    with pytest.raises(ClusterError), recording(tmp_path, "rejoin", "n2") as steps:
        steps.append("rewound it")
        raise ClusterError("no primary")
    (action,) = recorded([tmp_path, tmp_path / "no-such-host"], start_ns)
    assert (action.action, action.node, action.detail) == ("rejoin", "n2", "rewound it; did not finish")


def rebooted(*balancer: tuple[float, str]) -> History:
    """Return a run in which n2 is healed at 4 s and streams at once. balancer: when its state changed there."""
    samples = [
        NodeObservation(s(at), node, "node", role, 1, 10 * at)
        for at in range(10)
        for node, role in (("n1", "primary"), ("n2", "standby"))
    ]
    samples += [NodeObservation(s(at), "n2", "balancer", "", 0, 0, state) for at, state in balancer]
    healed = replace(fault(1, target="n2"), healed_ns=s(4))
    return Story(steady(0, 10), faults=[healed], observations=samples).history()


def test_a_standby_that_streams_but_stays_detached_has_not_rejoined() -> None:
    finding = Rejoin(15).check(rebooted((2, "detached")), 0)
    assert finding.verdict is Verdict.FAIL
    assert "detached" in finding.evidence[0].message


def test_a_rejoin_ends_with_the_attach_and_names_the_help() -> None:
    history = rebooted((2, "detached"), (6.5, "attached"))
    assert "help" not in Rejoin(15).check(history, 0).summary
    finding = Rejoin(15).check(replace(history, operator_actions=(ATTACH,)), 0)
    assert (finding.verdict, finding.value) == (Verdict.PASS, 2.5)
    assert "attach on n2 at 6.0 s" in finding.summary


def test_a_stored_action_appears_in_json_terminal_and_page(tmp_path: Path) -> None:
    document = RunDocument("d", "pgpool", "fast", 1, "", "20260101T000000Z", "pass")
    document = replace(document, drill={"operator": {"start": False}}, notes={"duration_s": 25.0})
    save_run(tmp_path, replace(rebooted(), operator_actions=(ATTACH,)), document)
    history, document = load_run(tmp_path)
    report = run_report(history, document, tmp_path)
    printed = report.to_document()
    assert printed["operator"] == {
        "actions": [{"at_s": 6.0, "action": "attach", "node": "n2", "detail": "attached <it>"}],
        "off": ["start"],
    }
    assert (printed["duration_s"], printed["load_s"]) == (25.0, 10.0)
    terminal = io.StringIO()
    print_run(Console(file=terminal, width=200), report)
    assert "Operator action  at 6.0 s, attach on n2: Outlast attached <it>" in terminal.getvalue()
    assert "turned off: start" in terminal.getvalue()
    assert '>n2</td><td class="wide">attached &lt;it&gt;</td>' in run_page(history, document, tmp_path)
