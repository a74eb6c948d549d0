"""Rules for the tests themselves: no sleeps, no ad hoc skips, and no unrecorded flaky tests."""

from __future__ import annotations

import ast
import os
import re
import shutil
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import cast

import pytest
from checkout import CHECKOUT
from labs import SharedLab
from record import summary

TESTS = CHECKOUT / "tests"
FILES = sorted(TESTS.rglob("*.py"))
SKIPS = {"skip", "skipif", "importorskip", "xfail", "SkipTest", "flaky"}
FORBIDDEN = SKIPS | {"sleep", "sigtimedwait"}
ALLOWED = {
    TESTS / "support" / "skips.py": SKIPS,
    TESTS / "support" / "waiting.py": {"sleep"},
    TESTS / "real" / "judge" / "waiting.py": {"sleep"},
    TESTS / "support" / "steady_programs.py": {
        "sleep"
    },  # a user's programs, whose pauses are the test's input
}


def called(tree: ast.AST) -> Iterator[tuple[str, int]]:
    """Yield the last name of everything that is called or used as a decorator, with its line."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Attribute):
            yield node.attr, node.lineno
        elif isinstance(node, ast.Call) and isinstance(node.func, ast.Name):
            yield node.func.id, node.lineno


def test_tests_sleep_and_skip_only_through_the_helpers() -> None:
    found = [
        f"{path.relative_to(TESTS)}:{line}: {name}"
        for path in FILES
        if re.search("|".join(FORBIDDEN), path.read_text())  # parsing is what costs
        for name, line in called(ast.parse(path.read_text()))
        if name in FORBIDDEN - ALLOWED.get(path, set())
    ]
    assert found == [], "wait for a predicate (support/waiting.py); say why a test skips (support/skips.py)"


def test_what_make_test_runs_never_skips_for_lack_of_root_or_a_debian_package() -> None:
    asking = re.compile(r"^from skips import .*\b(needs|unless|require)\b|^import skips$", re.MULTILINE)
    found = [
        str(path.relative_to(TESTS))
        for path in FILES
        if path.relative_to(TESTS).parts[0] == "quick" and asking.search(path.read_text())
    ]
    assert found == [], "such tests belong in tests/ci or tests/nightly"


def test_the_real_clusters_share_no_code_with_outlast() -> None:
    shared = "|".join(["outlast", "raftlog", *(path.stem for path in (TESTS / "support").iterdir())])
    importing = re.compile(rf"^\s*(from|import) ({shared})\b", re.MULTILINE)
    assert [path.name for path in (TESTS / "real").rglob("*.py") if importing.search(path.read_text())] == []


def test_every_listed_flaky_test_exists_and_has_failure_counts() -> None:
    for flake in tomllib.loads((TESTS / "flakes.toml").read_text()).get("flake", []):
        path, name = flake["test"].split("::")
        tree = ast.parse((TESTS.parent / path).read_text())
        defined = {
            node.name for node in ast.walk(tree) if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
        }
        assert name.partition("[")[0] in defined
        assert 0 < flake["failures"] <= flake["runs"]
        assert flake["known"]


def test_the_summary_names_the_longest_tests_and_the_reasons_for_skips(tmp_path: Path) -> None:
    log = tmp_path / "tests.jsonl"
    log.write_text(
        '{"took_s": {"a": 1.0, "b": 9.5}, "skipped": {"c": "no npm"}}\n{"took_s": {"d": 0.1}, "skipped": {}}\n'
    )
    assert summary(log).splitlines() == [
        "== 3 tests; the longest:",
        "    9.5 s  b",
        "    1.0 s  a",
        "    0.1 s  d",
        "== 1 skipped:",
        "   1 x  no npm (c)",
    ]


SHARING = """
import pathlib
import pytest

@pytest.fixture(scope="module")
def costly():
    with pathlib.Path("brought-up").open("a") as file:
        file.write("once\\n")

@pytest.mark.parametrize("number", range(6))
def test_uses_it(number, costly):
    assert costly is None
"""


def test_shared_fixtures_are_created_once_for_any_number_of_workers(tmp_path: Path) -> None:
    shutil.copytree(TESTS / "support", tmp_path / "tests" / "support")
    shutil.copy(TESTS / "conftest.py", tmp_path / "tests")
    for name in ("test_first.py", "test_second.py"):
        (tmp_path / "tests" / name).write_text(SHARING)
    (tmp_path / "pytest.ini").write_text("[pytest]\ntimeout = 60\npythonpath = tests/support\n")
    plugins = ["-p", "xdist.plugin", "-p", "pytest_timeout"]
    words = [sys.executable, "-m", "pytest", "-q", *plugins, "-n", "2", "--dist", "loadgroup", "tests"]
    words.append(f"--basetemp={tmp_path}/tmp")  # or it would delete the directories of earlier runs
    kept = {
        name: value for name, value in os.environ.items() if not name.startswith(("PYTEST_", "OUTLAST_TESTS"))
    }
    outer = {**kept, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    ended = subprocess.run(words, cwd=tmp_path, env=outer, capture_output=True, text=True, check=False)
    assert "12 passed" in ended.stdout, ended.stdout
    assert (tmp_path / "brought-up").read_text().splitlines() == ["once", "once"]


def test_a_lab_is_not_reused_after_a_test_fails_on_it() -> None:
    history: list[str] = []

    @contextmanager
    def up() -> Iterator[str]:
        history.append("up")
        yield f"lab-{history.count('up')}"
        history.append("down")

    session = SimpleNamespace(testsfailed=0)
    lab = SharedLab(up)
    with lab.for_test(cast(pytest.Session, session)) as first:
        pass
    with lab.for_test(cast(pytest.Session, session)) as second:
        session.testsfailed += 1
    with lab.for_test(cast(pytest.Session, session)) as third:
        pass
    assert (first, second, third) == ("lab-1", "lab-1", "lab-2")
    lab.close()
    assert history == ["up", "down", "up", "down"]
