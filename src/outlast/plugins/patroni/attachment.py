"""Finds a user's Patroni cluster through its REST API, and asks it for switchovers."""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from outlast.config.cluster import ClusterSpec
from outlast.errors import ClusterError
from outlast.plugins.attached.managers import (
    LOOK_TIMEOUT_S,
    MOVE_TIMEOUT_S,
    URL,
    Discovered,
    ListedMember,
    ManagerAccess,
    SwitchoverAttachment,
    WantedLeader,
)
from outlast.plugins.attached.spec import as_name
from outlast.plugins.patroni.rest import REST_PORT, MoveRefusedError, PatroniApi
from outlast.plugins.patroni.section import PATRONI
from outlast.systems import http

SAID_CHARS_MAX: Final = 200
LEADERS: Final = ("leader", "master", "standby_leader")
"""What versions of Patroni call the member that leads."""


class PatroniAttachment(SwitchoverAttachment):
    """Patroni is found at a URL, or at its usual port beside a server."""

    name = process = "patroni"
    superusers: Mapping[str, str] = {"PATRONI_SUPERUSER_PASSWORD": "PATRONI_SUPERUSER_USERNAME"}

    def recognises(self, source: str) -> bool:
        """Take any URL for Patroni's."""
        return source.startswith(URL)

    async def ask(self, source: str, found: Discovered) -> None:
        """Add the members, the scope and the timeouts."""
        from outlast.plugins.patroni.settings import (
            outage_model,  # here: a cluster that is attached does without it
        )

        url = source.rstrip("/").removesuffix("/cluster")
        asked = PatroniManager({"": url})
        try:
            cluster, own, config = [await asked.ask(path) for path in ("/cluster", "/patroni", "/config")]
        except OSError as error:
            raise ClusterError(str(error), hint="Patroni's REST API, as in http://HOST:8008") from error
        about = own.field("patroni")
        names = about if isinstance(about, Mapping) else {}
        found.members = [_member(name, said) for name, said in members(cluster).items()]
        if not found.members:
            raise ClusterError(f"{url} names no members, as Patroni's REST API does")
        # Behind a forwarded port its own address is not the one that Patroni tells.
        found.members = [
            replace(member, api=url) if member.name == names.get("name") else member
            for member in found.members
        ]
        found.manager, found.name = self.name, str(names.get("scope") or cluster.field("scope") or "")
        pace = {key: config.field(key) for key in ("ttl", "loop_wait")}
        known = {key: value for key, value in pace.items() if isinstance(value, int)}
        found.outage_s = outage_model(PATRONI.replace(ClusterSpec(system="patroni"), known)).outage_s

    async def ask_host(self, address: str, found: Discovered) -> None:
        """Ask over plain HTTP, which is the default, and what Zalando's operator sets up."""
        await self.ask(f"http://{address}:{REST_PORT}", found)

    def missing(self, access: ManagerAccess) -> str | None:
        """It needs one node's API."""
        return None if access.apis else f"needs the api of a node: http://HOST:{REST_PORT}"

    def manager(self, access: ManagerAccess) -> PatroniManager:
        """Return a client that asks whichever node answers."""
        return PatroniManager(access.apis, access.system_id, access.compose)


def _member(name: str, said: Mapping[str, object]) -> ListedMember:
    api = str(said.get("api_url") or "").removesuffix("/patroni")
    port = said.get("port")
    return ListedMember(name, str(said.get("host") or name), port if isinstance(port, int) else 5432,
                  said.get("role") in LEADERS, api)  # fmt: skip


class PatroniManager:
    """Patroni, asked at whichever node's REST API answers.

    PATRONI_RESTAPI_USERNAME and PATRONI_RESTAPI_PASSWORD, which patronictl reads too, open an API that has a password.

    Args:
        urls: Of the APIs, by node.
        system_id: PostgreSQL's identifier of the cluster, "" during discovery. From here, an address that Patroni
            reported may be another machine with another cluster. An API that does not show this identifier is not
            believed, and is sent neither a switchover nor a password.
        project: The Compose project whose containers are asked for the password if the environment has none.
    """

    def __init__(self, urls: Mapping[str, str], system_id: str = "", project: str = "") -> None:
        self._project = project
        self._apis = {name: PatroniApi(name, url.rstrip("/")) for name, url in urls.items()}
        self._urls = urls
        self._answered = ""
        self._system_id = system_id

    async def ask(self, path: str) -> http.Answer:
        """Return the first good answer of any node, beginning with the one that gave the last. Raises OSError."""
        said = "no node has an api"
        for name in sorted(self._urls, key=lambda name: name != self._answered):
            try:
                await self._recognise(name)
                answer = await self._apis[name].request("GET", path, timeout_s=LOOK_TIMEOUT_S)
            except OSError as error:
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
        api = self._apis[name]
        about = await api.request("GET", "/patroni", timeout_s=LOOK_TIMEOUT_S)
        told = about.field("database_system_identifier")
        if str(told) != self._system_id:
            raise ConnectionRefusedError(f"{api.at} manages another cluster: {told}, not {self._system_id}")

    async def leadership(self) -> WantedLeader:
        """Return who holds the leader's key, as any node's Patroni reads it from the store."""
        answer = await self.ask("/cluster")
        led = (as_name(name) for name, member in members(answer).items() if member.get("role") in LEADERS)
        return WantedLeader(next(led, None), answer.field("pause") is True)

    async def switchover(self, leader: str, target: str | None) -> None:
        """Ask the leader's Patroni, else any other's."""
        names = {as_name(name): name for name in members(await self.ask("/cluster"))}
        wanted = {"leader": names.get(leader, leader), "candidate": target and names.get(target, target)}
        said = "no node has an api"
        for name in sorted(self._urls, key=lambda name: name != leader):
            try:
                await self._recognise(name)
            except OSError as error:
                said = f"{name}: {error or 'no answer'}"
                continue
            api = replace(self._apis[name], login=_user(self._project))
            try:
                return await api.move("switchover", MOVE_TIMEOUT_S, **wanted)
            except MoveRefusedError as error:
                hint = (
                    "set PATRONI_RESTAPI_USERNAME and PATRONI_RESTAPI_PASSWORD" if error.needs_login else None
                )
                raise ClusterError(error.message, hint=hint) from None
            except ClusterError as error:
                # Only a refused connection proves that this node has not begun the switchover.
                if not isinstance(error.__cause__, ConnectionRefusedError):
                    raise
                said = f"{name}: {error.__cause__}"
        raise ClusterError(f"no Patroni could be asked for a switchover: {said}")


def members(answer: http.Answer) -> dict[str, Mapping[str, object]]:
    """Return the members in an answer to GET /cluster, by name."""
    listed = answer.field("members")
    found = [member for member in listed if isinstance(member, Mapping)] if isinstance(listed, list) else []
    return {str(member["name"]): member for member in found if member.get("name")}


def _user(project: str) -> tuple[str, str] | None:
    name, password = (os.environ.get(f"PATRONI_RESTAPI_{part}") for part in ("USERNAME", "PASSWORD"))
    if project and not password:
        from outlast.plugins.patroni.compose_login import rest_login

        return rest_login(project)
    return (name, password) if name and password else None
