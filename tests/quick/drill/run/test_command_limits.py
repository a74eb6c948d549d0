"""What a drill can state about a user's program, and what is refused before a lab starts."""

from __future__ import annotations

from pathlib import Path

import pytest
from program import outlast_in_process

from outlast._internal.base.config import DrillSpec, load_drill
from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.run.checks import applied_limits
from outlast._internal.drill.run.prepare import plan_drill
from outlast._internal.postgres.application.overrides import with_program
from outlast._internal.postgres.application.settings import COMMAND, ProgramSettings


def drill(folder: Path, workload: str, checks: str = "{}") -> DrillSpec:
    path = folder / "drill.yaml"
    path.write_text(f"name: d\nduration: 5s\nworkload: {workload}\nchecks: {checks}\n")
    return load_drill(str(path))


def test_a_program_is_held_to_the_usual_limits(tmp_path: Path) -> None:
    limits = applied_limits(drill(tmp_path, "{command: {argv: [x]}}"))
    assert limits == {
        "acked_lost": 0,
        "two_writers_s": 0,
        "replicas_equal": True,
        "outage_s": None,
        "still_works": True,
    }


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("-- no-such-program", "program not found"),
        ("--setup true", "requires a program"),
        ("--set workload=append -- true", "would replace the program"),
        ("--set workload.command.argv.0=ls -- true", "would replace the program"),
        ("--setup ls --set workload.command.setup=pwd -- true", "would replace the program"),
        ("--set workload.command.stored_ids='' -- true", "must be a query"),
        ("--set workload.command.env.URL=$NOT_SET -- true", "NOT_SET is not set"),
        ("--set workload.command.processes.web=[no-such-program] -- true", "processes.web"),
        ("--set workload={pgbench:{scripts:[none.sql@2]}}".replace(":", ":\t"), "cannot use none.sql"),
    ],
)
def test_a_program_that_cannot_run_is_refused(arguments, message):
    done = outlast_in_process("drill", "primary-partition", *arguments.split(" "))
    assert (done.code, message in done.err) == (64, True), done.err


@pytest.mark.parametrize(
    ("setup", "commands"),
    [
        ("make all", [("sh", "-c", "make all")]),
        (["make", "all"], [("make", "all")]),
        (["make a", "b"], [("sh", "-c", "make a"), ("sh", "-c", "b")]),
        (["a", ["make", "b"]], [("sh", "-c", "a"), ("make", "b")]),
    ],
)
def test_a_set_up_is_one_command_or_several(setup, commands):
    assert ProgramSettings.read("command", COMMAND, {"setup": setup}).setup == commands


@pytest.mark.parametrize(
    ("workload", "key"),
    [
        ("{command: {argv: [x], rate: 5/s}}", "command.rate"),
        ("{command: {argv: [x], clients: 3}}", "command.clients"),
        ("{command: {argv: [x], setup: 3}}", "command.setup"),
        ("{command: {argv: [x], processes: [a]}}", "command.processes"),
        ("{command: {argv: [x], invariants: {a: ''}}}", "command.invariants.a"),
        ("{command: {argv: [x], acked_ids: '(a)'}}", "requires stored_ids"),
        ("{command: {argv: [x], stored_ids: q, acked_ids: a}}", "exactly one group"),
        ("{drivers: {rate: 5/s}}", "drivers.rate"),
        ("{pgbench: {rate: 1/s}}", "pgbench.rate"),
        ("{pgbench: {clients: {pinned: on}}}", "pgbench.clients.pinned"),
    ],
)
def test_a_setting_that_a_program_cannot_follow_is_refused(tmp_path: Path, workload: str, key: str) -> None:
    with pytest.raises(ConfigError, match=key):
        plan_drill(drill(tmp_path, workload), None)


@pytest.mark.parametrize(
    ("env", "path"), [("={A: b}", "$PATH"), (".A=b", "$PATH"), ("={PATH: /x}", "/x"), (".PATH=/x", "/x")]
)
def test_other_variables_do_not_change_which_program_is_found(env, path):
    overrides = with_program("switchover", ["true"], (), [f"workload.command.env{env}"])
    assert load_drill("switchover", overrides).workload["command"].params["env"]["PATH"] == path
