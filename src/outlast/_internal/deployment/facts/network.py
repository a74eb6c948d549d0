"""Tests whether the user's hosts can reach each other's ports, and log in as the cluster manager does."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from ipaddress import IPv4Address, IPv4Interface
from typing import Any, Final

from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.secrets import redacted
from outlast._internal.deployment.commands import code_of
from outlast._internal.deployment.facts.clients import psql
from outlast._internal.deployment.facts.managers import PeerLogin, etcd_option
from outlast._internal.deployment.facts.model import ConnectionFact, ListenerFact, LoginFact
from outlast._internal.deployment.facts.services import LiveHost, LiveService
from outlast._internal.deployment.formats.addresses import host_and_port
from outlast._internal.deployment.formats.etcd import parse_peers
from outlast._internal.deployment.model.conf_files import settings_from
from outlast._internal.deployment.model.pgpool import PgpoolInstance
from outlast._internal.deployment.model.zookeeper import server_in
from outlast._internal.deployment.remote import ask, printable

_CONNECT: Final = r"""
command -v bash >/dev/null && command -v timeout >/dev/null || { record fact unable; set --; }
record fact results
for place; do
  { timeout 3 bash -c 'exec 3<>"/dev/tcp/$0"' "$place"; echo "$place $?"; } &
done
wait
"""
_RESOLVE: Final = (
    'for name; do record address "$name"; timeout 5 getent ahostsv4 "$name" | sed "s/ .*//;q"; done'
)
_AS_ENDPOINT: Final = r"""(?<![\w.-]){name}:\d|host\w*\s*[:=]\s*['"]?{name}(?![\w.-])"""
_RESULTS: Final[Mapping[str, Any]] = {"0": "open", "124": "timed out"}


def dialled_ports(service: LiveService) -> list[int]:
    """Return the remote ports of Patroni's DCS, of a DCS member's peers, or that HAProxy or Pgpool-II connects to."""
    match service.fact.program:
        case "patroni":
            local = service.patroni_config
            ports = {endpoint.port for endpoint in local.dcs_endpoints if endpoint.port}
            return [] if local.dcs_kind == "consul" else sorted(ports)  # Consul's agent is on the same host
        case "etcd":
            peers = parse_peers(etcd_option(service, "initial-cluster"))
            return sorted({host_and_port(url)[1] or 2380 for urls in peers.values() for url in urls}) or [
                2380
            ]
        case "haproxy":
            servers = [(section, server) for section in service.haproxy for server in section.servers]
            named = (
                port for section, server in servers for port in (server.port, section.check_port(server))
            )
            return sorted({port for port in named if port})
        case "consul":
            return [8300]
        case "pgpool":
            pgpool = PgpoolInstance(settings_from(service.settings, "pgpool", ""))
            stated = [
                *pgpool.numbered("backend_port").values(),
                *pgpool.numbered("wd_port").values(),
                pgpool["wd_port"],
            ]
            return sorted({setting.number(0) for setting in stated} - {0})
        case "zookeeper":
            return sorted(
                {port for entry in server_in(Source("", service.text)).ensemble for port in entry.ports}
            )
    return []


def _addresses(source: LiveHost, target: LiveHost, listener: ListenerFact) -> list[str]:
    """Return the IP addresses at which the host ``source`` should try to reach ``listener`` on ``target``."""
    ours = [IPv4Interface(address) for address in source.facts.addresses]
    theirs = [IPv4Address(address) for address in target.facts.own_addresses]
    theirs = [address for address in theirs if all(address != own.ip for own in ours)]
    if listener.address:
        return [listener.address] if listener.address in map(str, theirs) else []
    near = [address for address in theirs if any(address in own.network for own in ours)]
    return list(map(str, near or theirs[:1]))


async def observe_ports(source: LiveHost, hosts: Sequence[LiveHost]) -> None:
    """Record which ports of the other hosts ``source`` can reach. A port is open if any address accepts."""
    places: dict[tuple[str, int, str], list[str]] = {}
    for target in (host for host in hosts if host is not source):
        for process in target.facts.processes:
            for listener in process.listeners:
                for address in _addresses(source, target, listener):
                    key = (target.facts.name, listener.port, process.program)
                    places.setdefault(key, []).append(f"{address}/{listener.port}")
    if not places:
        return
    found = (
        await ask(source.access, _CONNECT, sorted({place for some in places.values() for place in some}))
    )["fact"]
    if "unable" in found:
        source.facts.unobserved.append("the ports that it reaches")
        return
    statuses = dict(re.findall(r"(\S+) (\d+)", found.get("results", "")))
    for key, some in places.items():
        best = min((statuses.get(place, "1") for place in some), key=int)
        source.facts.connections.append(ConnectionFact(*key, _RESULTS.get(best, "refused")))


async def observe_names(source: LiveHost, hosts: Sequence[LiveHost]) -> None:
    """Record each name of another host that resolves to a wrong address on ``source``.

    Only names that the configuration of a service on ``source`` uses are checked.
    """
    text = code_of("\n".join(service.text for service in source.services))
    used = {
        host.network_name: host
        for host in hosts
        if host is not source and re.search(_AS_ENDPOINT.format(name=re.escape(host.network_name)), text)
    }
    resolved = (await ask(source.access, _RESOLVE, sorted(used)))["address"] if used else {}
    for name, host in used.items():
        address = resolved.get(name, "").strip()
        if address and address not in host.facts.own_addresses:
            source.facts.misresolved_names[name] = printable(address)


async def observe_logins(source: LiveHost, logins: Sequence[PeerLogin], hosts: Sequence[LiveHost]) -> None:
    """Log in to the other hosts as the cluster manager would. Nodes that are not in ``hosts`` are skipped."""
    if not logins:
        return
    names = sorted(
        {login.options.get("host", "") for login in logins if login.options.get("host", "")[:1].isalnum()}
    )
    resolved = (await ask(source.access, _RESOLVE, names))["address"]
    tried = list(_reachable(source, logins, hosts, resolved))
    script = "".join(
        f"record error {index}; {psql(source, login.options, is_sql=login.purpose != 'replication')}"
        f" -c {'IDENTIFY_SYSTEM' if login.purpose == 'replication' else 'SELECT'} 2>&1 >/dev/null"
        " && record worked " + f"{index}\n"
        for index, (_, login) in enumerate(tried)
    )
    if not tried or (records := await logins[0].service.ask("the logins to the other nodes", script)) is None:
        return
    for index, (target, login) in enumerate(tried):
        output = records["error"].get(str(index), "")
        error = "" if str(index) in records["worked"] else _reason(output, login)
        if error and "sslpassword" in login.options and "could not load private key" in output:
            source.facts.unobserved.append(f"the {login.purpose} login to {target}, which needs sslpassword")
            continue
        source.facts.logins.append(
            LoginFact(target, login.purpose, printable(login.options.get("user", "")), error)
        )


def _reachable(
    source: LiveHost, logins: Sequence[PeerLogin], hosts: Sequence[LiveHost], resolved: Mapping[str, str]
) -> Iterator[tuple[str, PeerLogin]]:
    """Yield each login to another host in ``hosts``, with that host's name, unless the port is known to be blocked.

    A name that does not resolve, or a remote host that is not in ``hosts``, is recorded in ``source.facts``.
    """
    owners = {held.partition("/")[0]: host for host in hosts for held in host.facts.addresses}
    blocked = {
        (connection.host, str(connection.port))
        for connection in source.facts.connections
        if connection.result != "open"
    }
    for login in logins:
        name = login.options.get("host", "")
        address = login.options.get("hostaddr") or resolved.get(name, "").strip()
        if (target := owners.get(address)) is None:
            if not address and name in resolved:
                role = printable(login.options.get("user", ""))
                source.facts.logins.append(
                    LoginFact(printable(name), login.purpose, role, "its name does not resolve")
                )
            elif login.purpose == "monitoring":
                yield printable(name), login  # the node's state was read with this login too
            elif address and not address.startswith("127."):
                source.facts.unobserved.append(
                    f"the node {printable(name)}, which is not among the observed hosts"
                )
        elif target is not source and (target.facts.name, login.options.get("port", "5432")) not in blocked:
            yield target.facts.name, login


def _reason(output: str, login: PeerLogin) -> str:
    first = re.sub(r"^psql: (error: )?(connection to server .*? failed: )?(FATAL: +)?", "", output.strip())
    secrets = filter(None, [login.options.get("password")])
    return printable(redacted(first.partition("\n")[0], secrets)) or "the login timed out"
