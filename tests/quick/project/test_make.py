"""The Makefile runs every test exactly once, and ends with 0 only when all passed."""

import re
import shutil
import signal
import subprocess
import tomllib

import pytest
from checkout import CHECKOUT
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

PYTEST = """#!/bin/sh
(IFS='|'; echo "$*") >> calls
case "$*" in {session}) {does} ;; esac
"""
TIERS = ("tests/quick", "tests/ci", "tests/nightly")


def make(folder, *targets, session="none", does=":"):
    """Run make with a fake pytest that runs ``does`` in one session. Return the exit code and all calls.

    ``session`` is a shell pattern for the arguments of that session.
    """
    shutil.copy(CHECKOUT / "Makefile", folder)
    (folder / "bin").mkdir()
    for name, text in (("pytest", PYTEST.format(session=session, does=does)), ("python", "#!/bin/sh\n")):
        (folder / "bin" / name).write_text(text)
        (folder / "bin" / name).chmod(0o755)
    command = ["env", "-u", "MAKEFLAGS", "-u", "ALL", "make", "-o", "dev", "-o", "lint", *targets, "BIN=bin"]
    done = subprocess.run(command, cwd=folder, capture_output=True, check=False)
    return done.returncode, [line.split("|") for line in (folder / "calls").read_text().splitlines()]


def runs(calls, directory, **markers):
    """Count the calls of pytest that run a test with these markers. A marker expression is valid Python."""
    expressions = (
        call[call.index("-m") + 1] if "-m" in call else "True" for call in calls if directory in call
    )
    return sum(bool(eval(expression, markers)) for expression in expressions)


def test_every_test_is_in_a_directory_that_a_target_runs():
    found = {"/".join(path.relative_to(CHECKOUT).parts[:2]) for path in CHECKOUT.glob("tests/**/test_*.py")}
    assert found == {*TIERS, "tests/kubernetes", "tests/real"}


@pytest.mark.parametrize("alone", [False, True])
@pytest.mark.parametrize(
    ("target", "counts"), [("test", [1, 0, 0]), ("test-ci", [1, 1, 0]), ("test-all", [1, 1, 1])]
)
def test_a_target_runs_each_test_of_its_directories_once(target, counts, alone, tmp_path):
    code, calls = make(tmp_path, target)
    assert (code, [runs(calls, tier, slow=False, alone=alone) for tier in TIERS]) == (0, counts)


@pytest.mark.parametrize("alone", [False, True])
@pytest.mark.parametrize(("words", "count"), [("test-all", 0), ("test-all ALL=1", 1), ("proof", 1)])
def test_the_slow_tests_run_only_on_request(words, count, alone, tmp_path):
    _, calls = make(tmp_path, *words.split())
    assert runs(calls, "tests/nightly", slow=True, alone=alone) == count


def test_no_marker_keeps_a_test_out_of_make_test_or_ci():
    for tier, markers in (("quick", "slow|alone"), ("ci", "slow")):
        files = CHECKOUT.glob(f"tests/{tier}/**/*.py")
        assert [path.name for path in files if re.search(rf"mark\.({markers})\b", path.read_text())] == []


def test_every_path_that_the_makefile_names_exists():
    named = re.findall(r"(?<!-)\btests/[\w/.]*\w", (CHECKOUT / "Makefile").read_text())
    assert [path for path in named if not (CHECKOUT / path).exists()] == []


@pytest.mark.parametrize(
    ("session", "sessions"),
    [
        ("*tests/quick*", 1),
        ("*loadgroup*tests/ci*", 3),
        ("*-m?alone*tests/ci*", 3),
        ("*loadgroup*tests/nightly*", 5),
        ("*-m?alone*tests/nightly*", 5),
    ],
)
@pytest.mark.parametrize("does", [f"kill -{signal.SIGKILL.value} $$", "exit 1", "exit 5"])
def test_a_session_that_is_killed_or_fails_fails_the_run_and_is_not_tried_again(
    session, sessions, does, tmp_path
):
    code, calls = make(tmp_path, "test-all", session=session, does=does)
    assert (code, len(calls)) == (2, sessions)


def test_the_lock_has_a_suitable_version_of_every_dependency_and_no_address():
    locked = {}
    for line in (CHECKOUT / "constraints.txt").read_text().splitlines()[1:]:
        name, version = re.fullmatch(r"([\w-]+)==([\w.!]+)( ; [^/]*)?", line).group(1, 2)
        locked[name] = version
    project = tomllib.loads((CHECKOUT / "pyproject.toml").read_text())["project"]
    for declared in (project["dependencies"], *project["optional-dependencies"].values()):
        for wanted in (Requirement(text) for text in declared if not text.startswith("outlast[")):
            version = locked.get(canonicalize_name(wanted.name))
            assert version and wanted.specifier.contains(version, prereleases=True), (
                f"{wanted}: run make lock"
            )
