"""Waits until the containers in a temporary copy of the user's Compose project have formed a cluster.

It also finds the user names and passwords with which Outlast can log in to that cluster.
"""

from __future__ import annotations

import asyncio
import contextlib
import re
import shutil
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from glob import escape
from pathlib import Path
from typing import Any, Final

import psycopg
from psycopg.conninfo import make_conninfo

from outlast._internal.assess.compose.autoctl_logins import admit_clients, superusers
from outlast._internal.assess.compose.running_files import (
    deployment_in,
    list_hosts,
    write_formation,
    write_hosts,
    write_live_settings,
)
from outlast._internal.assess.compose.survey import SurveyedContainer, survey
from outlast._internal.base.clock import deadline_ns, now_ns
from outlast._internal.base.errors import ClusterError, HostError, UnavailableError
from outlast._internal.base.secrets import redacted_log
from outlast._internal.base.timeout_scaling import scaled, scaled_deadline_ns
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.pg_auto_failover import AutoctlNode
from outlast._internal.deployment.stack.facts import logins
from outlast._internal.lab.hosts.docker.project_control import ProjectControl
from outlast._internal.places.as_written.production.entry import pooler_passwords
from outlast._internal.postgres.servers.any_encoding import open_connection
from outlast._internal.postgres.servers.remote_probe import CONNECT_TIMEOUT_S, LOOK_TIMEOUT_S, one_line
from outlast._internal.postgres.servers.views import IS_STANDBY, SYSTEM_ID, fetch_within

_JOIN_TIMEOUT_S: Final = 300.0
_SETTLED_S: Final = 8.0
"""The first copy's cluster counts as complete once the same programs have run for this many seconds.

The wait is needed because a container's entrypoint may start the cluster manager some time after PostgreSQL.
"""
_DOUBT_S: Final = 45.0
"""Replaces `_SETTLED_S` while a container looks like a cluster member but has not joined."""
_CRASH_LOOP_S: Final = 30.0
"""How long Outlast tolerates a crash loop, in seconds. The time restarts when another container starts a program.

Some crashes are normal, because a container may restart until another one is ready.
"""
_OWN_RULES_S: Final = 30.0
"""How long a project has to add its clients to pg_hba.conf, once its last program has started."""
_LOG_LINES: Final = 12
_LOG_DELAY_S: Final = 0.1
"""For how many seconds after a container's exit its log lines are still included in a crash report.

The last line's timestamp may be just after the exit. Docker waits at least this long before a restart, so
these lines cannot come from the next start.
"""
_STACK_FRAME: Final = re.compile(r'(?m)^ +File ".*\n(?: {4}.*\n)*|^Traceback .*\n|^\s*\n')
_HINT: Final = "check that docker compose up works with empty volumes; for a route out, add --allow-network"
_UNRESOLVED: Final = re.compile(r"could not resolve address|host not found in upstream")
_ORDER_HINT: Final = "if that name is another service, it had not started yet; list it under depends_on"
_LOGIN_HINT: Final = (
    "Outlast needs a superuser that pg_hba.conf admits from the network's gateway; "
    "state it with POSTGRES_USER and POSTGRES_PASSWORD on one service, for example in an override file"
)
_REJECTED: Final = re.compile(
    r"authentication failed|pg_hba\.conf|no password supplied|not a superuser|role \S+ does not exist"
)
_LOGIN_FILE: Final = re.compile(r"(\w*(?:USER|USERNAME|PASS|PASSWORD))_FILE")
_PASSWORD: Final = re.compile(r"(\w*?)PASS(?:WORD)?(_SUPERUSER)?")
_IDENTITY: Final = f"SELECT ({SYSTEM_ID}), ({IS_STANDBY}) WHERE current_setting('is_superuser')::bool"

Login = tuple[str, str]
"""A user and a password."""


