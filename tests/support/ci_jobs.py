"""Executes the steps of the GitHub action and of the GitLab template, as their runners would."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
from pathlib import Path

from checkout import CHECKOUT
from debian_root import UID, DebianRoot
from program import clean_clone
from ruamel.yaml import YAML

GUIDE = CHECKOUT / "docs/guides/ci.md"


class PipelineJob:
    """A job in ``directory/project``. Its installation stays between runs, as a cache would keep it."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.source = CHECKOUT
        self.machine: DebianRoot | None = None
        """The root in which the steps run, if any. It sees ``directory`` at the same path."""
        self.project = directory / "project"
        self.project.mkdir()
        self.reports = self.project / "outlast-reports"
        self.environment = {**os.environ, "PATH": "/usr/bin:/bin"}

    def shell(self, script: str, variables: dict[str, str]) -> int:
        command = ["bash", "-eo", "pipefail", "-c", script]
        environment = self.environment | variables
        if self.machine:
            inside = shlex.join(["env", f"--chdir={self.project}", f"PATH={environment['PATH']}", *command])
            command = self.machine.command(inside, shared=self.directory)
        return subprocess.run(command, cwd=self.project, env=environment, timeout=1500).returncode

    def copy_outlast(self) -> None:
        """Run the guide's commands that copy the last commit into the project, and use that copy from now on."""
        clean_clone(self.directory)
        (commands,) = re.findall(r"```shell\n(.*?)```", GUIDE.read_text(), re.S)
        if self.machine:
            subprocess.run(["chown", "-R", f"{UID}:{UID}", self.directory], check=True)
        assert self.shell(f"git init --quiet\n{commands}rm -rf ../outlast", {}) == 0
        (path,) = set(re.findall(r"uses: \./(\S+)", GUIDE.read_text()))
        self.source = self.project / path


class GitHubJob(PipelineJob):
    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.venv, self.summary = directory / "outlast", directory / "summary"
        self.context: dict[str, str] = {}
        self.sudo = "return 1"
        """The body of a shell function that replaces sudo, so that no test changes this machine's settings."""

    def run(self, *, installs: bool = True, **inputs: str) -> int:
        action = YAML(typ="safe").load(self.source / "action.yml")
        self.context = {}
        for name, declared in action["inputs"].items():
            self.context[f"inputs.{name}"] = inputs.get(name, declared["default"])
        self.environment |= {
            "RUNNER_TEMP": str(self.directory),
            "GITHUB_ACTION_PATH": str(self.source),
            "GITHUB_JOB": "drill",
            "GITHUB_STEP_SUMMARY": str(self.summary),
        }
        self.summary.write_text("")
        self.summary.chmod(0o666)
        steps = [step for step in action["runs"]["steps"] if "run" in step]
        first = (
            0 if installs else [step["name"] for step in steps].index("Let an ordinary user make namespaces")
        )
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
            file.chmod(0o666)
            variables[name] = str(file)
        for name, value in step.get("env", {}).items():
            variables[name] = re.sub(
                r"\$\{\{ (\S+) \}\}", lambda match: self.context.get(match[1], ""), value
            )
        code = self.shell(f"sudo() {{ {self.sudo}; }}\n{step['run']}", variables)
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
        header, jobs = YAML(typ="safe").load_all(self.source / "templates/survives.yml")
        if self.source == CHECKOUT:
            inputs.setdefault("source", f"{CHECKOUT}[all]")
        for name, declared in header["spec"]["inputs"].items():
            inputs.setdefault(name, declared["default"])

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
