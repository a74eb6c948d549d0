"""Discovers a user's Patroni cluster through its REST API, and requests switchovers from it."""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import ssl
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.errors import ClusterError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.deployment.patroni_values import tag_barring_promotion
from outlast._internal.deployment.releases import is_older
from outlast._internal.lab.interfaces import http
from outlast._internal.places.attached.api_tls import CERT_OPTION, ApiTls
from outlast._internal.places.attached.eligibility import Eligibility
from outlast._internal.places.attached.identity import ServerIdentity, WrongTargetError
from outlast._internal.places.attached.live_configuration import LiveConfiguration
from outlast._internal.places.attached.managers import (
    LOOK_TIMEOUT_S,
    MOVE_TIMEOUT_S,
    URL,
    ApiSecrets,
    Discovered,
    ListedMember,
    ManagerAccess,
    SwitchoverAttachment,
    WantedLeader,
)
from outlast._internal.places.attached.spec import AttachedNode, as_name
from outlast._internal.places.attached.sync_mode import SyncPolicy
from outlast._internal.postgres.servers.views import Connection
from outlast._internal.systems.patroni.https import HTTPS, explain, is_tls_failure, tls_context
from outlast._internal.systems.patroni.rest import REST_PORT, MoveRefusedError, PatroniApi
from outlast._internal.systems.patroni.section import PATRONI

SAID_CHARS_MAX: Final = 200
VERIFY_TIMEOUT_S: Final = 1.0
"""The timeout for checking an API's identity. It is short, so that a dead API barely delays each fault."""
_TRUE: Final = ("true", "on", "yes", "1")
_LOOP_WAIT_S: Final = 10
_SYNCHRONOUS: Final = ("sync_standby", "quorum_standby")
LEADERS: Final = ("leader", "master", "standby_leader", "promoted")
"""The role names that different versions of Patroni use for the holder of the leader key."""


