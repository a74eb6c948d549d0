"""Whoever moves the primary of a cluster that is not ours, as anybody may ask it over the network.

Sources: Patroni documentation, "Patroni REST API"; pg_auto_failover's functions in the schema pgautofailover.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, Protocol

import psycopg

from outlast.errors import ClusterError
from outlast.plugins.attached.spec import AttachedSpec, as_name
from outlast.plugins.patroni.replies import raise_if_unfinished
from outlast.plugins.pg_auto_failover.monitor import WRITES, Monitor
from outlast.plugins.pg_auto_failover.section import MONITOR_DEFAULTS
from outlast.plugins.pg_auto_failover.settings import FORMATION, GROUP
from outlast.plugins.postgres.servers.views import Connection
from outlast.systems import http

LOOK_TIMEOUT_S: Final = 3.0
MOVE_TIMEOUT_S: Final = 90.0
SAID_CHARS_MAX: Final = 200
LEADERS: Final = ("leader", "master", "standby_leader")
"""What versions of Patroni call the member that leads."""


_PLACES: Final = b"""
SELECT nodename, nodehost, nodeport, goalstate::text FROM pgautofailover.node
WHERE goalstate <> 'dropped' ORDER BY nodeid
"""
_SETTINGS: Final = b"""
SELECT split_part(name, '.', 2), setting FROM pg_settings WHERE name LIKE 'pgautofailover.%'
"""


@dataclass(frozen=True, slots=True)
class WantedLeader:
    """What a manager says. leader: None while nobody is to lead. paused: whether it does nothing by itself."""

    leader: str | None
    paused: bool = False


class PrimaryManager(Protocol):
    """Knows who is to lead, and can be asked for another."""

    async def leadership(self) -> WantedLeader:
        """Return who is to lead. Raises OSError when it does not answer."""
        ...

    async def switchover(self, leader: str, target: str | None) -> None:
        """Ask for another primary, target or its own choice. Raises ClusterError with its words when it refuses."""
        ...


class PatroniManager:
    """Patroni, asked at whichever node's REST API answers. urls: of those APIs, by node. system_id: PostgreSQL's
    identifier of the cluster that they must manage, "" while that is being found out. An address that Patroni told may
    be another machine from here, with another cluster on it: one that does not show the identifier is not believed, and
    hears of no switchover and no password.

    PATRONI_RESTAPI_USERNAME and PATRONI_RESTAPI_PASSWORD, which patronictl reads too, open an API that has a password.
    project: the Compose project whose containers are asked for it otherwise.
    """

    def __init__(self, urls: Mapping[str, str], system_id: str = "", project: str = "") -> None:
        self._project = project
        self._urls = urls
        self._answered = ""
        self._system_id = system_id

    async def ask(self, path: str) -> http.Answer:
        """Return the first good answer of any node, beginning with the one that gave the last. Raises OSError."""
        said = "no node has an api"
        for name in sorted(self._urls, key=lambda name: name != self._answered):
            try:
                await self._recognise(name)
                answer = await http.fetch(self._urls[name].rstrip("/") + path, timeout_s=LOOK_TIMEOUT_S)
            except (OSError, ValueError) as error:
                said = f"{self._urls[name]}: {error or 'no answer'}"
                continue
            if answer.status == 200:
                self._answered = name
                return answer
            said = f"{self._urls[name]}: {answer.status} {str(answer.body)[:SAID_CHARS_MAX]}"
        raise ConnectionError(f"Patroni does not answer: {said}")

    async def _recognise(self, name: str) -> None:
        """Raise ConnectionRefusedError when a node's API does not manage this cluster, OSError when it is silent."""
        if not self._system_id:
            return
        url = self._urls[name].rstrip("/")
        about = await http.fetch(url + "/patroni", timeout_s=LOOK_TIMEOUT_S)
        told = about.field("database_system_identifier")
        if str(told) != self._system_id:
            raise ConnectionRefusedError(f"{url} manages another cluster: {told}, not {self._system_id}")

    async def leadership(self) -> WantedLeader:
        """Return who holds the leader's key, as any node's Patroni reads it from the store."""
        answer = await self.ask("/cluster")
        led = (as_name(name) for name, member in members(answer).items() if member.get("role") in LEADERS)
        return WantedLeader(next(led, None), answer.field("pause") is True)

    async def switchover(self, leader: str, target: str | None) -> None:
        """Ask the leader's Patroni, else any other's."""
        names = {as_name(name): name for name in members(await self.ask("/cluster"))}
        wanted = {"leader": names.get(leader, leader)}
        if target is not None:
            wanted["candidate"] = names.get(target, target)
        said = "no node has an api"
        for name in sorted(self._urls, key=lambda name: name != leader):
            url = self._urls[name].rstrip("/") + "/switchover"
            try:
                await self._recognise(name)
            except (OSError, ValueError) as error:
                said = f"{name}: {error or 'no answer'}"
                continue
            try:
                answer = await http.fetch(
                    url, "POST", timeout_s=MOVE_TIMEOUT_S, body=wanted, user=_user(self._project)
                )
            except ConnectionRefusedError as error:
                said = f"{name}: {error}"
                continue  # it has heard nothing; of any other silence nobody knows what it began
            except (OSError, ValueError) as error:
                raise ClusterError(f"Patroni on {name} did not answer: {error}") from error
            if answer.status == 200:
                return
            raise_if_unfinished(answer, "switchover")
            hint = (
                "set PATRONI_RESTAPI_USERNAME and PATRONI_RESTAPI_PASSWORD" if answer.status == 401 else None
            )
            raise ClusterError(f"Patroni refused the switchover: {answer.status} {answer.body}", hint=hint)
        raise ClusterError(f"no Patroni could be asked for a switchover: {said}")


