"""Takes the first steps of a cluster's start, to find out early whether its files keep it from starting."""

from __future__ import annotations

import asyncio
import time
from typing import Final

from psycopg.conninfo import make_conninfo

from outlast._internal.base.errors import ClusterError, ConfigError, RejectedFilesError
from outlast._internal.deployment.hosts import StackHost
from outlast._internal.deployment.stack.facts import logins
from outlast._internal.places.as_written.production.entry import uses_tls
from outlast._internal.places.as_written.sandbox import hosts
from outlast._internal.places.as_written.startup.installation import REFUSED, Installation

_SERVICES_MIN_S: Final = 3.0
"""How long the services get, even if the hosts were slow to boot."""


class Rehearsal(Installation):
    """An installation that ends when the primary runs, and keeps no logs."""

    async def run_until(self, deadline_s: float) -> None:
        """Let the programs check their files, and start the primary. Raises ConfigError if that is sure to fail.

        The start is abandoned when the monotonic clock reaches `deadline_s`.
        """
        try:
            await asyncio.gather(*map(self._boot, self._stack.hosts))
            await self._check_files()
            async with asyncio.timeout_at(max(deadline_s, time.monotonic() + _SERVICES_MIN_S)):
                await self._watching(self._first_steps())
        except RejectedFilesError as error:
            hint = "\n".join(self._hints(error))
            raise ConfigError(f"the cluster cannot start: {error.message}", hint=hint) from error
        except (TimeoutError, ClusterError):
            return  # a slow start says nothing about the files

    async def _first_steps(self) -> None:
        await self._create_primary()
        await self._require_replication(self._nodes[0])

    async def _require_replication(self, first: StackHost) -> None:
        """Raise RejectedFilesError if pg_hba on Patroni's new primary keeps a standby from cloning it."""
        login = logins(self._stack).get("replication")
        is_final = not self._stack.live_settings and not first.matching("/etc/outlast/*-files/*")
        if not login or not is_final or first.addresses[1:] or uses_tls(self._stack):
            return
        port = self._cluster.facts["hosts"][first.name]["port"]
        dsn = make_conninfo(host=first.address, port=port, user=login[0], replication="true")
        for host in self._nodes[1:]:
            done = await hosts.run_on(self._lab.hosts[host.name], "psql", "-Xwc", "IDENTIFY_SYSTEM", dsn)
            if REFUSED.search(done.stderr):
                raise RejectedFilesError(
                    f"{host.name} cannot log in to the primary:{self._logs.quoted(done.stderr)}",
                    hint=f"add a pg_hba rule for replication from {host.name}",
                )
