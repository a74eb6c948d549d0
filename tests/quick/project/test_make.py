"""The Makefile runs every test exactly once, and ends with 0 only when all passed."""

from __future__ import annotations

import re
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
PYTEST = """#!/bin/sh
(IFS='|'; echo "$*") >> calls
case "$*" in {session}) {does} ;; esac
"""
NEW = ("tests/a_new_directory", "tests/test_a_new_file.py")
APART = {"tests/kubernetes", "tests/real"}
PLACES = {
    *NEW,
    *(f"tests/{path.relative_to(ROOT / 'tests').parts[0]}" for path in (ROOT / "tests").rglob("test_*.py")),
} - APART
SESSIONS = {"test": 2, "test-ci": 4, "test-all": 6}
WITHOUT_LABS = ("tests/integration/", "tests/negative/", "tests/tidy/", "tests/unit/")


def make(folder: Path, *targets: str, session: str = "none", does: str = ":") -> tuple[int, list[list[str]]]:
    """Run make with a fake pytest that runs ``does`` in one session. Return the exit code and all calls.

    ``session`` is a shell pattern for the arguments of that session.
    """
    shutil.copy(ROOT / "Makefile", folder)
    for place in PLACES | APART:
        path = folder / place
        path.parent.mkdir(exist_ok=True)
        path.touch() if path.suffix else path.mkdir()
    (folder / "bin").mkdir()
    (folder / ".venv").mkdir()
    for name, text in (("pytest", PYTEST.format(session=session, does=does)), ("python", "#!/bin/sh\n")):
        (folder / "bin" / name).write_text(text)
        (folder / "bin" / name).chmod(0o755)
    command = ["env", "-u", "MAKEFLAGS", "make", "-o", "dev", "-o", "lint", *targets, "BIN=bin"]
    done = subprocess.run(command, cwd=folder, capture_output=True, check=False)
    return done.returncode, [line.split("|") for line in (folder / "calls").read_text().splitlines()]


def selects(call: list[str], place: str, *, slow: bool, alone: bool) -> bool:
    """Return whether a call of pytest runs a test with these markers. A marker expression is valid Python."""
    expression = call[call.index("-m") + 1] if "-m" in call else "True"
    paths = [place, *map(str, Path(place).parents)]
    is_named = any(path in call for path in paths) and not any(f"--ignore={path}" in call for path in paths)
    return is_named and bool(eval(expression, {"slow": slow, "alone": alone}))


@pytest.mark.parametrize("alone", [False, True])
def test_test_all_runs_every_test_that_is_not_slow_exactly_once(alone: bool, tmp_path: Path) -> None:
    code, calls = make(tmp_path, "test", "test-all")
    assert code == 0
    files = {
        str(path.relative_to(ROOT))
        for place in PLACES - {"tests/proof"}
        for path in (ROOT / place).rglob("test_*.py")
    }
    for place in {*files, *NEW}:
        if alone and place.startswith(WITHOUT_LABS):
            assert not re.search(r"mark\.alone", (ROOT / place).read_text()), f"no target runs it: {place}"
            continue
        assert sum(selects(call, place, slow=False, alone=alone) for call in calls) == 1, place
        assert not any(selects(call, place, slow=True, alone=alone) for call in calls), place


def test_every_path_that_the_makefile_names_exists(tmp_path: Path) -> None:
    _, calls = make(tmp_path, "test-all")
    named = {word for call in calls for word in call if word.startswith("tests/")}
    assert [path for path in named - set(NEW) if not (ROOT / path).exists()] == []


def test_kubernetes_nodes_and_real_clusters_are_left_to_their_own_targets(tmp_path: Path) -> None:
    _, calls = make(tmp_path, "test", "test-all", "proof")
    assert calls
    assert not any(APART.intersection(call) for call in calls)


def test_proof_runs_every_slow_test(tmp_path: Path) -> None:
    _, calls = make(tmp_path, "proof")
    for place in PLACES:
        assert any(selects(call, place, slow=True, alone=False) for call in calls), place


@pytest.mark.parametrize(
    ("target", "session"),
    [
        ("test", "*worksteal*"),
        ("test", "*-m?alone*tests/smoke*"),
        ("test-ci", "*loadgroup*tests/main_jobs*"),
        ("test-ci", "*-m?alone*tests/main_jobs*"),
        ("test-all", "*loadgroup*--ignore*"),
        ("test-all", "*-m?alone*--ignore*"),
    ],
)
@pytest.mark.parametrize("does", [f"kill -{signal.SIGKILL.value} $$", "exit 1", "exit 5"])
def test_a_session_that_is_killed_or_fails_fails_the_run_and_is_not_tried_again(
    target: str, session: str, does: str, tmp_path: Path
) -> None:
    code, calls = make(tmp_path, target, session=session, does=does)
    assert code == 2
    assert len(calls) == SESSIONS[target]
