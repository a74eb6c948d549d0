"""Takes the commands out of the README, the install page, the tutorial and the guides, and runs them.

A page is one shell session, run from top to bottom:

- A code block with a ``title`` is saved under that name.
- Each command in an ``sh`` block, or in an indented block of commands, must exit with 0. A trailing
  ``# exits with N`` expects another code, and ``# runs until Ctrl-C`` interrupts the command.
- Each line of a ``text`` block that follows must be printed. Numbers and ``...`` match any value.
- Any other block is only an illustration.
"""

from __future__ import annotations

import os
import re
import shlex
import signal
import subprocess
import sys
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from program import outlast
from verdicts import assert_sound
from waiting import until

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.state import runs_folder

ROOT = Path(__file__).parents[2]
README = ROOT / "README.md"
INSTALL = ROOT / "docs/install.md"
TUTORIAL = ROOT / "docs/tutorial.md"
GUIDES = {page.stem: page for page in sorted((ROOT / "docs/guides").glob("*.md"))}
PAGES = (README, INSTALL, TUTORIAL, *GUIDES.values())

NOT_RUN = {
    "outlast assess staging": "it needs an attached cluster; tests/real/test_in_place.py assesses one",
    "outlast doctor --lab staging": "it needs an attached cluster; tests/real/test_in_place.py runs it",
    "outlast detach staging": "it needs an attached cluster; its page also detaches the cluster orders",
    "outlast notify": "it runs until it is stopped; tests/nightly/frontends/test_command_examples.py runs it",
    "outlast credentials": "it only prints passwords; tests/nightly/frontends/test_command_examples.py runs it",
    "outlast init": "it needs the reader's project; tests/quick/assess/test_first_file.py tests it",
    "outlast assess prod/ --": "it needs the reader's project; tests/nightly/assess tests it",
    "outlast assess outlast.yaml --only": "it is a finding's; tests/ci/assess/scripted/test_ci_reports.py runs one",
    "outlast assess site.yml -i inventory --rto": "it takes minutes; its page reviews the same playbook",
    "outlast collect": "it needs hosts to read; tests/nightly/deployment/test_collect.py tests it",
    "outlast assess prod --rto": "it needs a collected directory; tests/real/test_fix.py tests it",
    "outlast attach ssh://": "it needs hosts to read; tests/real/test_attach.py tests it",
    "outlast assess --compose": "it needs the reader's project; tests/nightly/assess/test_scratch_killed.py runs it",
    "outlast assess cluster.yaml --kubernetes": "it needs an operator; tests/kubernetes runs it with one",
    "outlast assess orders --in-place": "it needs an operator; tests/kubernetes runs it with one",
    "outlast install keepalived": "it needs apt's package lists, and would change the shared cache",
    "outlast assess my-cluster --bin": "it needs the reader's builds; test_versions.py tests --bin",
    "outlast drill by-hand": "it waits for someone to break the cluster; tests/ci/drill/run/test_attached.py tests it",
}
"""Commands that no test takes from a page, by how they begin, with the reason."""

COMMAND_TIMEOUT_S = 1500
_CHECKOUT_COMMANDS = ("git clone ", "cd ", "make ", "sudo make ", ". .venv/")
_OFFLINE = re.compile(r"(sed|outlast (ls|show|validate|examples|import|export|check|dashboards))\b")
_BLOCK = re.compile(
    r'^```(\w*)(?: title="(.+?)")?\n(.*?)^```\n(?:\n[^`]*?```text\n(.*?)^```\n)?'
    r"|^\n( {4}(?:outlast|make|git) [^\n]+\n(?: {4}[^\n]+\n)*)",
    re.M | re.S,
)


@dataclass(frozen=True)
class ExampleFile:
    """A file that the reader is asked to save."""

    name: str
    text: str


@dataclass(frozen=True)
class ExampleBlock:
    """Commands that the reader is asked to type, and the lines that they should print."""

    commands: tuple[str, ...]
    output: tuple[str, ...] = ()


def examples(page: Path) -> Iterator[ExampleFile | ExampleBlock]:
    for language, title, body, output, indented in _BLOCK.findall(page.read_text()):
        if title:
            yield ExampleFile(title, body)
        elif language == "sh" or indented:
            yield ExampleBlock(tuple(_split(body or indented)), tuple(output.splitlines()))