class PatroniAttachment(SwitchoverAttachment):
    """Attaches to Patroni at a given URL, or at the default REST API port on a database server's host."""

    name = process = "patroni"
    feeds_watchdog = True
    superusers: Mapping[str, str] = {"PATRONI_SUPERUSER_PASSWORD": "PATRONI_SUPERUSER_USERNAME"}
    sign = "SELECT 1 FROM pg_stat_activity WHERE starts_with(application_name, 'Patroni')"
    how_to_reach = (
        f"specify the URL of its REST API, such as https://HOST:{REST_PORT} or http://HOST:{REST_PORT}"
    )

    def recognises(self, source: str) -> bool:
        """Return whether the source is a URL. Any URL is assumed to be Patroni's REST API."""
        return source.startswith(URL)

    async def ask(self, source: str, found: Discovered) -> None:
        """Query the REST API and store the members, scope, synchronous policy and expected outage in ``found``."""
        url = source.rstrip("/").removesuffix("/cluster")
        asked = PatroniManager({"": url}, tls=found.tls)
        try:
            cluster, own, config = [await asked.ask(path) for path in ("/cluster", "/patroni", "/config")]
        except OSError as error:
            raise ClusterError(
                str(error), hint=f"Patroni's REST API is usually on port {REST_PORT}"
            ) from error
        about = own.field("patroni")
        names = about if isinstance(about, Mapping) else {}
        found.members = [_member(name, said) for name, said in members(cluster).items()]
        if not found.members:
            raise ClusterError(f"{url} is not a Patroni REST API: the response lists no cluster members")
        scope = str(names.get("scope") or cluster.field("scope") or "")
        system_id = str(own.field("database_system_identifier") or "")
        found.members = [replace(member, scope=scope, system_id=system_id) for member in found.members]
        # If a proxy terminates TLS, the members may advertise plain HTTP URLs. Drop those URLs, so that the password
        # is never sent in clear text.
        if url.startswith(HTTPS):
            found.members = [
                member if member.api.startswith(HTTPS) else replace(member, api="")
                for member in found.members
            ]
        # Behind a forwarded port, the address that Patroni advertises is not the one that reaches it, so use
        # the given URL for the member that responded.
        found.members = [
            replace(member, api=url) if member.name == names.get("name") else member
            for member in found.members
        ]
        found.manager, found.name = self.name, scope
        found.sync, found.outage_s = _sync_policy(config), _outage_s(config)

    def read_settings(self, settings: Mapping[str, object], found: Discovered) -> None:
        """Store the synchronous policy and the expected outage of a dynamic configuration in ``found``."""
        config = http.Answer(200, settings)
        found.sync, found.outage_s = _sync_policy(config), _outage_s(config)

    async def ask_host(self, address: str, found: Discovered) -> None:
        """Query the default REST API port of a host, first over HTTPS and then over plain HTTP.

        There is no fallback to HTTP if the port uses TLS, certificates were given or the connection was
        refused.
        """
        place = f"[{address}]:{REST_PORT}" if ":" in address else f"{address}:{REST_PORT}"
        try:
            await self.ask(HTTPS + place, found)
        except ClusterError as error:
            cause = error.__cause__ and error.__cause__.__cause__
            if found.tls or is_tls_failure(cause):
                found.unreachable = error.message
                raise
            if isinstance(cause, ConnectionRefusedError):
                raise
            await self.ask(f"http://{place}", found)

    async def may_overwrite_leader_key(self, access: ManagerAccess) -> bool:
        """Return True unless every node reports Patroni 3.0.3 or later.

        Earlier releases overwrite the key only with etcd3, but the API does not name the DCS.
        """
        for name, url in access.apis.items():
            try:
                about = await self.manager(replace(access, apis={name: url})).ask("/patroni")
            except OSError:
                return True
            version = _own(about, "version")
            if not version or is_older(version, "3.0.3"):
                return True
        return any(name not in access.apis for name in access.places)

    async def read_configuration(
        self, access: ManagerAccess, primary: Connection, live: LiveConfiguration
    ) -> None:
        """Read the dynamic configuration and the members' tags."""
        # imported lazily: most commands do not need this module
        from outlast._internal.systems.patroni.live_configuration import take_answers

        manager = self.manager(access)
        config, cluster = await manager.ask("/config"), await manager.ask("/cluster")
        if not isinstance(config.body, Mapping):
            raise ConnectionError("Patroni's response to GET /config is not a JSON object")
        live.system, live.sync = self.name, _sync_policy(config)
        take_answers(config.body, members(cluster), live)

    def missing(self, access: ManagerAccess) -> str | None:
        """Return why ``access`` is not enough to reach Patroni, or None.

        At least one node's API URL is required. If certificates are given, every URL must use HTTPS.
        """
        plain = [url for url in access.apis.values() if not url.startswith(HTTPS)]
        if access.tls and plain:
            return f"has TLS certificates for its REST API, but {plain[0]} is not an https URL"
        return (
            None
            if access.apis
            else f"requires the REST API URL of at least one node (api: http://HOST:{REST_PORT})"
        )

    def manager(self, access: ManagerAccess) -> PatroniManager:
        return PatroniManager(
            access.apis,
            access.system_id,
            access.compose,
            scope=access.scope,
            tls=access.tls,
            secrets=access.secrets,
        )


def _member(name: str, said: Mapping[str, object]) -> ListedMember:
    api = str(said.get("api_url") or "").removesuffix("/patroni")
    port = said.get("port")
    return ListedMember(name, str(said.get("host") or name), port if isinstance(port, int) else 5432,
                  said.get("role") in LEADERS, api)  # fmt: skip


