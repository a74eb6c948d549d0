"""Options that are given together are honoured or refused."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from program import outlast_in_process

from outlast._internal.frontends.cli.failure import USAGE
from outlast._internal.frontends.cli.main import run
from outlast._internal.lab.clusters import lookup


@pytest.mark.parametrize(
    ("command", "reason"),
    [
        ("up --compose c.yml --accept-differences", "--compose can be combined only"),
        ("up etcd --config c.yml", "cannot be combined with --config"),
        ("down --all --lab a", "cannot be combined with --lab"),
        ("check --elle-cli --json h.edn", "cannot be combined with --json"),
        ("check --elle-cli --html h.html h.edn", "cannot be combined with --html"),
        ("drill switchover --lab none --dry-run --junit j.xml", "--junit: cannot be used with --dry-run"),
        ("drill switchover --lab none --dry-run --alerts a.yml", "--alerts: cannot be used with --dry-run"),
        ("drill alerts --lab none --duration 5s", "--duration: cannot be used with the alerts drill"),
        ("drill alerts --lab none --route haproxy", "--route: cannot be used with the alerts drill"),
        ("drill alerts --lab none --set level=serializable", "level: cannot be used with the alerts drill"),
    ],
)
def test_an_option_that_would_have_no_effect_is_refused(
    command: str, reason: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(lookup, "labs", tuple)
    done = outlast_in_process(*command.split())
    assert done.code == USAGE
    assert reason in " ".join(done.err.split())


def test_up_starts_a_compose_file(monkeypatch: pytest.MonkeyPatch) -> None:
    start = AsyncMock()
    monkeypatch.setattr("outlast._internal.frontends.cli.lab.up._up_project", start)
    assert run(["up", "--compose", "c.yml"]) == 0
    start.assert_awaited_once_with(Path("c.yml"), None, False)


@pytest.mark.parametrize(("arguments", "system"), [(["streaming"], "streaming"), ([], "etcd")])
def test_the_argument_of_up_overrides_a_default_cluster_file(
    arguments: list[str], system: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    start = AsyncMock()
    monkeypatch.setattr("outlast._internal.frontends.cli.lab.up._up_all", start)
    monkeypatch.setenv("OUTLAST_UP_CONFIG", "etcd")
    assert run(["up", *arguments]) == 0
    assert [spec.system for spec in start.call_args.args[0]] == [system]


@pytest.mark.parametrize(
    ("variable", "value", "option", "removed"),
    [("OUTLAST_DOWN_LAB", "a", "--all", ["a", "b"]), ("OUTLAST_DOWN_ALL", "1", "--lab=a", ["a"])],
)
def test_the_command_line_decides_which_labs_are_removed(
    variable: str, value: str, option: str, removed: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    take_down = AsyncMock(return_value=SimpleNamespace(lab="", removed=(), residue=()))
    monkeypatch.setattr("outlast._internal.frontends.cli.lab.down.take_down", take_down)
    monkeypatch.setattr(lookup, "labs", lambda: ("a", "b"))
    monkeypatch.setattr(lookup, "the_lab", lambda name: name)
    monkeypatch.setenv(variable, value)
    assert run(["down", option]) == 0
    assert [call.args[0] for call in take_down.call_args_list] == removed


def test_the_alerts_drill_warns_that_it_ignores_a_default(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OUTLAST_DRILL_DURATION", "5s")
    done = outlast_in_process("drill", "alerts", "--lab", "none")
    assert "ignoring --duration from the environment" in done.err
    assert "--route" not in done.err
