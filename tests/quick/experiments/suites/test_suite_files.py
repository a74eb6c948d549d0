"""Suites as YAML files: what a plugin may write, and where a mistake is reported."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace

import pytest
from program import outlast_in_process

from outlast._internal.base.config.loader import DRILLS
from outlast._internal.base.errors import ConfigError
from outlast._internal.experiments.suites.definition import SUITES, load_suite
from outlast._internal.experiments.suites.expected import Case, Expected

CHECKS = "outlast._internal.postgres.suites.failover:CHECKS"
CASE = "cases:\n  - name: a\n    title: A\n    drill: switchover\n    system: patroni\n"


@pytest.fixture
def write(tmp_path: Path) -> Iterator[Callable[[str], Path]]:
    """Register the suite ``mine``, and yield a function that writes its file."""
    path = tmp_path / "mine.yaml"

    def write_file(text: str) -> Path:
        path.write_text(f"title: Mine\n{text}")
        return path

    SUITES["mine"] = path
    yield write_file
    del SUITES["mine"]


def test_a_file_names_drills_checks_and_cases(write: Callable[[str], Path]) -> None:
    write(
        f"system: repmgr\nsettings: [sync=on]\nwatched: on\ndrills: [switchover]\nchecks: [{CHECKS}]\n"
        "cases:\n  - {name: a, title: A, drill: switchover, settings: [duration=9s],"
        " expected: {checks: [outage], why: slow, must: true}}\n"
    )
    suite = load_suite("mine")
    assert (suite.title, suite.system, suite.settings, suite.watched) == (
        "Mine",
        "repmgr",
        ("sync=on",),
        True,
    )
    assert suite.drills == ("switchover",)
    assert [check.name for check in suite.checks] == ["roles", "lag", "ten-records"]
    expected = Expected(("outage",), "slow", must=True)
    assert suite.cases == (Case("a", "A", "switchover", "repmgr", ("duration=9s",), expected),)


@pytest.mark.parametrize(
    ("text", "key", "line", "reason"),
    [
        ("dril: [switchover]", "dril", 2, "unknown setting"),
        ("drills:\n  - switchover\n  - switchovr", "drills.1", 4, "unknown drill switchovr"),
        ("system: patrony", "system", 2, "unknown preset patrony"),
        ("settings: [snyc=on]", "settings.0", 2, "unknown setting"),
        ("settings: [sync]", "settings.0", 2, "expected KEY=VALUE"),
        ("settings: [duration=5s]", "settings.0", 2, "not a cluster setting"),
        ("checks: [checks.py]", "checks.0", 2, "module:attribute"),
        ("checks: ['no_such_module:CHECKS']", "checks.0", 2, "cannot be imported"),
        ("checks: ['os:sep']", "checks.0", 2, "must be a SuiteCheck"),
        (f"checks:\n  - {CHECKS}\n  - {CHECKS}", "checks.1", 4, "already has a test named roles"),
        ("cases:\n  - {name: a, title: A, drill: switchover}", "cases.0.system", 3, "is required"),
        (f"{CASE}    expected: {{why: slow}}", "cases.0.expected", 7, "must list the checks"),
        (f"{CASE}    expected: {{why: x, checks: [outage], most: on}}", "cases.0.expected.most", 7, "unknown setting"),
        (CASE + CASE.removeprefix("cases:\n"), "cases.1.name", 7, "already has a test named a"),
    ],
)  # fmt: skip
def test_a_mistake_is_reported_with_its_file_key_and_line(
    write: Callable[[str], Path], text: str, key: str, line: int, reason: str
) -> None:
    path = write(text)
    with pytest.raises(ConfigError, match=reason) as caught:
        load_suite("mine")
    assert (caught.value.file, caught.value.key, caught.value.line) == (str(path), key, line)


def test_a_broken_suite_does_not_hide_the_others(write: Callable[[str], Path]) -> None:
    write("drills: [nonsense]")
    done = outlast_in_process("ls", "suites", "--json")
    names = [suite["name"] for suite in done.json["suites"]]
    assert ("mine" in names, "failover" in names) == (False, True)
    assert "mine.yaml:2" in "".join(done.err.split())


def test_a_directory_of_drills_is_a_suite_without_a_file(tmp_path: Path) -> None:
    DRILLS["my-drill"] = tmp_path / "my-drills" / "my-drill.yaml"
    try:
        assert load_suite("my-drills").drills == ("my-drill",)
    finally:
        del DRILLS["my-drill"]


@pytest.mark.usefixtures("write")
def test_a_module_can_stand_for_the_file() -> None:
    SUITES["mine"] = SimpleNamespace(TITLE="Mine", DRILLS=("switchover",))
    assert (load_suite("mine").title, load_suite("mine").drills) == ("Mine", ("switchover",))


@pytest.mark.parametrize("name", ["node-loss", "track-record", "failover", "patroni", "sites"])
def test_the_modules_of_earlier_releases_keep_their_constants(name: str) -> None:
    module, suite = import_module(f"outlast.suites.catalog.{name.replace('-', '_')}"), load_suite(name)
    assert (suite.title, suite.checks, suite.cases) == (module.TITLE, module.CHECKS, module.CASES)
