"""Runs the ``outlast`` command, as a user does."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from judge.failures import Failure
from judge.site import Site
from judge.trial import Outcome

PROGRAM = Path(sys.executable).with_name("outlast")


@dataclass(frozen=True)
class Reply:
    """The exit status of a command, and the JSON that it printed."""

    code: int
    json: dict


class Invocation:
    """A command that is running in the background."""

    def __init__(self, process: subprocess.Popen, output: Path) -> None:
        self._process = process
        self._output = output

    def send(self, number: signal.Signals) -> None:
        self._process.send_signal(number)

    def reply(self, timeout_s: float) -> Reply:
        code = self._process.wait(timeout_s)
        out, err = ((self._output / name).read_text() for name in ("out", "err"))
        assert out.startswith("{"), (
            f"{self._process.args} exited with {code} and printed no JSON:\n{out}{err}"
        )
        return Reply(code, json.loads(out))


class OutlastCommand:
    """The command, with a working directory and a state directory of its own."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory

    @contextmanager
    def started(self, *arguments: str | Path, prefix: Sequence[str] = ()) -> Iterator[Invocation]:
        """Start a command. If it is still running afterwards, interrupt it so that it removes its labs."""
        environment = {**os.environ, "OUTLAST_STATE": str(self.directory / "state"), "OUTLAST_FETCH": "yes"}
        output = Path(tempfile.mkdtemp(prefix=f"{arguments[0]}-", dir=self.directory))
        with (output / "out").open("w") as out, (output / "err").open("w") as err:
            process = subprocess.Popen(
                [*prefix, PROGRAM, *arguments, "--json"],
                cwd=self.directory,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=err,
            )
        try:
            yield Invocation(process, output)
        finally:
            process.send_signal(signal.SIGINT)
            try:
                process.wait(60)
            finally:
                process.kill()

    def run(self, *arguments: str | Path, prefix: Sequence[str] = (), timeout_s: float = 300) -> Reply:
        with self.started(*arguments, prefix=prefix) as invocation:
            return invocation.reply(timeout_s)

    def collect(self, site: Site, name: str) -> Path:
        """Collect a site from the administrator's machine, and return the copy."""
        options = ("--sudo", "--ssh-config", site.directory / "ssh_config", "--out", name)
        reply = self.run("collect", *site.hosts, *options, prefix=site.command("desk"))
        assert reply.code == 0, reply.json
        return self.directory / name

    def review(self, copy: Path) -> tuple[int, list[dict]]:
        """Return the review's exit status and its errors."""
        reply = self.run("assess", copy.name, "--review-only")
        assert "review" in reply.json, reply.json
        return reply.code, [remark for remark in reply.json["review"] if remark["severity"] == "error"]

    @contextmanager
    def drilling(self, copy: Path, failure: Failure) -> Iterator[Invocation]:
        file = self.directory / f"{failure.name}.yaml"
        file.write_text(json.dumps(failure.drill(), indent=2))
        with self.started("drill", file, "--system", copy.name) as invocation:
            yield invocation


def lab_outcome(reply: Reply) -> Outcome:
    """Read the result of a drill. Its verdict is "error" if it did not run."""
    run = reply.json
    if "error" in run:
        return Outcome("error", None, None, None, run["error"]["message"])
    problems = [
        f"{check['name']}: {check['summary']}" for check in run["checks"] if check["verdict"] != "pass"
    ]
    problems += [f"difference: {entry['yours']}" for entry in run["differences"] if entry["decisive"]]
    return Outcome(
        run["verdict"], run["outage_s"], run["acked_lost"], run["two_writers_s"], "; ".join(problems)
    )
