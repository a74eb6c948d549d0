"""Copies the logs that an attached cluster's machines wrote during a run, with times converted to the local clock."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import functools
import re
import shutil
import time
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import HostError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.base.units import NS_PER_S
from outlast._internal.deployment.log_text import clean, message_of
from outlast._internal.lab.hosts.attached.remote_agent import LOG_BYTES
from outlast._internal.lab.hosts.attached.transport import DOCKER
from outlast._internal.lab.interfaces.remote import CollectedLogs
from outlast._internal.places.attached.machines import HERE, Machines
from outlast._internal.places.attached.spec import AttachedSpec
from outlast._internal.places.attached.units import HostUnits
from outlast._internal.results.history.history import LogExcerpt

TIMEOUT_S: Final = 45.0
_BEFORE_S: Final = 30.0
"""How many seconds of log to copy from before the run. Some log rules need the last match before the run began."""
_ZONE_STEP_S: Final = 900
_JOURNAL_LINE: Final = re.compile(
    r"(?P<at>\d+\.\d+) \S+ (?P<program>[^\s\[:]+)(?:\[(?P<pid>\d+)\])?: (?P<text>.*)"
)
_LOCAL_TIME: Final = re.compile(
    r"\[?(?P<at>\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d(?:[.,]\d+)?)(?:Z|[+-][\d:]+| (?:[A-Z]{2,5}|[+-]\d+)(?=[ ,]))?[\]:]* *"
)
_UNIT_STATES: Final = {
    "Failed with result": "failed",
    "Deactivated successfully": "inactive",
    "Succeeded.": "inactive",
    "Started ": "active",
}
"""Maps the start of a systemd message to the unit state that it announces, for the rules that interpret logs."""
_QUOTES_SQL: Final = re.compile(
    r"\b(?:STATEMENT|QUERY|CONTEXT):  |\b(?:statement|execute [^:]*|[Pp]arameters): "
    r"|\bDETAIL:  (?:Key \(|Failing row|Failed process was running|Process \d+)|\b(?:plan:|Query Text:)"
)
"""Matches the usual log lines that quote SQL or rows. They are dropped, because they may hold an application's data."""
_SEVERITY: Final = re.compile(
    r"\b(?:DEBUG\d?|INFO|NOTICE|WARNING|ERROR|LOG|FATAL|PANIC|CRITICAL|DETAIL|HINT):"
)

_Line = tuple[float, str, str]
"""A log line: its time on the remote machine's clock, the name of its log, and its text."""


@dataclass(slots=True)
class _Sources:
    """The log sources of one machine.

    Attributes:
        programs: For each log name, the string by which Outlast's agent on the machine finds the log's process.
        units: The name of the log for each systemd unit.
        files: The name of the log for each file path.
    """

    programs: dict[str, str] = field(default_factory=dict)
    units: dict[str, str] = field(default_factory=dict)
    files: dict[str, str] = field(default_factory=dict)


