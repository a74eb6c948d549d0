"""Executes the steps of the GitHub action and of the GitLab template, as their runners would."""

from __future__ import annotations

import os
import re
import subprocess
from pathlib import Path

from checkout import CHECKOUT
from ruamel.yaml import YAML


class PipelineJob:
    """A job in ``directory/project``. Its installation stays between runs, as a cache would keep it."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.project = directory / "project"
        self.project.mkdir()
        self.reports = self.project / "outlast-reports"
        self.environment = {**os.environ, "PATH": "/usr/bin:/bin"}

    def shell(self, script: str, variables: dict[str, str]) -> int:
        command = ["bash", "-eo", "pipefail", "-c", script]
        return subprocess.run(
            command, cwd=self.project, env=self.environment | variables, timeout=800
        ).returncode


class GitHubJob(PipelineJob):
    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.venv, self.summary = directory / "outlast", directory / "summary"
        self.context: dict[str, str] = {}

    def run(self, *, installs: bool = True, **inputs: str) -> int:
        action = YAML(typ="safe").load(CHECKOUT / "action.yml")
        for name, declared in action["inputs"].items():
            self.context[f"inputs.{name}"] = inputs.get(name, declared["default"])
        self.environment |= {
            "RUNNER_TEMP": str(self.directory),
            "GITHUB_ACTION_PATH": str(CHECKOUT),
            "GITHUB_JOB": "drill",
            "GITHUB_STEP_SUMMARY": str(self.summary),
        }
        self.summary.write_text("")
        steps = [step for step in action["runs"]["steps"] if "run" in step and "sysctl" not in step["run"]]
        first = 0 if installs else [step["name"] for step in steps].index("Run")
        code = 0
        for step in steps[first:]:
            if code == 0 or step.get("if") == "always()":
                code = self._step(step) or code
        return code

    def _step(self, step: dict) -> int:
        files = {name: self.directory / name for name in ("GITHUB_PATH", "GITHUB_ENV", "GITHUB_OUTPUT")}
        variables = {}
        for name, file in files.items():
            file.write_text("")
            variables[name] = str(file)
        for name, value in step.get("env", {}).items():
            variables[name] = re.sub(r"\$\{\{ (\S+) \}\}", lambda match: self.context[match[1]], value)
        code = self.shell(step["run"], variables)
        paths, exported, outputs = (file.read_text().splitlines() for file in files.values())
        self.environment["PATH"] = ":".join([*paths, self.environment["PATH"]])
        self.environment |= dict(line.split("=", 1) for line in exported)
        self.context |= dict(f"steps.{step['id']}.outputs.{line}".split("=", 1) for line in outputs)
        return code


class GitLabJob(PipelineJob):
    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.venv, self.summary = self.project / ".outlast-venv", self.reports / "verdicts.md"

    def run(self, *, installs: bool = True, **inputs: str) -> int:
        header, jobs = YAML(typ="safe").load_all(CHECKOUT / "templates/survives.yml")
        inputs = {"run": header["spec"]["inputs"]["run"]["default"], "source": f"{CHECKOUT}[all]", **inputs}

        def filled(*lines: str) -> str:
            return re.sub(r"\$\[\[ inputs\.(\w+) \]\]", lambda match: inputs[match[1]], "\n".join(lines))

        job, variables = jobs["survives"], {}
        for name, value in job["variables"].items():
            if isinstance(value, str):
                variables[name] = value.replace("$CI_PROJECT_DIR", str(self.project))
            else:
                variables[name] = filled(value["value"])
        code = self.shell(filled(*job["script"][0 if installs else 1 :]), variables)
        assert self.shell(filled(*job["after_script"]), variables) == 0
        return code
