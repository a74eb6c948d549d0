"""Which lines of the user's scripts are offered as the cause of a finding."""

from __future__ import annotations

from dataclasses import replace

import pytest

from outlast._internal.assess.evidence import explain
from outlast._internal.assess.outcome import Occurrence, RunOutcome
from outlast._internal.results.history.scripts import SCRIPTS, TracedCall, TracedStep, stored_calls
from outlast._internal.results.report.run_report import FaultReport
from outlast._internal.results.report.scripts import (
    ScriptSymptom,
    call_lines,
    explaining_lines,
    list_scripts_since_fault,
)

FAULTS = [FaultReport("host_power_off", ("db1",), {}, 2.0, 2.0, 60.0, True, "", (), 2.0, 60.0)]
RELOAD = TracedStep(6, "sudo systemctl reload pgbouncer", 10.0, exit_code=5, is_fatal=True)
STOP = TracedStep(3, "sudo systemctl stop pooler", 10.0, stopped_unit="pooler", stopped_program="pgbouncer")


def call(step: TracedStep, host: str = "db2") -> TracedCall:
    exit_code = step.exit_code if step.is_fatal else 0
    return TracedCall(host, "/etc/hook.sh", ("primary",), step.at_s, step.at_s, exit_code, (step,))


def test_a_reload_on_the_wrong_host_explains_the_stuck_pooler() -> None:
    calls = stored_calls({SCRIPTS: [call(RELOAD).to_document()]})
    (line,) = explaining_lines(calls, FAULTS, ScriptSymptom("pool", "pgbouncer"))
    assert line.sentence.startswith("On db2, line 6 of /etc/hook.sh failed with exit code 5")
    assert RELOAD.text in call_lines(calls)[1]


def test_only_the_stop_of_the_stuck_program_is_blamed() -> None:
    (line,) = explaining_lines([call(STOP, "db3"), call(STOP)], FAULTS, ScriptSymptom("db2", "pgbouncer"))
    assert line.sentence.startswith("On db2, line 3 of /etc/hook.sh stopped pooler.service")


@pytest.mark.parametrize(
    "calls",
    [
        [call(STOP)],
        [call(TracedStep(2, "ssh db1 true", 10.0, duration_s=12.0, exit_code=255, is_handled=True))],
        [replace(call(RELOAD), is_probe=True)],
        [call(RELOAD, "db1")],
        [call(TracedStep(2, "ssh db1 pkill haproxy", 10.0, exit_code=255))],
        [call(TracedStep(2, "pkill haproxy", 10.0, exit_code=1, is_handled=True))],
        [call(replace(RELOAD, text="curl $CHAT"))],
        [call(replace(RELOAD, at_s=-5.0), "db3"), call(RELOAD)],
        [call(RELOAD), replace(call(RELOAD), at_s=12.0, exit_code=0, steps=())],
    ],
)
def test_what_happens_in_a_sound_cluster_is_not_blamed(calls: list[TracedCall]) -> None:
    assert not explaining_lines(calls, FAULTS, ScriptSymptom("db2", "haproxy"))


def test_only_a_delay_explains_a_slow_recovery() -> None:
    calls = [call(RELOAD), call(TracedStep(2, "sleep 30", 5.0, duration_s=30.0))]
    assert [line.line for line in explaining_lines(calls, FAULTS, ScriptSymptom(recovered_s=40.0))] == [2]


def test_a_line_that_also_fails_in_a_passing_run_is_not_the_cause() -> None:
    occurrence = Occurrence("", script_lines=explaining_lines([call(RELOAD)], FAULTS, ScriptSymptom()))
    assert "hook.sh" in explain(occurrence, []).cause
    assert (
        "hook.sh"
        not in explain(occurrence, [RunOutcome(seed=1, failed_script_lines=("/etc/hook.sh:6",))]).cause
    )


def test_without_a_cause_the_scripts_that_the_fault_set_off_are_named() -> None:
    hook = TracedCall("db2", "/etc/hook.sh", (), 10.0, 10.0, 0)
    calls = [
        hook,
        replace(hook, path="/etc/check.sh", is_probe=True),
        replace(hook, path="/etc/archive.sh", arguments=("pg_wal/00000002.history",)),
        replace(hook, path="/etc/each-second.sh", at_s=1.0),
    ]
    occurrence = Occurrence("", called_scripts=list_scripts_since_fault(calls, FAULTS))
    assert explain(occurrence, []).cause.endswith("this run. Check /etc/hook.sh, which ran after the fault.")
