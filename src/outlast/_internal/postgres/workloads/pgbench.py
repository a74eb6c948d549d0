"""Workload ``pgbench``: runs your pgbench scripts, or pgbench's TPC-B-like transactions, through the route.

pgbench exits when it loses its connections, so it is restarted until the workload ends. Outlast reads pgbench's
commits from the servers. The built-in script gets tables with 100,000 accounts.
https://www.postgresql.org/docs/current/pgbench.html
"""

from __future__ import annotations

import codecs
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, ClassVar, Final

from outlast._internal.base.errors import ConfigError
from outlast._internal.base.input_copies import INPUT_COPIES
from outlast._internal.drill.workloads.parameters import Parameter
from outlast._internal.postgres.application.settings import PGBENCH, ProgramSettings
from outlast._internal.postgres.application.workload import ApplicationWorkload
from outlast._internal.postgres.workloads.base import refuse_tls
from outlast._internal.results.history.op import Outcome

if TYPE_CHECKING:
    from outlast._internal.base.config import ClusterSpec, WorkloadSpec
    from outlast._internal.drill.workloads.base import LoadContext, Worker
    from outlast._internal.drill.workloads.config import WorkerConfig

FOREVER_S: Final = 864000
_RATE_PER_S_MIN: Final = 5

# pgbench's standard tables. They are created in SQL so that they get the same schema and owner as all other
# tables.
_TABLES: Final = (
    "DROP TABLE IF EXISTS pgbench_accounts, pgbench_branches, pgbench_history, pgbench_tellers",
    "CREATE TABLE pgbench_history (tid int, bid int, aid int, delta int, mtime timestamp, filler char(22))",
    "CREATE TABLE pgbench_tellers (tid int PRIMARY KEY, bid int, tbalance int, filler char(84))",
    "CREATE TABLE pgbench_accounts (aid int PRIMARY KEY, bid int, abalance int, filler char(84))",
    "CREATE TABLE pgbench_branches (bid int PRIMARY KEY, bbalance int, filler char(88))",
    "INSERT INTO pgbench_branches SELECT 1, 0",
    "INSERT INTO pgbench_tellers SELECT n, 1, 0 FROM generate_series(1, 10) AS n",
    "INSERT INTO pgbench_accounts SELECT n, 1, 0, '' FROM generate_series(1, 100000) AS n",
)
_UNLESS_LOADED: Final = (
    f"DO $$ BEGIN IF to_regclass('pgbench_accounts') IS NULL THEN {'; '.join(_TABLES)}; END IF; END $$"
)
_KEEPALIVES: Final = "keepalives_idle=2 keepalives_interval=1"
"""The TCP keepalive options for pgbench's connections.

Without keepalives, a client that waits for a reply never notices that its server has lost power.
"""


def _parse_script(given: str) -> tuple[Path, int]:
    """Return the path and the weight in FILE or FILE@WEIGHT."""
    if weighted := re.fullmatch(r"(.+)@([0-9]+)", given):
        return Path(weighted[1]), int(weighted[2])
    return Path(given), 1


def _scripts(settings: ProgramSettings) -> list[tuple[str, bytes, int]]:
    """Return the name, text and weight of each script. Raises ConfigError."""
    scripts = []
    for given in settings.scripts:
        path, weight = _parse_script(given)
        try:
            text = INPUT_COPIES.locate(path).expanduser().read_bytes().removeprefix(codecs.BOM_UTF8)
            problem = "it is not UTF-8 text" if b"\0" in text else "" if text.strip() else "it is empty"
        except OSError as error:
            problem = str(error.strerror)
        if problem:
            raise ConfigError(
                f"cannot use {path}: {problem}",
                key="workload.pgbench.scripts",
                hint="name a pgbench script, relative to the current directory",
            )
        scripts.append((path.name, text, weight))
    return scripts