def commands(page: Path) -> list[str]:
    return [line for block in examples(page) if isinstance(block, ExampleBlock) for line in block.commands]


def is_offline(command: str) -> bool:
    """Whether a command needs neither a lab nor a stored run."""
    return bool(_OFFLINE.match(command)) and not {"last", "--lab"} & set(command.split())


def is_checkout_setup(command: str) -> bool:
    """Whether a command prepares or tests a clone, which the environment of the tests has done already."""
    return command.startswith(_CHECKOUT_COMMANDS)


def is_printed(line: str, output: str) -> bool:
    pattern = re.escape(" ".join(line.split())).replace(re.escape("..."), ".*")
    pattern = re.sub(r"\d(?:,\d|\\\.\d|\d)*", lambda _: r"\d[\d,.]*", pattern)
    return re.search(pattern, " ".join(output.split())) is not None


def _split(script: str) -> Iterator[str]:
    command = ""
    for line in script.splitlines():
        command += line + "\n"
        if not line.endswith("\\") and _has_closed_quotes(command):
            if command.strip():
                yield command.strip()
            command = ""
    assert not command, f"incomplete command: {command}"


def _has_closed_quotes(command: str) -> bool:
    try:
        shlex.split(command, comments=True)
    except ValueError:
        return False
    return True


class OverloadError(Exception):
    """A command's run was invalid because the machine was too busy. The release check repeats that page alone."""


@dataclass
class ManualReader:
    """Follows examples in a directory.

    Args:
        directory: The working directory.
        replacements: Addresses on the page, and those of the test's own servers that take their place.
        programs: The directory that comes first in PATH.
        accepts_overload: Whether to go on after a run that only overload made invalid.
    """

    directory: Path
    replacements: Mapping[str, str] = field(default_factory=dict)
    programs: Path = Path(sys.executable).parent
    accepts_overload: bool = False

    def follow(self, steps: Iterable[ExampleFile | ExampleBlock], *, in_clone: bool = False) -> None:
        """Save the files and run the commands. Those that set up a checkout run only in a clone."""
        for step in steps:
            if isinstance(step, ExampleFile):
                (self.directory / step.name).parent.mkdir(parents=True, exist_ok=True)
                (self.directory / step.name).write_text(step.text)
                continue
            outputs = [
                self.run(command)
                for command in step.commands
                if not command.startswith(tuple(NOT_RUN)) and (in_clone or not is_checkout_setup(command))
            ]
            if outputs and None not in outputs:
                output = "".join(filter(None, outputs))
                assert [line for line in step.output if not is_printed(line, output)] == [], output

    def run(self, command: str) -> str | None:
        """Run a command and return its output, or None for a drill that only overload made invalid."""
        for shown, actual in self.replacements.items():
            command = command.replace(shown, actual)
        log, earlier_runs = self.directory / ".output", set(runs_folder().glob("*/run.json"))
        environment = {**os.environ, "PATH": f"{self.programs}:{os.environ['PATH']}", "COLUMNS": "200"}
        with (
            log.open("w") as file,
            subprocess.Popen(
                ["bash", "-eo", "pipefail", "-c", command],
                cwd=self.directory,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=file,
                stderr=file,
            ) as process,
        ):
            try:
                if command.endswith("# runs until Ctrl-C"):
                    until(log.read_text, "its first output", 60)
                    process.send_signal(signal.SIGINT)
                code = process.wait(scaled(COMMAND_TIMEOUT_S))
            finally:
                process.kill()
        stated = re.search(r"# exits with (\d+)$", command)
        expected = int(stated[1]) if stated else 0
        if code == 2 != expected and (runs := set(runs_folder().glob("*/run.json")) - earlier_runs):
            checks = [
                one for run in runs for one in outlast("report", str(run.parent), "--json").json["checks"]
            ]
            assert any(one["obstacle"] == "overload" for one in checks), f"{command}\n{log.read_text()}"
            if not (self.accepts_overload and expected == 0):
                raise OverloadError(command)
            assert_sound(checks)
            return None
        assert code == expected, f"{command}\nexited with {code}\n{log.read_text()}"
        return log.read_text()
