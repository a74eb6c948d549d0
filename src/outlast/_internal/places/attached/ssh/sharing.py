"""Finds the services on the cluster's hosts that also serve another cluster. In doubt, a service counts as shared."""

from __future__ import annotations

import base64
import re
from collections import Counter
from collections.abc import Iterator
from typing import Any, Final

from outlast._internal.deployment.facts.clients import HTTP_GET, parsed
from outlast._internal.deployment.facts.managers import etcd_access
from outlast._internal.deployment.facts.services import LiveService
from outlast._internal.deployment.model.keepalived import keepalived_of
from outlast._internal.deployment.model.pgbouncer import pgbouncer_of
from outlast._internal.deployment.model.pgpool import PgpoolInstance
from outlast._internal.deployment.remote import printable
from outlast._internal.deployment.services import STORES, services_of
from outlast._internal.deployment.settings import dig
from outlast._internal.deployment.stack.facts import statements
from outlast._internal.places.as_written.production.entry import entry_of
from outlast._internal.places.attached.spec import OBSERVED
from outlast._internal.places.attached.ssh.site import ObservedSite, SiteHost

_SERVERS: Final = ("postgres", "patroni", "repmgrd", "pg_autoctl")
_PROXIES: Final = ("haproxy", "pgbouncer", "pgpool")
_ETCD: Final = r"""
record page before; get "$1/v3/kv/range" "$2" "$3" "$4"
record page after; get "$1/v3/kv/range" "$2" "$3" "$5"
record page v2; get "$1/v2/keys/?recursive=true" "$2" "$3"
"""
_CONSUL: Final = r"""
record page keys; get "$1/v1/kv/?keys" "" ""
record page services; get "$1/v1/catalog/services" "" ""
"""


async def shared_services(site: ObservedSite, host: SiteHost) -> dict[str, str]:
    """Return the programs on a host that may serve something besides this cluster, each with the reason."""
    reasons = dict(_other_servers(host))
    if any(service.is_monitor for service in host.live.services) and (reason := _other_groups(site, host)):
        reasons |= dict.fromkeys(("pg_autoctl", "postgres"), reason)
    for program, name, port in _targets(host):
        if not _is_inside(site, host, name, port):
            reasons.setdefault(
                program, f"it leads to {name}:{port or '*'}, which is not this cluster's alone"
            )
    for service in host.live.services:
        program = service.fact.program
        if program in STORES and program not in reasons:
            if reason := await _other_keys(site, service):
                reasons[program] = reason
        elif program in (*_PROXIES, "keepalived") and not service.texts:
            reasons[program] = "its configuration could not be read"
    for program in ("keepalived", "vip-manager"):
        if host.live.service(program) and (reason := _other_routes(site, host, reasons)):
            reasons.setdefault(program, reason)
    return {program: OBSERVED + printable(reason) for program, reason in reasons.items()}


def _other_servers(host: SiteHost) -> Iterator[tuple[str, str]]:
    for program, count in Counter(service.fact.program for service in host.live.services).items():
        if count > 1 and program in (*_SERVERS, *STORES):
            yield program, f"the host runs {count} of them"
        elif program in _SERVERS and not host.port and not host.is_witness:
            yield program, "it belongs to another cluster"
        elif program == "repmgrd" and host.patroni:
            yield program, "Patroni manages this cluster"
    if host.live.contained:
        yield "containers", f"they run {', '.join(host.live.contained)}, and Outlast does not look into them"


def _other_groups(site: ObservedSite, host: SiteHost) -> str:
    """Return why the monitor on a host may serve another cluster, or ""."""
    if host not in site.monitor_hosts:
        return "it is not this cluster's monitor"
    manager = next(filter(None, (node.live.facts.manager for node in site.nodes)), None)
    if manager is None:
        return "the monitor did not list its formations"
    return f"the monitor also serves {manager.other_scopes[0]}" if manager.other_scopes else ""


def _targets(host: SiteHost) -> Iterator[tuple[str, str, int | None]]:
    """Yield (program, host, port) for every backend to which a proxy on this host sends clients."""
    for running in host.live.services:
        sections = running.haproxy if running.fact.program == "haproxy" else []
        for section in sections:
            if section.kind in ("backend", "listen") and not section.is_disabled:
                yield from (("haproxy", server.host, server.port) for server in section.servers)
    for service in services_of(host.files):
        if service.program == "pgbouncer":
            pooler = pgbouncer_of(service)
            if not pooler.is_complete:
                yield "pgbouncer", "the databases of an unreadable file", None
            for database in pooler.databases.values():
                yield from (("pgbouncer", name.strip(), database.port) for name in database.host.split(","))
        elif service.program == "pgpool":
            backends = PgpoolInstance.as_run(service).backends
            yield from (("pgpool", backend.host, backend.port) for backend in backends)
    for name, port in re.findall(r"\b(?:real|sorry)_server\s+(\S+)\s+(\d{1,5})", statements(host.files)):
        yield "keepalived", name, int(port)


def _is_inside(site: ObservedSite, source: SiteHost, name: str, port: int | None) -> bool:
    return any(
        _leads_inside(site, target, port, depth=len(_PROXIES)) for target in site.hosts_at(name, source)
    )