class PatroniManager:
    """A Patroni client that uses the REST API of any node that responds.

    If the API requires a password, it is taken from PATRONI_RESTAPI_USERNAME and PATRONI_RESTAPI_PASSWORD,
    which patronictl also reads.

    Args:
        urls: The REST API URL of each node.
        system_id: The cluster's PostgreSQL system identifier, or "" during discovery. An address that Patroni
            reports may lead to a different cluster when this machine connects to it. The client therefore sends a
            switchover request or a password only to an API that reports this identifier.
        project: The Compose project whose containers supply the password if the environment has none.
        scope: The Patroni scope (cluster name) that the API must report, or "". It distinguishes the cluster from a
            clone, which has the same system identifier.
        tls: The certificate files for https URLs.
        secrets: A source of credentials. If it provides a TLS context, that context is used instead of ``tls``. It
            also supplies the password if neither the environment nor ``project`` has one.
    """

    checks_lag = True

    def __init__(
        self,
        urls: Mapping[str, str],
        system_id: str = "",
        project: str = "",
        *,
        scope: str = "",
        tls: ApiTls | None = None,
        secrets: ApiSecrets | None = None,
    ) -> None:
        self._secrets = secrets
        self._context: ssl.SSLContext | None = None
        self._project = project
        self._urls = urls
        self._answered = ""
        self._system_id = system_id
        self._scope = scope
        self._tls = tls or ApiTls()
        self._verified: Mapping[str, ServerIdentity] = {}

    async def _api(self, name: str) -> PatroniApi:
        """Return the client for a node's REST API.

        Raises:
            ConfigError: A certificate file is unusable.
            OSError: The secrets cannot be read.
        """
        if self._context is None and any(url.startswith(HTTPS) for url in self._urls.values()):
            self._context = await self._secrets.context() if self._secrets else None
            self._context = self._context or tls_context(self._tls)
        return PatroniApi(name, self._urls[name].rstrip("/"), tls=self._context)

    async def _get(self, name: str, path: str, timeout_s: float = LOOK_TIMEOUT_S) -> http.Answer:
        return await (await self._api(name)).request("GET", path, timeout_s=scaled(timeout_s))

    async def ask(self, path: str) -> http.Answer:
        """Send a GET request to each node in turn, and return the first 200 response.

        The node that responded last time is tried first. Raises OSError if no node succeeds.
        """
        reason, cause = "no node has a REST API URL", None
        for name in sorted(self._urls, key=lambda name: name != self._answered):
            try:
                await self._recognise(name, {})
                answer = await self._get(name, path)
            except OSError as error:
                if not is_tls_failure(cause):  # report a TLS failure first, because the user can fix it
                    reason, cause = explain(self._urls[name], error), error
                continue
            if answer.status == 200:
                self._answered = name
                return answer
            reason = f"{self._urls[name]}: {answer.status} {str(answer.body)[:SAID_CHARS_MAX]}"
        raise ConnectionError(f"cannot reach Patroni: {reason}") from cause

    async def verify(self, servers: Mapping[str, ServerIdentity]) -> None:
        """Raise WrongTargetError if a node's API manages a different server, or a server has a different scope."""

        async def check(name: str) -> None:
            server, about = servers[name], None
            if name in self._urls:
                with contextlib.suppress(OSError):
                    about = await self._get(name, "/patroni", VERIFY_TIMEOUT_S)
            if about is not None and about.field("database_system_identifier"):
                if mismatch := self._mismatch(about, servers):
                    raise WrongTargetError(f"the REST API of {name} ({self._urls[name]}) {mismatch}")
                if _started(about) and not server.started_otherwise(_started(about)):
                    return
            # Fall back to comparing cluster_name, which Patroni sets to its scope on every server.
            if self._scope and server.cluster_name != self._scope:
                raise WrongTargetError(
                    f"the address of {name} points to a different cluster: expected cluster_name {self._scope!r} "
                    f"(the Patroni scope), got {server.cluster_name!r}"
                )

        for failure in await asyncio.gather(*map(check, sorted(servers)), return_exceptions=True):
            if failure is not None:
                raise failure
        self._verified = servers

    def _mismatch(self, about: http.Answer, servers: Mapping[str, ServerIdentity]) -> str:
        """Return how a GET /patroni response contradicts the expected cluster and servers, or ""."""
        shown = about.field("database_system_identifier")
        expected = self._system_id or next((server.system_id for server in servers.values()), "")
        if expected and str(shown) != expected:
            return f"belongs to a different cluster: expected system identifier {expected}, got {shown}"
        scope, member = _own(about, "scope"), _own(about, "name")
        if self._scope and scope != self._scope:
            return f"belongs to a different cluster: expected scope {self._scope!r}, got {scope!r}"
        # Also compare the server's start time, because a clone may have the same scope and names in another
        # DCS.
        server = servers.get(as_name(member))
        if server is not None and server.started_otherwise(_started(about)):
            return f"does not manage the attached server {as_name(member)}: the reported postmaster start times differ"
        names = {server.cluster_name for server in servers.values()}
        runs_none = all(server.started_otherwise(_started(about)) for server in servers.values())
        if servers and not self._scope and scope not in names and (runs_none or not _started(about)):
            return f"belongs to a different cluster: expected scope {min(names)!r}, got {scope!r}"
        return ""

    async def _recognise(self, name: str, servers: Mapping[str, ServerIdentity]) -> None:
        """Check that a node's API belongs to this cluster.

        Raises:
            ConnectionRefusedError: The API manages a different cluster or server.
            OSError: The API does not respond.
        """
        if self._system_id or self._scope or servers:
            about = await self._get(name, "/patroni")
            if mismatch := self._mismatch(about, servers):
                raise ConnectionRefusedError(f"the REST API {mismatch}")

    async def leadership(self) -> WantedLeader:
        """Return the holder of the leader key, as the first Patroni that responds reads it from the DCS."""
        answer = await self.ask("/cluster")
        led = (as_name(name) for name, member in members(answer).items() if member.get("role") in LEADERS)
        return WantedLeader(next(led, None), answer.field("pause") is True, str(answer.field("scope") or ""))

    async def eligibility(self, nodes: Sequence[AttachedNode]) -> Eligibility:
        """Return the nodes that Patroni would not promote.

        With quorum commit, a node that is not listed in the DCS's /sync key can win the leader race only with the
        votes of the listed nodes, so it does not count as a candidate. Source: Patroni's ``Ha.is_healthiest_node``.
        """
        config = await self.ask("/config")
        listed = members(await self.ask("/cluster"))
        loop_wait = str(config.field("loop_wait"))
        found = Eligibility(settle_s=3 * (int(loop_wait) if loop_wait.isdecimal() else _LOOP_WAIT_S))
        needs_synchronous = await self._is_synchronous(config)
        statuses = await asyncio.gather(*(self._own_status(node.name, found) for node in nodes))
        for node, status in zip(nodes, statuses, strict=True):
            name = _member_name(node, listed, status)
            if (member := listed.get(name)) is None:
                found.absent.add(node.name)
                continue
            if status is not None and status.field("watchdog_failed") and _describes(status, name, member):
                found.watchdog_failed.add(node.name)
            if tag := tag_barring_promotion(member.get("tags")):
                found.barred.add(node.name)
                found.barred_by[node.name] = f"its tag {tag}"
            elif needs_synchronous and member.get("role") not in (*_SYNCHRONOUS, *LEADERS):
                found.asynchronous.add(node.name)
        found.copied_slots = _permanent_slots(config)
        if isinstance(ignored := config.field("ignore_slots"), list):
            found.ignored_slots = [matcher for matcher in ignored if isinstance(matcher, Mapping)]
        found.lists_others = len(listed) > len(nodes) - len(found.absent)
        return found

    async def _is_synchronous(self, config: http.Answer) -> bool:
        """Return whether Patroni promotes only synchronous standbys.

        Before version 4, Patroni treats ``synchronous_mode: quorum`` as off.
        """
        mode = _sync_policy(config).mode
        if mode == "quorum":
            return not re.match(r"[123]\.", _own(await self.ask("/patroni"), "version"))
        return mode != "off"

    async def _own_status(self, name: str, found: Eligibility) -> http.Answer | None:
        """Return a node's response to GET /patroni.

        Returns None if the node has no API URL, or the API belongs to another cluster or does not respond.
        The reason for a missing response is recorded in ``found.silent``.
        """
        if name not in self._urls:
            return None
        try:
            about = await self._get(name, "/patroni")
        except OSError as error:
            found.silent[name] = explain(self._urls[name], error)
            return None
        return None if self._mismatch(about, {}) else about

    async def sync_policy(self) -> SyncPolicy:
        """Return the synchronous settings of the dynamic configuration."""
        return _sync_policy(await self.ask("/config"))

    async def outage_s(self) -> float:
        """Return the expected outage of a failover, from ttl and loop_wait."""
        return _outage_s(await self.ask("/config"))

    async def switchover(self, leader: str, target: str | None) -> None:
        """Request a switchover from the leader's Patroni, or from another node's if that is unreachable.

        The request goes only to an API that matches the servers of the last successful ``verify``.
        """
        reasons = []
        for name in sorted(self._urls, key=lambda name: name != leader):
            try:
                await self._recognise(name, self._verified)
                listed = await self._get(name, "/cluster")
            except OSError as error:
                reasons.append(explain(self._urls[name], error))
                continue
            names = {as_name(member): member for member in members(listed)}
            wanted = {"leader": names.get(leader, leader), "candidate": target and names.get(target, target)}
            user = _user(self._project) or (await self._secrets.login() if self._secrets else None)
            api = replace(await self._api(name), login=user)
            try:
                return await api.move("switchover", MOVE_TIMEOUT_S, **wanted)
            except MoveRefusedError as error:
                login = (
                    "set PATRONI_RESTAPI_USERNAME and PATRONI_RESTAPI_PASSWORD" if error.needs_login else None
                )
                hint = f"attach the cluster again with {CERT_OPTION}" if error.needs_certificate else login
                raise ClusterError(error.message, hint=hint) from None
            except ClusterError as error:
                # Only a refused connection proves that this node has not begun the switchover.
                if not isinstance(error.__cause__, ConnectionRefusedError):
                    raise
                reasons.append(f"{name}: {error.__cause__}")
        raise ClusterError(
            "cannot send the switchover request to any Patroni node: "
            f"{'; '.join(reasons) or 'no node has a REST API URL'}"
        )


