"""The tutorial and the README's one-liners, followed to the letter in a clean clone.

A block with a title is saved under that name, ``sh`` blocks are run, and each line of a ``text`` block must be printed.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from program import clean_clone, outlast

PAGES = ("first-drill", "your-application", "your-cluster", "your-ci")
BLOCK = re.compile(r'^```(\w+)(?: title="(.+?)")?\n(.*?)^```', re.M | re.S)

pytestmark = [pytest.mark.lab, pytest.mark.slow, pytest.mark.timeout(1800)]


def shell(script: str, folder: Path, programs: Path) -> str:
    environment = {**os.environ, "PATH": f"{programs}:{os.environ['PATH']}", "COLUMNS": "200"}
    done = subprocess.run(
        ["bash", "-ec", script], cwd=folder, env=environment, capture_output=True, text=True
    )
    assert done.returncode == 0, script + done.stdout + done.stderr
    return done.stdout


def test_every_block_of_the_tutorial_does_what_it_says(tmp_path: Path) -> None:
    clone = clean_clone(tmp_path)
    assert {page.stem for page in (clone / "docs/tutorial").iterdir()} == set(PAGES)
    text = "".join((clone / f"docs/tutorial/{page}.md").read_text() for page in PAGES)
    ran = printed = ""
    try:
        for language, title, body in BLOCK.findall(text):
            if title:
                (clone / title).write_text(body)
                assert all(f"outlast {words}" in ran for words in re.findall(r"\{run: (.+)\}", body))
            elif language == "sh":
                printed = shell(body, clone, clone / ".venv/bin")
                ran += body
            else:
                assert all(line in printed for line in body.splitlines()), body + printed
    finally:
        outlast("down", "--lab", "copy")


@pytest.mark.parametrize(("program", "package"), [("uvx", "uv"), ("pipx", "pipx")])
def test_a_one_liner_gives_a_verdict(program: str, package: str, tmp_path: Path, monkeypatch) -> None:
    (line,) = re.findall(rf"^ {{4}}({program} .+)$", (clean_clone(tmp_path) / "README.md").read_text(), re.M)
    for variable in ("UV_CACHE_DIR", "PIPX_HOME"):
        monkeypatch.setenv(variable, str(tmp_path / variable))
    subprocess.run([sys.executable, "-m", "venv", tmp_path / "tools"], check=True)
    assert shell(f"pip install -q {package}\n{line}", tmp_path, tmp_path / "tools/bin").startswith("PASS  ")