def members(answer: http.Answer) -> dict[str, Mapping[str, object]]:
    """Return the members in an answer to GET /cluster, by name."""
    listed = answer.field("members")
    found = [member for member in listed if isinstance(member, Mapping)] if isinstance(listed, list) else []
    return {str(member["name"]): member for member in found if member.get("name")}


def _user(project: str) -> tuple[str, str] | None:
    name, password = (os.environ.get(f"PATRONI_RESTAPI_{part}") for part in ("USERNAME", "PASSWORD"))
    if project and not password:
        from outlast.plugins.attached.compose_patroni import rest_login

        return rest_login(project)
    return (name, password) if name and password else None


class OutsideMonitor(Monitor):
    """The monitor of a pg_auto_failover cluster that is not ours. dsn: how to reach it, without a password."""

    name = "of pg_auto_failover"

    def __init__(self, dsn: str) -> None:
        self._dsn = dsn

    async def leadership(self) -> WantedLeader:
        """Return which node the monitor wants to take writes."""
        try:
            rows = await self.rows(LOOK_TIMEOUT_S)
        except psycopg.Error as error:
            raise ConnectionError(f"the monitor does not answer: {' '.join(str(error).split())}") from error
        return WantedLeader(next((as_name(row.name) for row in rows if row.assigned in WRITES), None))

    async def switchover(self, leader: str, target: str | None) -> None:
        """Have it move the primary."""
        if target is None:
            await self.ask("perform_failover", FORMATION, GROUP)
        else:
            names = {as_name(row.name): row.name for row in await self.rows()}
            await self.ask("perform_promotion", FORMATION, names.get(target, target))

    async def places(self) -> tuple[list[tuple[str, str, int, bool]], dict[str, int]]:
        """Return (name, host, port, whether it is to take writes) of each node, and the monitor's own settings.

        Raises OSError or psycopg.Error when it does not answer.
        """
        async with await self._connect(LOOK_TIMEOUT_S) as connection:
            nodes = await (await connection.execute(_PLACES)).fetchall()
            settings = await (await connection.execute(_SETTINGS)).fetchall()
        return [(name, host, port, state in WRITES) for name, host, port, state in nodes], {
            name: int(value) for name, value in settings if name in MONITOR_DEFAULTS
        }

    async def _connect(self, timeout_s: float) -> Connection:
        return await psycopg.AsyncConnection.connect(
            self._dsn,
            connect_timeout=max(2, int(timeout_s)),
            application_name="outlast",
            options=f"-c statement_timeout={int(timeout_s * 1000)}",
            autocommit=True,
            prepare_threshold=None,
        )


def manager_of(attached: AttachedSpec) -> PrimaryManager | None:
    """Return who moves the primary of an attached cluster, None where nobody is known."""
    if attached.manager == "patroni":
        urls = {node.name: node.api for node in attached.nodes if node.api}
        return PatroniManager(urls, attached.system_id, attached.compose)
    if attached.manager == "pg_auto_failover":
        return OutsideMonitor(attached.monitor)
    return None
