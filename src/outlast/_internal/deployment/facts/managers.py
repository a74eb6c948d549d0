"""Asks Patroni, repmgr and etcd for their own status."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.facts.clients import HTTP_GET, parsed, patroni_login, psql
from outlast._internal.deployment.facts.model import LoginPurpose, ManagerFact, QuorumFact
from outlast._internal.deployment.facts.services import LiveHost, LiveService
from outlast._internal.deployment.formats.etcd import SWITCHES, is_configuration_file, variable_name
from outlast._internal.deployment.formats.options import parse_flags
from outlast._internal.deployment.formats.values import connection_options
from outlast._internal.deployment.model.etcd import member_in
from outlast._internal.deployment.model.patroni_dynamic import PatroniDynamicConfig
from outlast._internal.deployment.patroni_values import tag_barring_promotion
from outlast._internal.deployment.remote import printable
from outlast._internal.deployment.settings import dig

_PATRONI: Final = r"""
for page in patroni cluster config; do record page $page; get "$1/$page" "$2" "$3"; done
record fact now; date +%s
"""
_ETCD: Final = r"""
record page members; get "$1/v3/cluster/member/list" "$2" "$3" {}
record page alarms; get "$1/v3/maintenance/alarm" "$2" "$3" '{"action": "GET"}'
record page metrics; get "$1/metrics" "$2" "$3" | grep -E '^etcd_(network_active_peers|server_has_leader)'
"""
_REPMGR: Final = """
SELECT json_build_object('is_paused', repmgr.repmgrd_is_paused(), 'nodes', json_agg(n)) FROM repmgr.nodes n
"""


@dataclass(frozen=True, slots=True)
class PeerLogin:
    """A login that a cluster manager makes to another node.

    Attributes:
        options: The libpq connection options, including any password.
    """

    service: LiveService
    purpose: LoginPurpose
    options: Mapping[str, str]


@dataclass(slots=True)
class ManagerAnswer:
    """Data that a cluster manager reported. Later checks of the host need it, but the saved results omit it.

    Attributes:
        dynamic: Patroni's dynamic configuration, from the DCS.
    """

    logins: list[PeerLogin] = field(default_factory=list)
    dynamic: Mapping[str, Any] = field(default_factory=dict)


def _integer(value: object, default: int) -> int:
    return int(str(value)) if re.fullmatch(r"-?\d{1,18}", str(value)) else default


def _local_url(scheme: str, listen: str) -> str:
    host, _, port = listen.rpartition(":")
    return f"{scheme}://{'127.0.0.1' if host in ('', '*', '0.0.0.0', '[::]', '::') else host}:{port}"


async def observe_patroni(host: LiveHost, patroni: LiveService) -> ManagerAnswer:
    """Record what Patroni's REST API reports about this node."""
    local, subject = patroni.patroni_config, "Patroni's own status"
    host.facts.member_name = printable(local.name.text)
    api = local.settings.below("restapi")
    url = _local_url("https" if api["certfile"].text else "http", api["listen"].text or ":8008")
    if (records := await patroni.ask(subject, HTTP_GET + _PATRONI, [url, *local.client_certificate])) is None:
        return ManagerAnswer()
    status, cluster, stored = (parsed(records["page"].get(page)) for page in ("patroni", "cluster", "config"))
    if not dig(status, "patroni", "version"):
        host.facts.unobserved.append(subject)
        return ManagerAnswer()
    members = [member for member in dig(cluster, "members") or () if isinstance(member, dict)]
    version = printable(str(status["patroni"]["version"]))
    patroni.fact.version = f"patroni {version}"
    dynamic = PatroniDynamicConfig.of(stored if isinstance(stored, dict) else {}, version)
    now = _integer(records["fact"].get("now", "").strip(), 0)
    silent_s = now - _integer(status.get("dcs_last_seen"), now)
    host.facts.manager = ManagerFact(
        "patroni",
        is_paused=status.get("pause") is True,
        barred_by=_barring_tag(status.get("tags")),
        watchdog_failed=status.get("watchdog_failed") is True,
        dcs_silent_s=silent_s if silent_s > dynamic.timing["ttl"] else None,
        lacks_sync_standby=dynamic.is_synchronous
        and len(members) > 1
        and not any(
            member.get("role") in ("sync_standby", "quorum_standby", "standby_leader") for member in members
        ),
        is_synchronous=dynamic.is_synchronous,
        members=[printable(str(member.get("name"))) for member in members],
        sync_members=[
            printable(str(member.get("name")))
            for member in members
            if member.get("role") in ("sync_standby", "quorum_standby")
        ],
        maximum_lag_bytes=dynamic.maximum_lag_on_failover_bytes,
    )
    return ManagerAnswer(_patroni_logins(patroni, members, dynamic), dynamic.document)


def _barring_tag(tags: object) -> str:
    tag = tag_barring_promotion(tags)
    return f"its tag {tag}" if tag else ""