class NotJoinedError(ClusterError):
    """Raised while the cluster is incomplete. `culprit` is the container whose log most likely explains why."""

    def __init__(self, message: str, culprit: SurveyedContainer, hint: str = _HINT) -> None:
        super().__init__(message, hint=hint)
        self.culprit = culprit

    async def with_log(self, control: ProjectControl) -> ClusterError:
        """Return a ClusterError that adds the end of the culprit's log to this error's message."""
        secrets = [password for _, password in await _environment_logins([self.culprit], control) if password]
        log = b""
        with contextlib.suppress(HostError):  # the container's logging driver may keep no log
            log = await control.docker(self.culprit.name, "logs", tail="all", until=self._log_end())
        text = _STACK_FRAME.sub("", log[-65536:].decode(errors="replace"))
        lines = [redacted_log(line, secrets)[:300] for line in text.splitlines()[-_LOG_LINES:]]
        quoted = (
            "\n  ".join([f"The log of {self.culprit.host} ends with:", *lines])
            if lines
            else "Its log is empty."
        )
        hint = _ORDER_HINT if self.culprit.has_ended and _UNRESOLVED.search(quoted) else self.hint
        return ClusterError(f"the cluster did not come up: {self.message}\n{quoted}", hint=hint)

    def _log_end(self) -> float | None:
        """Return when a crash-looping container last exited, or None. Later log lines do not show why it crashed."""
        if not self.culprit.keeps_crashing:
            return None
        return datetime.fromisoformat(self.culprit.details["State"]["FinishedAt"]).timestamp() + _LOG_DELAY_S


@dataclass(frozen=True, slots=True)
class JoinedCluster:
    """The cluster that a project's containers have formed.

    Attributes:
        members: The cluster's containers, starting with the node on which failures begin as the primary.
        ports: PostgreSQL's port on each node, by host.
        logins: The logins that were found in the containers' files and variables. The first is a superuser.
        others: The containers that are not part of the cluster.
        autoctl: pg_auto_failover's monitor and nodes, by host. Their names may differ in each copy.
    """

    members: list[SurveyedContainer]
    ports: dict[str, int]
    logins: list[Login] = field(repr=False)
    others: list[SurveyedContainer]
    autoctl: dict[str, AutoctlNode] = field(default_factory=dict, repr=False)

    @property
    def programs(self) -> dict[str, list[str]]:
        """The programs of each host."""
        return {member.host: list(member.programs) for member in self.members}


async def wait_until_joined(
    project: str,
    control: ProjectControl,
    top: Path,
    expected: Mapping[str, Sequence[str]],
    progress: Callable[[str], None],
) -> JoinedCluster:
    """Wait until the cluster has formed, save its files below `top`, and return it.

    `expected` lists the programs that each host must run, as seen when the project was started before. If it is
    empty, the cluster counts as formed once its set of programs stops changing. Raises ClusterError or
    UnavailableError.
    """
    deadline, settled, reported = scaled_deadline_ns(_JOIN_TIMEOUT_S), 0, set[str]()
    last: Mapping[str, Sequence[str]] | None = None
    containers: list[SurveyedContainer] = []
    crash_deadline, rules_deadline = scaled_deadline_ns(_CRASH_LOOP_S), deadline_ns(_OWN_RULES_S)
    while True:
        earlier, containers = containers, await survey(project, control, containers)
        if _steady_programs(containers) - _steady_programs(earlier):
            crash_deadline, rules_deadline = scaled_deadline_ns(_CRASH_LOOP_S), deadline_ns(_OWN_RULES_S)
        try:
            _require_programs(containers, expected)
            found = await _joined(containers, control, top)
        except NotJoinedError as error:
            culprit = error.culprit
            if now_ns() > crash_deadline and culprit.has_crashed_since(earlier):
                message = f"the container of {culprit.host} has ended {culprit.restarts} times"
                raise await NotJoinedError(message, culprit).with_log(control) from None
            if culprit.has_ended or now_ns() > deadline:
                raise await error.with_log(control) from None
            if error.hint is _LOGIN_HINT and now_ns() > rules_deadline:
                await admit_clients(control, containers, deployment_in(top).keepers)
            last = None
            if error.message not in reported:
                reported.add(error.message)
                progress(f"waiting: {error.message} (see docker logs {culprit.name})")
        else:
            if last != found.programs:
                is_doubtful = any(other.resembles(found.members) for other in found.others)
                last, settled = found.programs, scaled_deadline_ns(_DOUBT_S if is_doubtful else _SETTLED_S)
            if expected or now_ns() > min(settled, deadline):
                return found
        await asyncio.sleep(2)


def _steady_programs(containers: Sequence[SurveyedContainer]) -> set[tuple[str, str]]:
    """Return a (host, program) pair for each program in the containers that have never restarted."""
    return {
        (container.host, program)
        for container in containers
        if not container.restarts
        for program in container.programs
    }


