"""Finds the differences from the user's files that only a run shows: what its scripts really tried and used."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from pathlib import Path
from typing import Final, Protocol

from outlast._internal.base.clock import now_ns
from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.documents import JSON
from outlast._internal.base.lab_differences import MISSING, LabDifference
from outlast._internal.base.secrets import hide
from outlast._internal.drill.run.node_logs import end_of
from outlast._internal.lab.hosts.base import Lab
from outlast._internal.places.as_written.differences import gap_evidence
from outlast._internal.places.as_written.differences.gaps import is_provided, missing_program_effect
from outlast._internal.places.as_written.differences.lone_gaps import NO_SCRIPT
from outlast._internal.places.as_written.differences.program_calls import functions_in, written_calls
from outlast._internal.places.as_written.guest.journal import UNSUPPORTED
from outlast._internal.places.as_written.running.granted_rights import (
    granted_rights,
    logged_calls,
    sudoers_files,
)
from outlast._internal.places.as_written.sandbox import directory_use, hosts
from outlast._internal.places.as_written.sandbox.script_calls import script_texts
from outlast._internal.places.as_written.section import facts_of
from outlast._internal.results.history.scripts import NOT_FOUND, TracedCall, TracedStep

_NOT_FOUND: Final = re.compile(r"(\S+): (?:command )?not found")
_PATH: Final = ("/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin")


class TracedLab(Protocol):
    """What ``MetDifferences`` needs of a running cluster."""

    lab: Lab
    spec: ClusterSpec

    def log_files(self, node: str) -> Mapping[str, Path]: ...

    def path_on_this_machine(self, node: str, path: Path) -> Path: ...

    def script_calls(self, start_ns: int, secrets: Sequence[str]) -> list[TracedCall]: ...

    def script_secrets(self) -> list[str]: ...


class MetDifferences:
    """Reads the logs and the script traces of a lab whose run has ended."""

    def __init__(self, cluster: TracedLab) -> None:
        self._cluster = cluster
        self._hosts = list(facts_of(cluster.spec)["hosts"])

    def differences(self) -> list[LabDifference]:
        """Return the missing and unsupported commands, and the supplied directories and rights that were used."""
        return [
            *self._missing_commands,
            *self._unsupported_commands(),
            *self._used_directories(),
            *self._used_rights(),
        ]

    def gap(self) -> JSON:
        """Return the note ``LAB_GAP`` for the gaps that the run has met and the user has not accepted."""
        gaps = gap_evidence.load(self._cluster.lab.folder)
        logs = self._logs_by_program() if any(gap.hook or gap.host or gap.is_setup for gap in gaps) else {}
        met = [(gap.difference, gap.paths_met(self._calls, logs)) for gap in gaps]
        for missing in self._missing_commands:
            if not self._is_mistake_of_one_host(missing):
                met.append((missing, gap_evidence.ALL_PATHS))
        accepted = self._cluster.spec.accepted_differences
        return gap_evidence.run_note((gap, paths) for gap, paths in met if gap.name not in accepted)

    def _is_mistake_of_one_host(self, missing: LabDifference) -> bool:
        """Return whether a script calls a missing script, although its copies on the other hosts lack nothing."""
        if missing.lab != NO_SCRIPT:
            return False
        program = missing.yours.removesuffix(MISSING)
        scripts = {host: script_texts(self._cluster.lab.hosts[host].folder) for host in self._hosts}
        callers = {path for path, text in scripts.pop(missing.file).items() if program in text}
        copies = [(peer, own[path]) for peer, own in scripts.items() for path in callers.intersection(own)]
        return bool(copies) and all(program not in text or self._has(peer, program) for peer, text in copies)

    @cached_property
    def _calls(self) -> list[TracedCall]:
        return self._cluster.script_calls(now_ns(), self._secrets)

    @cached_property
    def _secrets(self) -> list[str]:
        return self._cluster.script_secrets()

    def _logs_by_program(self) -> dict[str, str]:
        logs: dict[str, str] = defaultdict(str)
        for host in self._hosts:
            for program, path in self._cluster.log_files(host).items():
                logs[program] += end_of(path).decode(errors="replace")
        return logs

    def _refused(self, host: str) -> list[str]:
        """Return the distinct lines of a host's log of commands that were not found, or that the lab refused."""
        log = self._cluster.log_files(host).get(UNSUPPORTED)
        lines = end_of(log).decode(errors="replace").splitlines() if log else []
        return list(
            dict.fromkeys(hide(line.split(" ", 2)[-1], self._secrets) for line in lines if line[:1].isdigit())
        )

    @cached_property
    def _missing_commands(self) -> list[LabDifference]:
        """The commands that a script tried and the lab lacks. One that is only off the script's PATH is no gap."""
        return [
            LabDifference(file=host, yours=program + MISSING, lab=missing_program_effect(program))
            for host in self._hosts
            for program in dict.fromkeys(self._not_found(host))
            if not self._has(host, program)
        ]

    def _not_found(self, host: str) -> Iterator[str]:
        for line in self._refused(host):
            if missing := _NOT_FOUND.fullmatch(line):
                yield missing[1]
        for call in self._calls:
            for step in call.steps if call.host == host else ():
                if step.exit_code == NOT_FOUND:
                    yield from self._programs_of(call, step)

    def _programs_of(self, call: TracedCall, step: TracedStep) -> Iterator[str]:
        """Yield the program of a statement that exited with 127, unless it is a function that passed the code on."""
        script = script_texts(self._cluster.lab.hosts[call.host].folder)[call.path]
        functions = functions_in(script)
        for written in written_calls(script):
            program = written.call.program
            is_in_step = program in step.text or step.text.endswith("…")
            if written.line == step.line and is_in_step and program not in functions:
                yield program

    def _has(self, host: str, program: str) -> bool:
        paths = (Path(directory, program) for directory in _PATH)
        return is_provided(program) or any(
            self._cluster.path_on_this_machine(host, path).exists() for path in paths
        )

    def _unsupported_commands(self) -> Iterator[LabDifference]:
        for host in self._hosts:
            for line in self._refused(host):
                missing = _NOT_FOUND.fullmatch(line)
                if not missing or self._has(host, missing[1]):
                    yield LabDifference(
                        file=host, yours=f"a script ran {line}", lab="the lab does not support that"
                    )

    def _used_rights(self) -> Iterator[LabDifference]:
        lab = self._cluster.lab
        calls = {host: logged_calls(lab.hosts[host].folder) for host in self._hosts}
        return granted_rights(calls, {host: sudoers_files(hosts.root_of(lab, host)) for host in self._hosts})

    def _used_directories(self) -> Iterator[LabDifference]:
        lab = self._cluster.lab
        for host in self._hosts:
            called = {call.path for call in self._calls if call.host == host}
            supplied = directory_use.load(lab.hosts[host].folder)
            yield from directory_use.used_directories(supplied, hosts.root_of(lab, host), called)
