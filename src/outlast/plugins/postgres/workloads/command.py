"""Workload ``command``: runs your own program, with the connection settings in its environment.

    outlast load command --lab L -- python my_load.py
    workload: {command: {argv: [python, my_load.py]}}

It passes when the program ends with 0, or lives until it is asked to end (SIGTERM) and then does. What it prints may
say more: see ``own_program``, and docs/guides/test-your-application.md.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, ClassVar

from outlast.errors import ConfigError
from outlast.history.op import Outcome
from outlast.plugins.postgres.workloads.program import ProgramWorkload
from outlast.workloads.parameters import Parameter

if TYPE_CHECKING:
    from outlast.config import WorkloadSpec


@dataclass(frozen=True, slots=True)
class CommandWorkload(ProgramWorkload):
    """Runs any program."""

    name: ClassVar[str] = "command"
    _example = "{argv: [python3, app.py]}"
    parameters: ClassVar[tuple[Parameter, ...]] = (
        Parameter("argv", "list", None, "the program to run, followed by its arguments"),
    )
    checkers: ClassVar[tuple[str, ...]] = ("command_ended", "command_outage")
    takes_clients: ClassVar[bool] = False
    unjudged_limits: ClassVar[tuple[str, ...]] = ("replicas_equal",)
    """Outlast compares only the tables of its own workloads, and does not know the program's."""

    def argv(self, given: Mapping[str, object], clients: int) -> tuple[str, ...]:
        """Return the program and its arguments. Raises ConfigError when there is none."""
        argv = given.get("argv")
        unknown = [key for key in given if key != "argv"]
        if unknown:
            raise ConfigError(
                "unknown setting for this workload",
                key=f"workload.command.{unknown[0]}",
                hint="the only valid setting is argv",
            )
        if not isinstance(argv, list | tuple) or not argv or not all(isinstance(word, str) for word in argv):
            raise ConfigError(
                "must be a list of strings: the program and its arguments",
                key="workload.command.argv",
                hint="run `outlast load command --lab LAB -- PROGRAM [ARGS...]`",
            )
        return tuple(argv)

    def check_settings(self, spec: WorkloadSpec) -> None:
        """Also raise ConfigError for several clients. The default number cannot be told from one that was not set."""
        ProgramWorkload.check_settings(self, spec)
        if spec.clients.follow not in (1, type(spec.clients)().follow):
            raise ConfigError(
                "cannot be set: Outlast starts the program once",
                key="workload.command.clients",
                hint="pass the number of clients to the program in argv",
            )

    def heard(self, line: str) -> Outcome | None:
        """Return what a line of its output says of an operation; None: nothing."""
        word = line.split(maxsplit=1)[0].lower().rstrip(":,") if line else ""
        return {"ok": Outcome.OK, "error": Outcome.FAIL}.get(word)
