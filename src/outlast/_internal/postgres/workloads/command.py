"""Workload ``command``: runs your own program, with the connection settings in its environment.

    outlast drill primary-partition -- python my_load.py
    workload: {command: {argv: [python, my_load.py]}}

Outlast reads the program's commits from the servers, so the program needs no changes. See
docs/guides/application.md.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, ClassVar

from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.workloads.parameters import Parameter
from outlast._internal.lab.interfaces.hooks import HasStatedDsn
from outlast._internal.postgres.application.settings import COMMAND
from outlast._internal.postgres.application.workload import ApplicationWorkload
from outlast._internal.results.history.op import Outcome

if TYPE_CHECKING:
    from outlast._internal.base.config import WorkloadSpec
    from outlast._internal.drill.workloads.base import LoadContext
    from outlast._internal.drill.workloads.config import WorkerConfig
    from outlast._internal.lab.interfaces.base import Cluster
    from outlast._internal.lab.interfaces.defaults import RenderedSettings


@dataclass(frozen=True, slots=True)
class CommandWorkload(ApplicationWorkload):
    """The workload that runs the user's own program."""

    name: ClassVar[str] = "command"
    example_settings = "{argv: [python3, app.py]}"
    parameters: ClassVar[tuple[Parameter, ...]] = COMMAND
    takes_clients: ClassVar[bool] = False
    unjudged_limits: ClassVar[tuple[str, ...]] = ()

    def argv(self, given: Mapping[str, object], clients: int) -> tuple[str, ...]:
        """Return the program and its arguments. Raises ConfigError if no program is configured."""
        argv = self._settings(given).argv
        if not argv:
            raise ConfigError(
                "must be a list of strings: the program and its arguments",
                key="workload.command.argv",
                hint="run `outlast drill NAME -- PROGRAM [ARGS...]`",
            )
        return tuple(argv)

    def check_settings(self, spec: WorkloadSpec) -> None:
        """Validate the settings as the base class does, and also raise ConfigError for multiple clients.

        Outlast does not start one program per client. The default number of clients is accepted even if it is above 1,
        because there is no way to tell whether the user set it.
        """
        ApplicationWorkload.check_settings(self, spec)
        if spec.clients.follow not in (1, type(spec.clients)().follow):
            raise ConfigError(
                "cannot be set: Outlast starts the program once",
                key="workload.command.clients",
                hint="pass the number of clients to the program in argv",
            )

    async def configs(
        self, context: LoadContext, spec: WorkloadSpec, base: WorkerConfig
    ) -> list[WorkerConfig]:
        """Return the single worker's configuration, without the timeouts that Outlast uses for its own clients."""
        (config,) = await ApplicationWorkload.configs(self, context, spec, base)
        return [replace(config, dsn=self._own_dsn(context.cluster, spec, config.dsn))]

    def client_settings(self, cluster: Cluster, spec: WorkloadSpec, route: str) -> list[RenderedSettings]:
        """Return the settings that Outlast passes to the program."""
        from outlast._internal.postgres.clients.defaults import rendered_clients

        return [rendered_clients(spec, self._own_dsn(cluster, spec, ""))]

    def _own_dsn(self, cluster: Cluster, spec: WorkloadSpec, dsn: str) -> str:
        from psycopg.conninfo import conninfo_to_dict, make_conninfo

        given = conninfo_to_dict(dsn)
        given.pop("tcp_user_timeout", None)
        if "connect" not in spec.timeouts:
            client_dsn = cluster.stated_client_dsn if isinstance(cluster, HasStatedDsn) else ""
            given["connect_timeout"] = conninfo_to_dict(client_dsn).get("connect_timeout")
        return make_conninfo("", **given)

    def heard(self, line: str) -> Outcome | None:
        """Parse a line of the program's output, such as ``ok``, ``ok 3 ms`` or ``error: timeout``, as an outcome.

        Return None for a line that reports no outcome.
        """
        if re.match(r"\s*(ok(\s|$)|OK\s*\d*$)", line):
            return Outcome.OK
        return Outcome.FAIL if re.match(r"\s*(error\b|ERROR$)", line) else None
