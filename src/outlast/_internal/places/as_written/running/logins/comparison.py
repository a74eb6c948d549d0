"""Compares the logins that work after a drill's commands with those that worked before."""

from __future__ import annotations

import asyncio
import re
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from typing import Final

import psycopg

from outlast._internal.base.errors import ClusterError, ConfigError, HostError
from outlast._internal.base.wording import joined
from outlast._internal.places.as_written.running.cluster import StackCluster
from outlast._internal.places.as_written.running.logins.clients import PoolerLogins
from outlast._internal.places.as_written.running.logins.live_files import live_stack
from outlast._internal.places.as_written.running.logins.login import LoginTrial
from outlast._internal.places.as_written.running.logins.manager_settings import manager_setting_trials
from outlast._internal.places.as_written.running.logins.pgpool import PgpoolLogins
from outlast._internal.places.as_written.running.logins.servers import ServerLogins
from outlast._internal.postgres.servers.remote_probe import one_line
from outlast._internal.results.history.features import FeatureKind, FeatureState

_WRONG_PASSWORD: Final = re.compile(
    r"(password|SASL|SCRAM|md5) authentication failed|no password supplied|wrong password|failed to authenticate"
)
_PASSWORD_ADVICE: Final = (
    "Change a password in the database and in every host's files together, including the primary's. Then reload the "
    "programs that read those files."
)
_ACCESS_ADVICE: Final = "Keep a pg_hba rule for that login on every node, and reload PostgreSQL."
_GENERAL_ADVICE: Final = (
    "Check what the commands changed about that login: its password in the database and in each host's files, its "
    "role and its pg_hba rule. Reload or restart each program whose files change."
)


class LabLogins:
    """Implements ``LoginComparison`` for a lab of the user's files.

    Only a login that worked before is reported, so nothing that the lab lacks is blamed on the commands.
    """

    def __init__(self, cluster: StackCluster) -> None:
        self._cluster = cluster
        self._servers = ServerLogins(cluster)
        self._clients = PoolerLogins(cluster)
        self._pgpools = PgpoolLogins(cluster)
        self._errors_before: Mapping[LoginTrial, str] = {}
        self._errors_after: dict[LoginTrial, str] = {}

    async def before(self) -> Sequence[FeatureState]:
        """Try every login, and return a state for each name under which one works. Raises ClusterError."""
        self._errors_before = await _try(await self._current(()))
        names = dict.fromkeys(login.name for login, error in self._errors_before.items() if not error)
        return [_state(name, {}) for name in names]

    async def again(self, absent: Collection[str]) -> Sequence[FeatureState]:
        """Try the logins that worked before, except those that have already worked again. Raises ClusterError."""
        logins = [login for login in await self._current(absent) if self._worked_before(login)]
        pending = [login for login in logins if self._errors_after.get(login) != ""]
        self._errors_after |= await _try(pending)
        errors: dict[str, dict[LoginTrial, str]] = defaultdict(dict)
        for login in logins:
            errors[login.name][login] = self._errors_after[login]
        return [_state(name, own) for name, own in errors.items()]

    def _worked_before(self, login: LoginTrial) -> bool:
        """Return whether a login worked before. A node that has changed its role is judged by the other nodes'."""
        if login in self._errors_before:
            return not self._errors_before[login]
        alike = [
            other for other in self._errors_before if (other.name, other.origin) == (login.name, login.origin)
        ]
        return bool(alike) and not any(self._errors_before[other] for other in alike)

    async def _current(self, absent: Collection[str]) -> list[LoginTrial]:
        stack = await asyncio.to_thread(live_stack, self._cluster)
        try:
            logins = [
                *await self._servers.current(stack),
                *await self._pgpools.current(absent),
                *await self._clients.current(stack, absent),
                *await manager_setting_trials(self._cluster, stack, absent),
            ]
        except ConfigError as error:  # its message could quote a password
            raise ClusterError(f"cannot read the logins in {error.file or 'a configuration file'}") from None
        except (HostError, psycopg.Error, OSError) as error:
            raise ClusterError(f"cannot list the logins: {one_line(error)}") from error
        return [login for login in logins if login.source not in absent and login.target not in absent]


async def _try(logins: Sequence[LoginTrial]) -> dict[LoginTrial, str]:
    """Return each login's error, or "". A host makes one at a time, because a server has few spare WAL senders."""
    errors = dict.fromkeys(logins, "")

    async def try_from(source: str) -> None:
        for login in logins:
            if login.source == source:
                try:
                    errors[login] = await login.attempt()
                except (ClusterError, HostError) as error:
                    errors[login] = error.message

    await asyncio.gather(*map(try_from, {login.source for login in logins}))
    return errors


def _state(name: str, errors: Mapping[LoginTrial, str]) -> FeatureState:
    """Combine the results of the logins that share a name. It quotes the first error, and names every failing host."""
    failed = [login for login, error in errors.items() if error]
    if not failed:
        return FeatureState(FeatureKind.LOGIN, name, 1, "it works on a new connection")
    error = errors[failed[0]]
    origins: dict[str, str] = {}
    for login in failed:
        if login.source:
            origins.setdefault(login.source, login.origin)
    places = [f"{host} ({origin})" for host, origin in origins.items()]
    where = f" on {joined(places)}" if places else ""
    if advice := failed[0].advice:
        return FeatureState(FeatureKind.LOGIN, name, 0, f"{error}{where}", advice)
    return FeatureState(FeatureKind.LOGIN, name, 0, f"a new connection fails{where}: {error}", _advice(error))


def _advice(error: str) -> str:
    if _WRONG_PASSWORD.search(error):
        return _PASSWORD_ADVICE
    return _ACCESS_ADVICE if "pg_hba.conf" in error else _GENERAL_ADVICE