def _leads_inside(site: ObservedSite, host: SiteHost, port: int | None, depth: int) -> bool:
    """Return whether a port belongs to one of the nodes, or to a service that serves only this cluster."""
    if host.port and port in (None, host.port):
        return True
    programs = {
        service.fact.program
        for service in host.live.services
        if any(listener.port == port for listener in service.fact.listeners)
        or (service.fact.program == "pgbouncer" and service.pgbouncer.listen_port == port)
    }
    if host.patroni and programs == {"patroni"}:
        return True
    behind = [(name, number) for program, name, number in _targets(host) if program in programs]
    if not behind or not depth:
        return False
    return all(
        any(_leads_inside(site, target, number, depth - 1) for target in site.hosts_at(name, host))
        for name, number in behind
    )


def _other_routes(site: ObservedSite, host: SiteHost, reasons: dict[str, str]) -> str:
    """Return why a host's virtual addresses may carry another cluster's clients, or ""."""
    if behind := [program for program in (*_PROXIES, "postgres") if program in reasons]:
        return f"its addresses lead to {behind[0]}, which is shared"
    used = {site.stack.address_of(name) for name in re.split("[=, ]", entry_of(site.stack))}
    used |= {listener.address for process in host.live.facts.processes for listener in process.listeners}
    held = [address for address, holders in site.virtual_addresses.items() if host.files.name in holders]
    for service in services_of(host.files):
        if service.program == "keepalived":  # the configuration also lists IPv6 addresses
            held += [
                address for instance in keepalived_of(service).instances for address in instance.addresses
            ]
    for address in held:
        if address not in used:
            return f"it may hold {address}, and nothing shows that this cluster's clients use that address"
    return ""


async def _other_keys(site: ObservedSite, store: LiveService) -> str:
    """Return why a DCS member may hold data that does not belong to this cluster, or ""."""
    program, patroni = store.fact.program, site.patroni
    if patroni is None or not patroni.dcs_kind.startswith(program):
        return "this cluster's manager does not use it"
    if program == "zookeeper" or not patroni.leader_key:
        return "Outlast cannot list its keys, so it cannot tell who else uses it"
    prefix = patroni.leader_key.removesuffix("leader")
    if program == "etcd":
        keys = await _etcd_keys(store, prefix)
    else:
        endpoint = next(iter(patroni.dcs_endpoints), None)
        url = f"{endpoint.scheme}://127.0.0.1:{endpoint.port}" if endpoint else "http://127.0.0.1:8500"
        keys = await _consul_keys(store, url, prefix, patroni.settings["scope"].text)
    if keys is None:
        return "it did not list its keys, perhaps because it requires a login"
    others = [key for key in keys if not key.startswith(prefix)]
    return f"it also holds {others[0][:80]}" if others else ""


async def _etcd_keys(etcd: LiveService, prefix: str) -> list[str] | None:
    """Return enough of etcd's keys to show whether any lies outside `prefix`, or None if etcd does not list them.

    These are all v2 keys, and at most two v3 keys: one that sorts before the keys with the prefix, and one that
    sorts after them. Source: etcd's rpc.proto.
    """

    def request(first: str, end: str) -> str:
        first, end = (base64.b64encode(key.encode()).decode() for key in (first, end))
        return f'{{"key": "{first}", "range_end": "{end}", "limit": 1, "keys_only": true}}'

    # In ASCII, "0" follows "/", so this key sorts just after all keys with the prefix.
    after_prefix = f"{prefix.removesuffix('/')}0"
    arguments = [*etcd_access(etcd), request("\0", prefix), request(after_prefix, "\0")]
    records = await etcd.ask("etcd's keys", HTTP_GET + _ETCD, arguments)
    before, after, old = (
        parsed(records["page"].get(page)) if records else None for page in ("before", "after", "v2")
    )
    # A timeout or a refused login must not look like an empty store. If the v2 API is disabled, etcd returns 404.
    lacks_v2 = records and "not found" in records["page"].get("v2", "")[:100].lower()
    if not dig(before, "header") or not dig(after, "header") or not (dig(old, "node") or lacks_v2):
        return None
    listed = [*(dig(before, "kvs") or ()), *(dig(after, "kvs") or ())]
    keys = [base64.b64decode(entry["key"]).decode(errors="replace") for entry in listed]
    return [*keys, *_leaves(dig(old, "node"))]


def _leaves(node: Any) -> Iterator[str]:
    if dig(node, "key") and not dig(node, "dir"):
        yield str(node["key"])
    for child in dig(node, "nodes") or ():
        yield from _leaves(child)


async def _consul_keys(consul: LiveService, url: str, prefix: str, scope: str) -> list[str] | None:
    """Return Consul's keys, plus its services other than Consul and this cluster, or None if the list is unreliable.

    ACLs hide keys silently, so the listing counts only if it includes this cluster's own keys.
    """
    records = await consul.ask("Consul's keys", HTTP_GET + _CONSUL, [url])
    keys, services = (parsed(records["page"].get(page)) if records else None for page in ("keys", "services"))
    if not isinstance(keys, list) or not isinstance(services, dict):
        return None
    paths = [f"/{key}" for key in keys]
    if not any(path.startswith(prefix) for path in paths):
        return None
    return [*paths, *(f"the service {name}" for name in services if name not in ("consul", scope))]