def _suspicion(container: SurveyedContainer) -> tuple[bool, bool, int]:
    """Return a sort key that puts first the container most likely to be the reason for an incomplete cluster."""
    return not container.has_ended, not container.keeps_crashing, len(container.programs)


def _require_programs(containers: Sequence[SurveyedContainer], expected: Mapping[str, Sequence[str]]) -> None:
    """Raise NotJoinedError if a container has not started one of its programs yet."""
    members = [container for container in containers if container.programs]
    if all(container.state == "done" for container in containers):
        raise UnavailableError(
            "no container of the project keeps running",
            hint="select the cluster's profiles with COMPOSE_PROFILES, or pass its file with another --compose",
        )
    for container in sorted(containers, key=_suspicion):
        programs, wanted = container.programs, list(expected.get(container.host, ()))
        if programs:
            _require_support(container)
        is_twin = container.is_twin_of(members)
        if container.state != "running" and (wanted or is_twin or container.resembles(members)):
            raise NotJoinedError(f"the container of {container.host} is {container.state}", container)
        wanted += ["postgres"] if container.is_node else []
        if lacking := [program for program in wanted if program not in programs]:
            raise NotJoinedError(f"{container.host} has not started {lacking[0]}", container)
        if not programs and is_twin:
            raise NotJoinedError(f"{container.host} is still in its entrypoint", container)
    if not any("postgres" in member.programs for member in members):
        waiting = [container for container in containers if container.state != "done"]
        # Prefer to blame a database container. An application may have exited only because its database is down.
        servers = [
            container for container in waiting if container.resembles(members) and not container.programs
        ]
        starting = [container for container in waiting if not (container.programs or container.has_ended)]
        raise NotJoinedError(
            "no container runs PostgreSQL", min(servers or starting or waiting, key=_suspicion)
        )


def _require_support(member: SurveyedContainer) -> None:
    """Raise UnavailableError for a container that cannot be tested."""
    if member.details["HostConfig"]["NetworkMode"].startswith(("container:", "none")):
        raise UnavailableError(
            f"{member.host} has no address of its own, so it cannot fail on its own",
            hint="remove its network_mode in an override file",
        )
    if any(endpoint["GlobalIPv6Address"] for endpoint in member.networks.values()):
        raise UnavailableError(
            f"{member.host} has an IPv6 address, and Outlast can cut only IPv4 between containers",
            hint="set enable_ipv6: false in an override file",
        )


async def _joined(
    containers: Sequence[SurveyedContainer], control: ProjectControl, top: Path
) -> JoinedCluster:
    """Return the cluster that the containers form now. Raises NotJoinedError if it is not ready.

    Its nodes are the largest group of PostgreSQL servers that share a system identifier. The containers that run
    supporting programs, such as etcd or HAProxy, belong to it too.
    """
    members = [container for container in containers if container.programs]
    await write_hosts(control, members, top)
    deployment = deployment_in(top)
    autoctl = {node.settings.host: node for node in deployment.autoctl_nodes}
    known = await _known_logins(deployment, containers, control)
    groups: dict[str, list[tuple[bool, SurveyedContainer, int, Login]]] = {}
    for server in (member for member in members if "postgres" in member.programs):
        port, node = await _port(server, control), autoctl.get(server.host)
        if node and node.is_monitor:
            continue
        database = node["postgresql.dbname"].text if node else ""
        dsn = make_conninfo(host=server.address, port=port, dbname=database or "postgres")
        try:
            login, (system_id, is_standby) = await log_in(dsn, known, _IDENTITY)
        except ClusterError as error:
            message = f"cannot log in to {server.host} as a superuser: {error.message}"
            raise NotJoinedError(
                message, server, _LOGIN_HINT if _REJECTED.search(message) else _HINT
            ) from None
        groups.setdefault(system_id, []).append((is_standby, server, port, login))
    if not groups:
        raise NotJoinedError("only the monitor runs PostgreSQL", min(containers, key=_suspicion))
    largest = max(groups.values(), key=len)
    nodes = sorted(largest, key=lambda node: node[0])
    ports = {server.host: port for _, server, port, _ in nodes}
    (is_standby, primary, _, superuser), *standbys = nodes
    if is_standby or not all(node[0] for node in standbys):
        raise NotJoinedError(
            "several nodes are primaries" if not is_standby else "no node is the primary", primary
        )
    strangers = [member for member in members if "postgres" in member.programs and member.host not in ports]
    if managed := [server for server in strangers if "patroni" in server.programs]:
        raise UnavailableError(
            f"{primary.host} and {managed[0].host} belong to different clusters",
            hint="assess one at a time: give the other's services `profiles: [unused]` in an override file",
        )
    members = [member for member in members if member not in strangers or len(member.programs) > 1]
    first = await _preferred(primary, control, top) if primary.host in autoctl else primary.host
    members.sort(key=lambda member: (member.host != first, member.host not in ports))
    others = [container for container in containers if container not in members]
    for other in others:
        shutil.rmtree(top / other.host, ignore_errors=True)
    list_hosts(members, top)
    await write_live_settings(control, primary, top)
    return JoinedCluster(members, ports, list(dict.fromkeys((superuser, *known))), others, autoctl)