def _patroni_logins(
    patroni: LiveService, members: list[dict[str, Any]], dynamic: PatroniDynamicConfig
) -> list[PeerLogin]:
    uses_rewind = bool(patroni.patroni_config.postgresql(dynamic)["use_pg_rewind"].value)
    rewind = patroni_login(patroni, "rewind") or patroni_login(patroni, "superuser")
    logins = []
    for member in members:
        if member.get("host") and member.get("state") in ("running", "streaming"):
            place = {"host": str(member["host"]), "port": str(member.get("port", 5432))}
            replication = patroni_login(patroni, "replication") | {"replication": "true"}
            logins.append(PeerLogin(patroni, "replication", place | replication))
            if uses_rewind:
                logins.append(PeerLogin(patroni, "rewind", place | rewind | {"dbname": "postgres"}))
    return logins


async def observe_repmgr(host: LiveHost, repmgrd: LiveService) -> ManagerAnswer:
    """Record what repmgr's tables and shared memory hold about this node."""
    subject = "repmgr's own status"
    own = connection_options(repmgrd.settings.get("conninfo", "").replace("''", "'"))
    script = f"record fact status; {psql(host, own)} -c 'BEGIN READ ONLY' -c \"$1\""
    if (records := await repmgrd.ask(subject, script, [_REPMGR])) is None:
        return ManagerAnswer()
    status = parsed(records["fact"].get("status"))
    nodes = [row for row in dig(status, "nodes") or () if isinstance(row, dict)]
    node = next((row for row in nodes if str(row.get("node_id")) == repmgrd.settings.get("node_id")), None)
    if node is None:
        host.facts.unobserved.append(subject)
        return ManagerAnswer()
    barred_by = "its priority 0" if node.get("priority") == 0 else ""
    barred_by = "its inactive record in repmgr.nodes" if node.get("active") is False else barred_by
    is_witness = node.get("type") == "witness"
    host.facts.manager = ManagerFact("repmgr", status.get("is_paused") is True, is_witness, barred_by)
    host.facts.member_name = printable(str(node.get("node_name")))
    host.facts.manager.locations = {
        printable(str(row.get("node_name"))): printable(str(row.get("location")))
        for row in nodes
        if row.get("active")
    }
    passfile = {"passfile": repmgrd.settings["passfile"]} if repmgrd.settings.get("passfile") else {}
    logins = []
    for other in (row for row in nodes if row.get("active")):
        options = passfile | connection_options(str(other.get("conninfo")))
        logins.append(PeerLogin(repmgrd, "repmgr", options))
        if not is_witness and other.get("type") != "witness":
            role = str(node.get("repluser") or options.get("user", ""))
            replication = {"user": role, "dbname": "replication", "replication": "true"}
            if role == options.get("user") or "password" not in options:
                logins.append(PeerLogin(repmgrd, "replication", options | replication))
    return ManagerAnswer(logins)


def etcd_option(etcd: LiveService, name: str) -> str:
    """Return an option from etcd's file or, if it has no file, from its arguments or variables."""
    for path, text in etcd.texts.items():
        if is_configuration_file(text):
            return member_in(Source(path, text))[name].text
    return dict(parse_flags(etcd.argv, SWITCHES)).get(name) or etcd.variables.get(variable_name(name), "")


def etcd_access(etcd: LiveService) -> list[str]:
    """Return the URL, the certificate and the key with which a member's own host can query it."""
    scheme, _, listen = (
        (etcd_option(etcd, "listen-client-urls") or "http://:2379").split(",")[0].partition("://")
    )
    return [_local_url(scheme, listen), etcd_option(etcd, "cert-file"), etcd_option(etcd, "key-file")]


async def observe_etcd(host: LiveHost, etcd: LiveService) -> None:
    """Record how many voting members etcd has, and how many of them this one reaches."""
    subject = "etcd's members"
    if (records := await etcd.ask(subject, HTTP_GET + _ETCD, etcd_access(etcd))) is None:
        return
    members, metrics = (
        dig(parsed(records["page"].get("members")), "members"),
        records["page"].get("metrics", ""),
    )
    if not isinstance(members, list) or "etcd_server_has_leader" not in metrics:
        host.facts.unobserved.append(subject)
        return
    learners = {f"{_integer_id(member):x}" for member in members if dig(member, "isLearner")}
    peers = set(re.findall(r'(?m)Remote="(\w+)"\} 1$', metrics)) - learners
    alarms = dig(parsed(records["page"].get("alarms")), "alarms") or ()
    names = sorted({printable(str(dig(alarm, "alarm"))) for alarm in alarms})
    host.facts.quorum = QuorumFact(len(members) - len(learners), len(peers) + 1, names)


def _integer_id(member: object) -> int:
    text = str(dig(member, "ID"))
    return int(text) if re.fullmatch(r"\d{1,20}", text) else 0