@dataclass(frozen=True, slots=True)
class PgbenchWorkload(ApplicationWorkload):
    """The workload that runs pgbench, with the user's scripts or the built-in one."""

    name: ClassVar[str] = "pgbench"
    tables: ClassVar[tuple[str, ...]] = (
        "pgbench_accounts",
        "pgbench_branches",
        "pgbench_history",
        "pgbench_tellers",
    )
    setup: ClassVar[tuple[str, ...]] = _TABLES
    parameters: ClassVar[tuple[Parameter, ...]] = PGBENCH
    restarts: ClassVar[bool] = True
    takes_rate: ClassVar[bool] = True

    def check_settings(self, spec: WorkloadSpec) -> None:
        """Validate the settings as the base class does, and also reject a rate that is too low to measure downtime."""
        ApplicationWorkload.check_settings(self, spec)
        if spec.rate_per_s is not None and spec.rate_per_s < _RATE_PER_S_MIN:
            raise ConfigError(
                f"must be at least {_RATE_PER_S_MIN}/s, because pgbench's random pauses would count as downtime",
                key="workload.pgbench.rate",
                hint="use the append workload for lower rates",
            )

    def check_program(self, specs: Sequence[WorkloadSpec]) -> None:
        ApplicationWorkload.check_program(self, specs)
        given = {workload.name: workload.params for workload in specs}
        if _scripts(self._settings(given[self.name])) and "command" in given:
            raise ConfigError(
                "cannot be combined with the command workload, because their commits cannot be told apart",
                key="workload.pgbench.scripts",
                hint="run pgbench as one of workload.command.processes",
            )

    def runs_user_program(self, spec: WorkloadSpec) -> bool:
        """Return whether there is a setup command, or a script that runs a shell command."""
        settings = self._settings(spec.params)
        uses_shell = any(re.search(rb"(?i)\\(set)?shell\b", text) for _, text, _ in _scripts(settings))
        return uses_shell or bool(settings.setup)

    def user_files(self, spec: WorkloadSpec) -> list[Path]:
        """Return the user's scripts."""
        return [_parse_script(given)[0] for given in self._settings(spec.params).scripts]

    async def set_up(self, context: LoadContext) -> None:
        """Do nothing. The ``configs`` method creates pgbench's tables, because only it can tell if they are needed."""

    async def configs(
        self, context: LoadContext, spec: WorkloadSpec, base: WorkerConfig
    ) -> list[WorkerConfig]:
        """Create the tables if needed, copy the scripts to the host, and return the single worker's configuration."""
        from outlast._internal.postgres.clients.sql_load import create_tables
        from outlast._internal.postgres.own_data.section import DATA

        settings = self._settings(spec.params)
        scripts = _scripts(settings)
        if not scripts and not DATA.of(context.cluster.spec):
            await create_tables(self, context.cluster)
        elif not scripts or (not settings.setup and any(b"pgbench_" in text for _, text, _ in scripts)):
            await create_tables(self, context.cluster, [_UNLESS_LOADED])
        (config,) = await ApplicationWorkload.configs(self, context, spec, base)
        argv = [*config.argv, *(("-R", f"{spec.rate_per_s:f}") if spec.rate_per_s else ())]
        for number, (name, text, weight) in enumerate(scripts):
            argv += ["-f", f"{await context.host.put(f'pgbench/{number}/{name}', text)}@{weight}"]
        # Pass tcp_user_timeout and the keepalive options as an argument, because libpq has no environment variables
        # for them.
        if timeout := re.search(r"\btcp_user_timeout=[1-9]\d*", config.dsn):
            argv.append(f"{timeout[0]} {_KEEPALIVES}")
            config = replace(config, dsn=f"{config.dsn} {_KEEPALIVES}")
        return [replace(config, argv=tuple(argv))]

    def worker(self, config: WorkerConfig) -> Worker:
        """Return a worker that counts pgbench's transactions."""
        from outlast._internal.postgres.clients.pgbench_worker import PgbenchWorker

        return PgbenchWorker(config)

    def check_cluster(self, spec: ClusterSpec, params: Mapping[str, int]) -> None:
        """Raise UnavailableError for a cluster with TLS."""
        refuse_tls(self, spec)

    def argv(self, given: Mapping[str, object], clients: int) -> tuple[str, ...]:
        """Return pgbench with its basic arguments, which ``configs`` extends. Raises ConfigError."""
        settings = self._settings(given)
        variables = [f"-D{name}={value}" for name, value in settings.define.items()]
        return (
            "pgbench",
            "-n",
            "-c",
            str(max(1, clients)),
            "-T",
            str(FOREVER_S),
            "-P",
            "1",
            "-M",
            settings.protocol,
            *variables,
        )

    def heard(self, line: str) -> Outcome | None:
        """Return OK for a progress line with transactions, FAIL for one without, and None for any other line."""
        from outlast._internal.postgres.clients.pgbench_worker import PROGRESS_LINE

        progress = PROGRESS_LINE.match(line)
        if progress is None:
            return None
        return Outcome.OK if float(progress[2]) > 0 else Outcome.FAIL