async def _preferred(primary: SurveyedContainer, control: ProjectControl, top: Path) -> str:
    """Save a formation's settings, and return its node with the highest priority.

    The node that registers first becomes the primary. That race must not decide which failures are tested.
    """
    try:
        await write_formation(control, primary, top)
    except HostError as error:
        raise NotJoinedError(error.message, primary) from None
    deployment = deployment_in(top)
    return max(deployment.keepers, key=lambda node: deployment.formation.priority(node.name)).settings.host


async def _known_logins(
    deployment: Deployment, containers: Sequence[SurveyedContainer], control: ProjectControl
) -> list[Login]:
    """Return the logins in the containers' files and variables, those with a password first."""
    stated = [
        *((user, "") for node in deployment.keepers for user in superusers(node)),
        *logins(deployment.stack).values(),
        *await _environment_logins(containers, control),
        *pooler_passwords(deployment.stack).items(),
    ]
    return list(dict.fromkeys(sorted(stated, key=lambda login: not login[1])))


async def _port(server: SurveyedContainer, control: ProjectControl) -> int:
    """Return the port in a server's postmaster.pid."""
    lock_file = f"{escape(server.programs['postgres'].directory)}/postmaster.pid"
    lines = "".join((await control.read(server.name, lock_file)).values()).splitlines()
    if len(lines) < 4 or not lines[3].isdecimal() or not server.address:
        raise NotJoinedError(f"PostgreSQL on {server.host} is not listening", server)
    return int(lines[3])


async def _environment_logins(
    containers: Sequence[SurveyedContainer], control: ProjectControl
) -> list[Login]:
    """Return the logins in the containers' environment variables.

    A password such as ``X_PASSWORD`` is paired with ``X_USER`` or ``X_USERNAME``, or else with "postgres".

    As in the official images, ``NAME_FILE`` may name a file that holds the value of ``NAME``. If ``POSTGRES_USER``
    is set without a password, the password is "".
    """
    found = []
    for container in containers:
        variables = container.environment
        for name, path in container.environment.items():
            if match := _LOGIN_FILE.fullmatch(name):
                for text in (await control.read(container.name, escape(path))).values():
                    variables.setdefault(match[1], text.rstrip("\n"))
        if "POSTGRES_USER" in variables:
            variables.setdefault("POSTGRES_PASSWORD", "")
        for name, password in variables.items():
            if match := _PASSWORD.fullmatch(name):
                users = (variables.get(f"{match[1]}{word}{match[2] or ''}") for word in ("USER", "USERNAME"))
                found.append((next(filter(None, users), "postgres"), password))
    return found


async def log_in(dsn: str, known: Sequence[Login], query: str) -> tuple[Login, tuple[Any, ...]]:
    """Return the first login for which `query` returns a row, and that row.

    If there is none, raises ClusterError with the reason why the first login failed.
    """
    reasons = []
    for user, password in known:
        try:
            async with await open_connection(
                make_conninfo(dsn if "dbname=" in dsn else f"{dsn} dbname=postgres", user=user),
                password=password,
                passfile="/nonexistent",
                connect_timeout=int(scaled(CONNECT_TIMEOUT_S)),
                autocommit=True,
                prepare_threshold=None,
            ) as connection:
                for row in await fetch_within(connection, query, scaled(LOOK_TIMEOUT_S)):
                    return (user, password), row
            reasons.append(f"{user} is not a superuser")
        except (psycopg.Error, OSError) as error:
            reasons.append(one_line(error).rpartition("failed: ")[2])
    raise ClusterError(reasons[0])
