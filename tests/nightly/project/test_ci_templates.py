"""The GitHub Action and the GitLab component, step by step, as their runners would: install, run, keep, take down."""

from __future__ import annotations

import os
import re
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest
from program import clean_clone
from ruamel.yaml import YAML

RUN = "drill postgres-kill --profile fast"
pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]


def shell(script: str, folder: Path, environment: Mapping[str, str]) -> None:
    """Run a step as CI does: an error in any line ends it."""
    subprocess.run(["bash", "-eo", "pipefail", "-c", script], cwd=folder, env={**environment}, check=True)


def assert_kept(reports: Path) -> None:
    """Check that the job's artifacts include the verdict and an HTML report."""
    assert 'failures="0"' in (reports / "verdicts.xml").read_text()
    assert len(list(reports.glob("*postgres-kill*.html"))) == 1


def test_the_action_runs_step_by_step(tmp_path: Path) -> None:
    clone = clean_clone(tmp_path)
    action: Any = YAML(typ="safe").load(clone / "action.yml")
    inputs = {"run": RUN, "reports": "build/reports", "artifact": ""}
    paths, variables, summary = (tmp_path / name for name in ("path", "env", "summary"))
    environment = {
        **os.environ,
        "RUNNER_TEMP": str(tmp_path),
        "GITHUB_ACTION_PATH": str(clone),
        "GITHUB_PATH": str(paths),
        "GITHUB_ENV": str(variables),
        "GITHUB_JOB": "drill",
        "GITHUB_OUTPUT": str(tmp_path / "output"),
        "GITHUB_STEP_SUMMARY": str(summary),
    }
    for step in action["runs"]["steps"]:
        own = {
            name: re.sub(r"\$\{\{ inputs\.(\w+) \}\}", lambda match: inputs[match[1]], value)
            for name, value in step.get("env", {}).items()
        }
        if "run" in step and "sysctl" not in step["run"]:
            shell(step["run"], tmp_path, environment | own)
        if paths.exists():
            environment["PATH"] = f"{paths.read_text().strip()}:{os.environ['PATH']}"
            environment |= dict(line.split("=", 1) for line in variables.read_text().splitlines())
    assert_kept(tmp_path / "build/reports")
    assert re.fullmatch(r"name=build-reports-drill-[0-9a-f]{8}\n", (tmp_path / "output").read_text())
    assert re.search(r"^PASS  .*\n +postgres-kill on ", summary.read_text(), re.M)


def test_the_component_runs_step_by_step(tmp_path: Path) -> None:
    clone = clean_clone(tmp_path)
    _, job = YAML(typ="safe").load_all(clone / "templates/survives.yml")
    inputs = {"run": RUN, "source": f"{clone}[all]"}
    subprocess.run(["python3", "-m", "venv", tmp_path / "venv"], check=True)
    environment = {**os.environ, "PATH": f"{tmp_path}/venv/bin:{os.environ['PATH']}"}
    environment["OUTLAST_STATE"] = str(tmp_path / "outlast-state")
    for line in (*job["survives"]["script"], *job["survives"]["after_script"]):
        shell(
            re.sub(r"\$\[\[ inputs\.(\w+) \]\]", lambda match: inputs[match[1]], line), tmp_path, environment
        )
    assert_kept(tmp_path / "outlast-reports")