class HostLogs:
    """Reads the journal of each program's unit, and the files that the program has open for logging."""

    def __init__(self, attached: AttachedSpec, machines: Machines, folder: Path) -> None:
        self._attached, self._machines, self._folder = attached, machines, folder / "logs"
        self._units = HostUnits(attached, machines)
        self._hosts = [
            name
            for name, access in machines.access.items()
            if name != HERE and not str(access.via).startswith(DOCKER)
        ]
        self._sources: dict[str, _Sources] = {}

    def files(self, host: str) -> dict[str, Path]:
        """Return the local copies of a host's logs that the last ``collect`` made, by log name."""
        return {path.stem: path for path in sorted((self._folder / host).glob("*.log"))}

    async def find_sources(self) -> None:
        """Find the log sources before a run. They are found from running processes, which a fault may stop."""

        async def find(host: str) -> None:
            with contextlib.suppress(HostError):  # collect reports the error later
                await self._find_sources(host)

        await asyncio.gather(*map(find, self._hosts))

    async def collect(self, since_ns: int) -> CollectedLogs:
        """Copy the logs since a monotonic time, and return the reboots and what could not be read."""
        shutil.rmtree(self._folder, ignore_errors=True)
        notes: list[str] = []

        async def copy(host: str) -> None:
            try:
                async with asyncio.timeout(scaled(TIMEOUT_S)):
                    await self._copy(host, since_ns, notes)
            except (HostError, OSError) as error:
                notes.append(
                    f"the logs of {host} could not be read: {clean(str(error)) or 'it took too long'}"
                )

        await asyncio.gather(*map(copy, self._hosts))
        patroni = [path.read_bytes() for path in self._folder.glob("*/patroni.log")]
        if patroni and not any(b"INFO: " in text for text in patroni):
            notes.append("Patroni logged no INFO line, so a cause may be missed; set its log.level to INFO")
        boots = sorted(
            (at_ns, host) for (host, _boot), at_ns in self._machines.reboots.items() if at_ns > since_ns
        )
        notes += [
            f"{host} rebooted, and started again at {(at_ns - since_ns) / NS_PER_S:.1f} s"
            for at_ns, host in boots
        ]
        events = tuple(LogExcerpt(at_ns, host, "Warning Reboot", "the host booted") for at_ns, host in boots)
        return CollectedLogs(events, tuple(notes), self._rules() if self._hosts else "")

    def _rules(self) -> str:
        if self._attached.attachment:
            return self._attached.manager
        programs = {program for host in self._attached.hosts for program in host.units}
        return "repmgr" if "repmgrd" in programs else "pgpool" if "pgpool" in programs else "streaming"

    async def _find_sources(self, host: str) -> _Sources:
        if host not in self._sources:
            directory = (await self._machines.facts(host)).data_directory
            programs = {name: self._units.selector(host, name) for name in self._attached.host(host).units}
            if directory:
                manager = self._attached.manager_program
                programs |= {manager: f"{manager} of {directory}"} if manager else {}
                programs.pop("postgres", None)
                # Add PostgreSQL last. It may write to its manager's log, and a shared log is named after the first
                # program that uses it.
                programs["postgresql"] = directory
            elif monitor_unit := self._units.of(host).get("pg_autoctl"):
                programs["postgresql"] = f"server in {monitor_unit}"
            units = {
                unit: name.replace("postgres", "postgresql") for name, unit in self._units.of(host).items()
            }
            self._sources[host] = _Sources(programs, units)
        sources, agent = self._sources[host], await self._machines.agent(host)
        for log, which in sources.programs.items():
            units, files = await agent.ask("log_sources", which=which)
            # Keep only units named after the program: a program that was started by hand may be in the unit of sshd
            # or cron.
            sources.units = {unit: log for unit in units if log in unit} | sources.units
            sources.files = dict.fromkeys(files, log) | sources.files
        return sources

    async def _copy(self, host: str, since_ns: int, notes: list[str]) -> None:
        # A reboot may have broken the connection to the machine. This throwaway query detects that, so that the calls
        # below use a new connection.
        with contextlib.suppress(HostError):
            await self._machines.state(host)
        sources, agent = await self._find_sources(host), await self._machines.agent(host)
        ahead_s, _error_s = await agent.clock_offset()
        wall_s = time.time() - now_ns() / NS_PER_S + ahead_s
        since_s = wall_s + since_ns / NS_PER_S - _BEFORE_S
        lines: list[_Line] = []

        def add(source: str, text: str, found: list[_Line]) -> None:
            if len(text.encode()) >= LOG_BYTES and found and found[0][0] > since_s + _BEFORE_S:
                notes.append(f"only the last {LOG_BYTES >> 20} MB of {source} on {host} were read")
            lines.extend(line for line in found if line[0] >= since_s)

        for unit, log in sources.units.items():
            options = ("--quiet", "--all", "--no-pager", "--output=short-unix", f"--since=@{since_s:.0f}")
            try:
                text = await self._units.output(host, "journalctl", *options, f"--unit={unit}")
                add(f"the journal of {unit}", text, list(_journal_lines(text, unit, log)))
            except HostError as error:
                notes.append(f"the journal of {unit} could not be read: {clean(error.message)}")
        for path, log in sources.files.items():
            try:
                written_s, encoded = await agent.ask("read_log", path=path)
            except HostError as error:
                notes.append(f"a log could not be read: {clean(error.message)}")
                continue
            text = base64.b64decode(encoded).decode(errors="replace")
            add(path, text, found := _file_lines(text, written_s, log))
            if not found and written_s >= since_s and text:
                notes.append(
                    f"{clean(path)} on {host} was left out, because its lines do not begin with the time"
                )
        if not sources.units and not sources.files:
            notes.append(f"no log was found on {host}")
        own = (event for event in self._machines.events if event.node == host and event.at_ns > since_ns)
        lines += [(wall_s + event.at_ns / NS_PER_S, event.log, event.text) for event in own]
        await asyncio.to_thread(_store, self._folder / host, lines, ahead_s)


def _journal_lines(text: str, unit: str, log: str) -> Iterator[_Line]:
    # The PIDs that are in the middle of logging an SQL statement. The journal stores each line of the statement as a
    # separate entry, and all of them must be dropped.
    quoting: set[str] = set()
    for found in filter(None, map(_JOURNAL_LINE.match, text.splitlines())):
        at_s, message = float(found["at"]), found["text"]
        if _QUOTES_SQL.search(message) or (found["pid"] in quoting and not _SEVERITY.search(message)):
            quoting.add(found["pid"])
            continue
        quoting.discard(found["pid"])
        if found["program"] != "systemd":
            yield at_s, log, message_of(message)
            continue
        plain = message.removeprefix(f"{unit}: ")
        state = next((state for start, state in _UNIT_STATES.items() if plain.startswith(start)), "")
        yield at_s, "systemd", f"{unit} is {state} ({plain.rstrip('.')})" if state else message


def _file_lines(text: str, written_s: float, log: str) -> list[_Line]:
    """Parse the lines that begin with a timestamp, and convert their times to UTC.

    The time zone is inferred by comparing the last timestamp with the file's modification time, ``written_s``.
    """
    lines = []
    for line in text.splitlines():
        if found := _LOCAL_TIME.match(line):
            with contextlib.suppress(ValueError):
                as_utc = datetime.fromisoformat(found["at"].replace(",", ".")).replace(tzinfo=UTC)
                lines.append((as_utc.timestamp(), line[found.end() :]))
    zone_s = round((lines[-1][0] - written_s) / _ZONE_STEP_S) * _ZONE_STEP_S if lines else 0
    return [(at_s - zone_s, log, message) for at_s, message in lines]


def _store(folder: Path, lines: list[_Line], ahead_s: float) -> None:
    # Cache the cleaned text, because most lines repeat.
    logs, cleaned = defaultdict(list), functools.cache(clean)
    for at_s, log, text in sorted(lines, key=lambda line: line[0]):
        if not _QUOTES_SQL.search(text):
            logs[log].append(
                f"{datetime.fromtimestamp(at_s - ahead_s, UTC):%Y-%m-%dT%H:%M:%S.%f}Z {cleaned(text)}\n"
            )
    folder.mkdir(mode=0o700, parents=True)
    for log, kept in logs.items():
        name = re.sub(r"[^\w-]", "_", log)
        (folder / f"{name}.log").write_text("".join(kept), encoding="utf-8", errors="replace")
