"""The settings of the workloads that run a user's program."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final, NamedTuple

from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.workloads.parameters import Parameter, parse_all
from outlast._internal.postgres.application import http_settings
from outlast._internal.results.history.programs import LOAD_SCRIPT

Command = tuple[str, ...]


class _Commands(Parameter):
    """A workload parameter that holds one command or a list of commands."""

    @property
    def expected(self) -> str:
        return "a command, or a list of commands"

    def _accepted(self, value: Any) -> list[Command] | None:
        is_list = isinstance(value, list | tuple) and value
        # [python, manage.py, migrate] is one command, and [make schema, make seed] are two.
        is_many = is_list and (not all(isinstance(item, str) for item in value) or " " in value[0])
        commands = [_command(item) for item in (value if is_many else [value])]
        return commands if all(commands) else None


class _Named(Parameter):
    """A workload parameter that maps names to text."""

    @property
    def expected(self) -> str:
        return "a mapping of names to text"

    def _accepted(self, value: Any) -> dict[str, Any] | None:
        if not isinstance(value, Mapping) or not all(re.fullmatch(r"[^=\0]+", name) for name in value):
            return None
        entries = {name: self._entry(item) for name, item in value.items()}
        return None if None in entries.values() else entries

    def _entry(self, value: object) -> object:
        if isinstance(value, int | float):
            return str(value).lower()
        return value if isinstance(value, str) and "\0" not in value else None


class _NamedCommands(_Named):
    @property
    def expected(self) -> str:
        return "a mapping of names to commands"

    def _entry(self, value: object) -> object:
        return _command(value) or None


class Sidecar(NamedTuple):
    """A service that the program needs. It is ready once it listens on ``port``, or on any socket if that is 0."""

    argv: Command
    port: int = 0


class WritingRequest(NamedTuple):
    """A request that should cause a write. ``key`` is its index under ``http``, or ``LOAD_SCRIPT``."""

    key: int
    label: str
    url: str
    must_write: bool | str | None


class _Sidecars(_Named):
    @property
    def expected(self) -> str:
        return "a mapping of names to commands, or to {argv: COMMAND, port: NUMBER}"

    def _entry(self, value: object) -> object:
        given: Mapping[str, Any] = value if isinstance(value, Mapping) else {"argv": value}
        argv, port = _command(given.get("argv")), given.get("port", 0)
        is_valid = given.keys() <= {"argv", "port"} and type(port) is int and 0 <= port <= 65535
        return Sidecar(argv, port) if argv and is_valid else None


class _Paths(Parameter):
    @property
    def expected(self) -> str:
        return "a path, or a list of paths"

    def _accepted(self, value: Any) -> list[str] | None:
        paths = list(value) if isinstance(value, list | tuple) else [value]
        return paths if all(isinstance(path, str) and path and "\0" not in path for path in paths) else None


def _command(value: object) -> Command:
    """Return the argv for a list of arguments or a shell command line, or () if the value is neither."""
    if isinstance(value, str) and value.strip():
        value = ["sh", "-c", value]
    is_valid = isinstance(value, list | tuple) and all(
        isinstance(word, str) and "\0" not in word for word in value
    )
    return tuple(value) if is_valid else ()  # type: ignore[arg-type]


SHARED: Final = (
    _Commands(
        "setup", "string", None, "runs to completion before the program, for example to migrate the schema"
    ),
    Parameter(
        "start_timeout",
        "duration",
        None,
        "how long to wait for the program's first commits; 60s if not set",
        minimum=1,
    ),
    Parameter(
        "learn",
        "duration",
        None,
        "the interval of the program's rarest job; a lab observes it at least this long before and after the fault",
        minimum=1,
    ),
    Parameter(
        "stored_ids", "string", None, "a query that returns the stored IDs, to find lost and duplicated ones"
    ),
    _Named("invariants", "string", None, "queries that must each return true at the end"),
)
COMMAND: Final = (
    Parameter("argv", "list", None, "the program to run, followed by its arguments"),
    _NamedCommands(
        "processes", "string", None, "programs that run beside it, such as a web server and a worker"
    ),
    _Sidecars("sidecars", "string", None, "services such as Redis, which are ready before the setup runs"),
    Parameter(
        "wait_for_port",
        "int",
        None,
        "start argv once this local port accepts connections",
        minimum=1,
        maximum=65535,
    ),
    Parameter("directory", "string", None, "the directory in which the program and its setup run"),
    Parameter("restart", "bool", None, "start a process again when it exits, as a supervisor would"),
    Parameter(
        "stop_timeout",
        "duration",
        None,
        "how long a process may take to exit after SIGTERM; 30s if not set",
        minimum=1,
    ),
    _Named("env", "string", None, "environment variables; $NAME stands for another one, such as $PGHOST"),
    _Paths(
        "env_file", "string", None, "files of variables, such as .env; those of the database stay the lab's"
    ),
    Parameter(
        "unassisted",
        "bool",
        None,
        "export no PGTARGETSESSIONATTRS, and keep a dead host silent; a cluster with an endpoint always does that",
    ),
    Parameter(
        "private_directory", "bool", None, "discard what the program writes to its directory, after the run"
    ),
    Parameter(
        "control",
        "string",
        None,
        "a file in which a drill without faults records the program, and with which a drill with faults compares it",
    ),
    *http_settings.PARAMETERS,
    *SHARED,
    Parameter(
        "acked_ids",
        "string",
        None,
        "a regular expression whose group finds each acknowledged ID in the output",
    ),
)
PGBENCH: Final = (
    Parameter(
        "scripts",
        "list",
        None,
        "your script files, each as FILE or FILE@WEIGHT; the TPC-B-like script if not set",
    ),
    _Named("define", "string", None, "variables for the scripts"),
    Parameter(
        "protocol", "string", None, "pgbench's query protocol", choices=("simple", "extended", "prepared")
    ),
    *SHARED,
)


@dataclass(frozen=True, slots=True)
class ProgramSettings:
    """The parsed parameters of a workload that runs a user's program. See ``COMMAND`` and ``PGBENCH``."""

    argv: Sequence[str] = ()
    processes: Mapping[str, Command] = field(default_factory=dict)
    sidecars: Mapping[str, Sidecar] = field(default_factory=dict)
    wait_for_port: int = 0
    directory: str = "."
    restart: bool = False
    unassisted: bool = False
    private_directory: bool = False
    control: str = ""
    env: Mapping[str, str] = field(default_factory=dict)
    env_file: Sequence[str] = ()
    http: Sequence[http_settings.Request] = ()
    login: Sequence[http_settings.Request] = ()
    http_rate: float = 0
    http_timeout: float = http_settings.TIMEOUT_S
    must_write: bool | str | None = None
    """If None, a write is required only before a fault in a lab, from a program that reports no operations."""
    setup: Sequence[Command] = ()
    start_timeout: float | None = None
    learn: float | None = None
    stop_timeout: float = 30.0
    stored_ids: str = ""
    acked_ids: str = ""
    invariants: Mapping[str, str] = field(default_factory=dict)
    scripts: Sequence[str] = ()
    define: Mapping[str, str] = field(default_factory=dict)
    protocol: str = "simple"

    @classmethod
    def read(
        cls, workload: str, parameters: Sequence[Parameter], given: Mapping[str, object]
    ) -> ProgramSettings:
        """Parse and validate the parameters that a drill gives for this workload. Raises ConfigError."""
        settings = cls(**parse_all(workload, parameters, given))
        stated = {"stored_ids": settings.stored_ids} if "stored_ids" in given else {}
        for name, query in (stated | settings.queries).items():
            if not query.strip():
                raise ConfigError("must be a query", key=f"workload.{workload}.{name}")
        if "acked_ids" in given:
            key = f"workload.{workload}.acked_ids"
            http_settings.require_one_group(settings.acked_ids, key, "the ID", r"'placed order (\d+)'")
            if not settings.stored_ids:
                raise ConfigError("requires stored_ids, the query to compare these IDs with", key=key)
        if settings.http:
            if settings.must_write and all(request.only_reads for request in settings.http):
                raise ConfigError(
                    "does not apply to GET and HEAD requests",
                    key=f"workload.{workload}.must_write",
                    hint="remove it, and check their writes with invariants",
                )
            per_s = http_settings.rate_per_s(settings.http, settings.http_rate, settings.http_timeout)
            return replace(settings, http_rate=per_s)
        for name in ("http_rate", "http_timeout", "login"):
            if name in given:
                raise ConfigError("requires http, the requests to send", key=f"workload.{workload}.{name}")
        if "must_write" in given and not settings.has_load_script:
            raise ConfigError(
                "requires http, or a load script with wait_for_port", key=f"workload.{workload}.must_write"
            )
        return settings

    @property
    def has_load_script(self) -> bool:
        """Whether ``argv`` sends the requests, to a server among the ``processes``."""
        return bool(self.wait_for_port and self.processes and not self.http)

    @property
    def writing_requests(self) -> list[WritingRequest]:
        """The requests, or the load script, that should each cause a write."""
        writing = []
        if self.has_load_script:
            writing.append(WritingRequest(LOAD_SCRIPT, "the load script in argv", "", self.must_write))
        for key, label in enumerate(http_settings.labels(self.http)):
            request = self.http[key]
            must_write = self.must_write if request.must_write is None else request.must_write
            if not request.only_reads:
                writing.append(WritingRequest(key, label, request.url, must_write))
        return [request for request in writing if request.must_write is not False]

    @property
    def demands_writes(self) -> bool:
        """Whether the user has stated that a write is required."""
        return any(request.must_write for request in self.writing_requests)

    @property
    def commands(self) -> list[Sequence[str]]:
        """All commands that the settings name."""
        sidecars = [sidecar.argv for sidecar in self.sidecars.values()]
        return [self.argv, *self.setup, *self.processes.values(), *sidecars]

    @property
    def queries(self) -> dict[str, str]:
        """The user's ``stored_ids`` and ``invariants`` queries, by their keys in the drill file."""
        ids = {"stored_ids": self.stored_ids} if self.stored_ids else {}
        return ids | {f"invariants.{name}": query for name, query in self.invariants.items()}
