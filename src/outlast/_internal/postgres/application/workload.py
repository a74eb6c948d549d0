"""The base class of the workloads that run an external program and observe its commits on the PostgreSQL servers."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, ClassVar

from outlast._internal.base.errors import ClusterError, ConfigError
from outlast._internal.postgres.application.settings import ProgramSettings
from outlast._internal.postgres.endpoint import endpoint_of
from outlast._internal.postgres.workloads.program import ProgramWorkload

if TYPE_CHECKING:
    from outlast._internal.base.config import WorkloadSpec
    from outlast._internal.drill.workloads.base import LoadContext
    from outlast._internal.drill.workloads.config import WorkerConfig
    from outlast._internal.drill.workloads.programs import ProgramRun
    from outlast._internal.results.checkers.base import Checker
    from outlast._internal.results.checkers.definition import Terms


class ApplicationWorkload(ProgramWorkload):
    """A workload that runs a user's program. Implements ``drill.workloads.programs.RunsProgram``.

    Worker processes import this module too. Code that only Outlast's main process needs is therefore imported
    inside the methods.
    """

    worker_module: ClassVar[str] = "outlast._internal.postgres.application.worker"
    checkers: ClassVar[tuple[str, ...]] = (
        "program_lost_writes",
        "program_split_brain",
        "program_outage",
        "command_ended",
        "sql_checks",
    )
    compares_all_tables: ClassVar[bool] = True

    def _settings(self, given: Mapping[str, object]) -> ProgramSettings:
        return ProgramSettings.read(self.name, self.parameters, given)

    def check_program(self, specs: Sequence[WorkloadSpec]) -> None:
        from outlast._internal.postgres.application.control.trace import check_control_file
        from outlast._internal.postgres.application.environment import check_runnable

        settings = self._settings(next(workload for workload in specs if workload.name == self.name).params)
        if not os.access(f"{settings.directory or '.'}/.", os.X_OK):
            raise ConfigError(
                f"cannot enter the directory {settings.directory}", key=f"workload.{self.name}.directory"
            )
        with contextlib.chdir(settings.directory or "."):
            check_runnable(self.name, replace(settings, directory="."))
        if settings.control:
            check_control_file(Path(settings.control))

    def program_paths(self, spec: WorkloadSpec) -> list[str]:
        settings = self._settings(spec.params)
        commands = (*settings.commands, settings.scripts)
        variables = {**os.environ, **settings.env}
        lists = [value for name, value in variables.items() if name.endswith("PATH")]
        lists += [argument for argv in commands for argument in argv]
        paths = [".", *(path for text in lists for path in text.split(os.pathsep))]
        return [str(Path(settings.directory, path)) for path in paths]

    async def configs(
        self, context: LoadContext, spec: WorkloadSpec, base: WorkerConfig
    ) -> list[WorkerConfig]:
        """Return the configuration of the workload's only worker.

        The program runs in the user's directory, or in a copy if the lab cannot see that directory.
        """
        from psycopg.conninfo import make_conninfo

        from outlast._internal.postgres.application.environment import PRIMARY_NAME
        from outlast._internal.postgres.clients.own_program import CLIENTS
        from outlast._internal.postgres.clients.program_files import is_visible, stage_program
        from outlast._internal.postgres.clients.sql_load import connected
        from outlast._internal.postgres.routes.libpq import LibpqRoute
        from outlast._internal.postgres.servers.settings import POSTGRES_PORT

        settings = self._settings(spec.params)
        argv, folder = self.argv(spec.params, spec.clients.follow), Path(settings.directory).resolve()
        if not await is_visible(context.host, argv, folder):
            argv, folder = stage_program(argv, folder, context.host.folder / f"{spec.name}-files")
        clients = CLIENTS * (1 + len(settings.processes) + bool(settings.http))
        config = replace(connected(context, spec, base), clients=clients, argv=argv, folder=str(folder))
        if endpoint_of(context.cluster.spec) and context.route == LibpqRoute.kind:
            config = replace(config, dsn=make_conninfo(config.dsn, host=PRIMARY_NAME, port=POSTGRES_PORT))
        # Allow two stop timeouts: one for the program's main process, and then one for its other processes.
        return [replace(config, drain_s=2 * settings.stop_timeout)]

    async def with_connection_probe(
        self, context: LoadContext, spec: WorkloadSpec, writers: Sequence[WorkerConfig]
    ) -> WorkerConfig:
        """Enable the probe that tests whether new connections work. In a lab, move its table to a separate schema.

        The table is moved because migration tools such as Flyway and Prisma refuse a schema that is not empty.
        """
        from outlast._internal.lab.interfaces.safety import ConfinesLoad
        from outlast._internal.postgres.clients.sql_load import create_tables

        config = await ProgramWorkload.with_connection_probe(self, context, spec, writers)
        if not isinstance(context.cluster, ConfinesLoad):
            table = config.probe_table
            move = f"CREATE SCHEMA IF NOT EXISTS outlast; DROP TABLE IF EXISTS outlast.{table}; "
            # The application's user may lack the right to create schemas.
            with contextlib.suppress(ClusterError):
                await create_tables(self, context.cluster, [f"{move}ALTER TABLE {table} SET SCHEMA outlast"])
                return replace(config, probe_table=f"outlast.{table}")
        return config

    def program_run(
        self, context: LoadContext, config: WorkerConfig, specs: Sequence[WorkloadSpec]
    ) -> ProgramRun:
        from outlast._internal.drill.workloads import WORKLOADS
        from outlast._internal.lab.hosts.netns.host import NetnsHost
        from outlast._internal.lab.interfaces.safety import ConfinesLoad
        from outlast._internal.postgres.application.session import ProgramSession
        from outlast._internal.postgres.application.tables import Tables

        stated = next(workload for workload in specs if workload.name == self.name).params
        settings = self._settings(stated)
        of_labs = {
            "learn": settings.learn,
            "control": settings.control,
            "must_write": settings.demands_writes,
        }
        for name, value in of_labs.items():
            if value and isinstance(context.cluster, ConfinesLoad):
                raise ConfigError(
                    "has no effect on an attached cluster, where the steady state is not observed",
                    key=f"workload.{self.name}.{name}",
                    hint="remove it, or use a lab",
                )
        if endpoint_of(context.cluster.spec):
            if stated.get("unassisted") is False:
                raise ConfigError(
                    "cannot be false on a cluster with an endpoint",
                    key=f"workload.{self.name}.unassisted",
                    hint=f"if production sets it, add --set workload.{self.name}.env.PGTARGETSESSIONATTRS=read-write",
                )
            settings = replace(settings, unassisted=True)
        for name in ("unassisted", "private_directory"):
            if getattr(settings, name) and not isinstance(context.host, NetnsHost):
                raise ConfigError("requires a lab with the netns runtime", key=f"workload.{self.name}.{name}")
        others = [
            table
            for workload in specs
            if workload.name != self.name
            for table in getattr(WORKLOADS[workload.name], "tables", ())
        ]
        tables = Tables(context.cluster.spec.database, others, () if settings.scripts else self.tables)
        return ProgramSession(context, config, settings, tables)

    def checker_on_requests(self, terms: Terms, checker: Checker, add_up: bool) -> Checker:
        """Wrap a checker so that it checks the operations that the program reported or, if it has none, its commits."""
        from outlast._internal.results.checkers.programs.requests import OnProgram

        return OnProgram(checker, self.name)
