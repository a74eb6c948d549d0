"""Runs the actions that the user requests on the web page, each as an ``outlast`` command in a separate process.

As a result, the page can do only what the command line can, and it can show the command that it runs. The
server does not block while the command runs. Stopping a job sends SIGTERM, which has the same
effect as Ctrl-C: the command heals its faults and removes what it created.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import secrets
import signal
import sys
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass
from typing import Final

from outlast._internal.base.clock import wall_ms
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.secrets import redacted_command
from outlast._internal.base.timeout_scaling import scaled

RUNNING_MAX: Final = 8
KEPT_MAX: Final = 50
LINE_CHARS_MAX: Final = 400
LINE_BYTES_MAX: Final = 16 * 1024 * 1024
END_TIMEOUT_S: Final = 60.0
INTERRUPTED: Final = 130


@dataclass(slots=True)
class CommandJob:
    """A command that was started from the web page.

    Attributes:
        lab: The lab that the command acts on, or "" if it creates its own.
        said: The latest line that the command wrote to stderr. When the command ends, this is replaced by the
            ``evidence`` field of its JSON output, if there is one.
        code: The exit code, or None while the command runs.
        verdict: The verdict of a finished drill.
        run: The name under which a finished drill's run is stored.
    """

    id: str
    what: str
    lab: str
    command: str
    began_ms: int
    said: str = ""
    code: int | None = None
    ended_ms: int | None = None
    verdict: str | None = None
    run: str | None = None
    error: str = ""

    def document(self) -> dict[str, JSON]:
        """Return the job as a JSON object."""
        document: dict[str, JSON] = asdict(self)
        return document


class JobList:
    """The running and recently finished jobs.

    Args:
        changed: Called with a job whenever it starts, reports progress or ends.
    """

    def __init__(self, changed: Callable[[CommandJob], None]) -> None:
        self._changed = changed
        self._jobs: dict[str, CommandJob] = {}
        self._processes: dict[str, asyncio.subprocess.Process] = {}
        self._tasks: set[asyncio.Task[None]] = set()

    def all(self) -> list[CommandJob]:
        """Return the jobs, the newest first."""
        return list(self._jobs.values())[::-1]

    def job(self, ident: str) -> CommandJob | None:
        return self._jobs.get(ident)

    async def start(self, what: str, lab: str, arguments: Sequence[str]) -> CommandJob:
        """Run ``outlast`` with these arguments and ``--json``. Raises ConfigError if too many jobs are running."""
        if len(self._processes) >= RUNNING_MAX:
            raise ConfigError(
                f"{RUNNING_MAX} commands are already running", hint="wait for one to finish, or stop one"
            )
        job = CommandJob(
            secrets.token_hex(4), what, lab, redacted_command(["outlast", *arguments]), wall_ms()
        )
        process = await asyncio.create_subprocess_exec(
            *(
                sys.executable,
                "-P",
                "-m",
                "outlast._internal.frontends.cli.main",
                arguments[0],
                "--json",
                *arguments[1:],
            ),
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
            limit=LINE_BYTES_MAX,
            start_new_session=True,  # Ctrl-C in the terminal must reach only the server, which stops the jobs
        )
        self._jobs[job.id] = job
        self._processes[job.id] = process
        for old in list(self._jobs)[:-KEPT_MAX]:
            if self._jobs[old].code is not None:
                del self._jobs[old]
        task = asyncio.create_task(self._follow(job, process))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        self._changed(job)
        return job

    def stop(self, ident: str) -> bool:
        """Ask a job to stop. Return False if no such job is running."""
        process = self._processes.get(ident)
        if process is None:
            return False
        with contextlib.suppress(ProcessLookupError):
            process.send_signal(signal.SIGTERM)
        return True

    async def end(self) -> None:
        """Ask all jobs to stop and wait for them. Kill any that are still running after ``END_TIMEOUT_S``."""
        for ident in list(self._processes):
            self.stop(ident)
        if self._tasks:
            await asyncio.wait(self._tasks, timeout=scaled(END_TIMEOUT_S))
        for process in self._processes.values():
            with contextlib.suppress(ProcessLookupError):
                process.kill()

    async def _follow(self, job: CommandJob, process: asyncio.subprocess.Process) -> None:
        assert process.stdout is not None
        assert process.stderr is not None
        out, _ = await asyncio.gather(process.stdout.read(), self._listen(job, process.stderr))
        job.code = await process.wait()
        job.ended_ms = wall_ms()
        del self._processes[job.id]
        with contextlib.suppress(ValueError):
            said = json.loads(out)
            if isinstance(said, dict):
                job.verdict = said.get("verdict") if isinstance(said.get("verdict"), str) else None
                store, evidence = said.get("store"), said.get("evidence")
                if isinstance(evidence, str):
                    job.said = evidence[:LINE_CHARS_MAX]
                job.run = store.rsplit("/", 1)[-1] if isinstance(store, str) else None
        self._changed(job)

    async def _listen(self, job: CommandJob, lines: asyncio.StreamReader) -> None:
        """Read a command's stderr, and store its latest progress line and its error message in the job."""
        while line := await lines.readline():
            text = line.decode(errors="replace").strip()[:LINE_CHARS_MAX]
            if not text:
                continue
            if text.lower().startswith("error: "):
                job.error = text[len("error: ") :]
            job.said = text
            self._changed(job)