def _member_name(
    node: AttachedNode, listed: Mapping[str, Mapping[str, object]], status: http.Answer | None
) -> str:
    """Return Patroni's name for a node, or "" if it is unknown. The cluster file may use another name."""
    by_name = {as_name(name): name for name in listed}
    by_address = {(member.get("host"), member.get("port")): name for name, member in listed.items()}
    if name := by_name.get(node.name) or by_address.get((node.host, node.port)):
        return name
    return _own(status, "name") if status is not None and status.field("role") == "replica" else ""


def _describes(status: http.Answer, name: str, member: Mapping[str, object]) -> bool:
    """Return whether a GET /patroni response came from member ``name``, and not from another member behind a proxy."""
    if own := _own(status, "name"):
        return own == name
    # Older versions of Patroni do not report the member's name, so compare roles instead. If a primary responded and
    # the member is not the leader, the response came from another member.
    return member.get("role") in LEADERS or status.field("role") not in ("master", "primary")


def _outage_s(config: http.Answer) -> float:
    # imported lazily: most commands do not need this module
    from outlast._internal.systems.patroni.settings import outage_model

    pace = {key: str(config.field(key)) for key in ("ttl", "loop_wait")}
    known = {key: int(value) for key, value in pace.items() if value.isdecimal()}
    return outage_model(PATRONI.replace(ClusterSpec(system="patroni"), known)).outage_s


def _permanent_slots(config: http.Answer) -> frozenset[str]:
    slots, postgresql = config.field("slots"), config.field("postgresql")
    use_slots = postgresql.get("use_slots", True) if isinstance(postgresql, Mapping) else True
    if not isinstance(slots, Mapping) or str(use_slots).lower() not in _TRUE:
        return frozenset()
    return frozenset(map(str, slots))


def _sync_policy(config: http.Answer) -> SyncPolicy:
    mode, strict = (str(config.field(key)).lower() for key in ("synchronous_mode", "synchronous_mode_strict"))
    count, is_strict = str(config.field("synchronous_node_count")), strict in _TRUE
    standbys = max(int(count), int(is_strict)) if count.isdecimal() else 1
    if mode == "quorum":
        return SyncPolicy("quorum", standbys, is_strict)
    if mode in _TRUE:
        return SyncPolicy("strict" if is_strict else "on", max(standbys, 1), is_strict)
    return SyncPolicy("off", 0, False)


def _own(about: http.Answer, key: str) -> str:
    """Return the ``scope``, ``name`` or ``version`` field of a GET /patroni response, or ""."""
    own = about.field("patroni")
    return str(own.get(key) or "") if isinstance(own, Mapping) else ""


def _started(about: http.Answer) -> datetime | None:
    """Return the postmaster's start time from a GET /patroni response.

    Returns None if the server is down or the timestamp has no time zone.
    """
    try:
        started = datetime.fromisoformat(str(about.field("postmaster_start_time")))
    except ValueError:
        return None
    return started if started.tzinfo else None


def members(answer: http.Answer) -> dict[str, Mapping[str, object]]:
    """Return the members in a GET /cluster response, by name."""
    listed = answer.field("members")
    found = [member for member in listed if isinstance(member, Mapping)] if isinstance(listed, list) else []
    return {str(member["name"]): member for member in found if member.get("name")}


def _user(project: str) -> tuple[str, str] | None:
    name, password = (os.environ.get(f"PATRONI_RESTAPI_{part}") for part in ("USERNAME", "PASSWORD"))
    if project and not password:
        from outlast._internal.systems.patroni.compose_login import rest_login

        return rest_login(project)
    return (name, password) if name and password else None
