"""Checks that the standbys and the proxies are set up to match the primary.

Without these checks, a mistake on a standby would stay hidden until that standby is promoted.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import product

from outlast._internal.deployment.facts.model import (
    LOCAL_SOCKET,
    HbaFact,
    ObservedHost,
    ProxyTarget,
    ServerFact,
    SessionFact,
)
from outlast._internal.deployment.facts.problem import FactProblem
from outlast._internal.deployment.formats.hba import REPLICATION, HbaRule, as_network
from outlast._internal.deployment.formats.standby_names import standby_names


def problems_of(host: ObservedHost, hosts: Sequence[ObservedHost]) -> Iterator[FactProblem]:
    """Yield the problems of one host."""
    yield from _proxy_targets(host, hosts)
    yield from _entry_ports(host, hosts)
    if host.server is None or (primary := primary_of(host.server, hosts)) is None:
        return
    yield from _membership(host, host.server, primary)
    yield from _libraries(host, primary)
    if host is primary:
        yield from _synchronous_standbys(host, host.server)
        yield from _location(host)
        yield from _logical_slots(host, host.server, hosts)
        yield from _lapsed_logins(host, host.server, hosts)
    elif host.may_be_promoted and primary.server:
        yield from _waits_after_promotion(host, host.server, hosts)
        yield from _client_rules(host, host.server, primary.server, hosts)
        yield from _pooled_servers(host, host.server, primary, primary.server)
        if primary.server.has_tls and host.server.has_tls is False:
            yield FactProblem("tls-differs", host.name)


def primary_of(server: ServerFact, hosts: Sequence[ObservedHost]) -> ObservedHost | None:
    """Return the first of `hosts` that is a primary with the same system identifier as `server`, or None."""
    return next((host for host in _nodes_of(server, hosts) if host.is_primary), None)


def _nodes_of(server: ServerFact, hosts: Sequence[ObservedHost]) -> list[ObservedHost]:
    return [
        host for host in hosts if host.server and host.server.system_identifier == server.system_identifier
    ]


def _standby_names(setting: str) -> set[str]:
    """Return the names in a value of synchronous_standby_names, in lower case."""
    return {name.lower() for name in standby_names(setting).names}


def _membership(host: ObservedHost, server: ServerFact, primary: ObservedHost) -> Iterator[FactProblem]:
    manager = primary.manager
    if manager is None or not manager.members:
        return
    if host.member_name and host.member_name not in manager.members:
        yield FactProblem("not-a-member", host.name, {"member": host.member_name})
    if manager.name == "patroni" and server.altered_standby_names is not None:
        others = {member.lower() for member in manager.members if member != host.member_name}
        listed = _standby_names(server.altered_standby_names)
        if manager.is_synchronous or (listed and not listed & {"*", *others}):
            yield FactProblem("standby-names-altered", host.name)


def _synchronous_standbys(primary: ObservedHost, server: ServerFact) -> Iterator[FactProblem]:
    """Yield a problem if a standby can confirm commits although the DCS does not list it as synchronous.

    Patroni relies on that list in a failover. If an unlisted standby confirms a commit, the promoted standby may lack
    that commit.

    Also yield a problem if two connected standbys share a name under which they can confirm commits.
    """
    if primary.manager is None or not primary.manager.sync_members:
        return
    setting = server.settings.get("synchronous_standby_names", "")
    listed, promotable = _standby_names(setting), {name.lower() for name in primary.manager.sync_members}
    connected = Counter(standby.name.lower() for standby in server.standbys)
    confirming = set(connected) if "*" in listed else listed
    if confirming - promotable:
        words = {"value": setting, "members": ", ".join(primary.manager.sync_members)}
        yield FactProblem("sync-names-differ", primary.name, words)
    for name in sorted(confirming):
        if connected[name] > 1:
            yield FactProblem("standby-name-twice", primary.name, {"name": name})


def _location(primary: ObservedHost) -> Iterator[FactProblem]:
    """Yield a problem if the primary is the only repmgr node in its location.

    repmgrd promotes a standby only if it sees a node in the primary's location. Once a lone primary fails, no such
    node is left. Source: do_election in repmgrd.
    """
    locations = primary.manager.locations if primary.manager else {}
    own = locations.get(primary.member_name)
    if own is not None and len(locations) > 1 and list(locations.values()).count(own) == 1:
        yield FactProblem("alone-in-location", primary.name, {"location": own})


def _waits_after_promotion(
    standby: ObservedHost, server: ServerFact, hosts: Sequence[ObservedHost]
) -> Iterator[FactProblem]:
    """Yield a problem if a repmgr standby has siblings, and its synchronous_standby_names is set but omits them all.

    repmgr does not change the setting, so commits would block after this standby is promoted.
    """
    if standby.manager is None or standby.manager.name != "repmgr":
        return
    setting = server.settings.get("synchronous_standby_names", "")
    siblings = {
        node.member_name.lower()
        for node in _nodes_of(server, hosts)
        if node.is_standby and node is not standby
    }
    listed = _standby_names(setting)
    if listed and siblings and all(siblings) and not listed & {"*", *siblings}:
        yield FactProblem("waits-for-no-sibling", standby.name, {"value": setting})


def _logical_slots(
    primary: ObservedHost, server: ServerFact, hosts: Sequence[ObservedHost]
) -> Iterator[FactProblem]:
    standbys = [node.server for node in _nodes_of(server, hosts) if node.server and node.is_standby]
    copied = {slot.name for standby in standbys for slot in standby.slots}
    for slot in server.slots:
        if standbys and slot.is_logical and slot.name not in copied:
            yield FactProblem("slot-not-copied", primary.name, {"slot": slot.name})


def _libraries(host: ObservedHost, primary: ObservedHost) -> Iterator[FactProblem]:
    """Yield a problem for each library that a host lacks.

    If the primary lacks the library too, a failover would not make things worse, so the library is reported only if
    it is in shared_preload_libraries.
    """
    preloaded = host.server.settings.get("shared_preload_libraries", "") if host.server else ""
    for library in host.missing_libraries:
        if library in re.split(r'[\s,"]+', preloaded) or library not in primary.missing_libraries:
            yield FactProblem("library-missing", host.name, {"library": library})


def _client_rules(
    standby: ObservedHost, server: ServerFact, primary: ServerFact, hosts: Sequence[ObservedHost]
) -> Iterator[FactProblem]:
    """Find the clients that the primary's pg_hba.conf admits, and a standby's does not."""
    if not server.hba or server.hba == primary.hba:
        return
    # The loop skips the rules for the nodes' names and addresses. A node need not list itself, so those rules may
    # differ between nodes. A separate check tries the logins between the nodes.
    between_nodes = {f"{address}/32" for host in hosts for address in host.own_addresses}
    between_nodes.update(host.name for host in hosts)
    clients = [*primary.client_addresses, *(["127.0.0.1"] if standby.runs("pgbouncer") else [])]
    primary_rules, standby_rules = list(map(_rule_of, primary.hba)), list(map(_rule_of, server.hba))
    for fact, rule in zip(primary.hba, primary_rules, strict=True):
        is_between_nodes = not between_nodes.isdisjoint((fact.source, fact.source.partition(".")[0]))
        if is_between_nodes or rule.databases == [REPLICATION]:
            continue
        if _admits(primary_rules, fact) and not _admits(standby_rules, fact):
            is_used = any(client == fact.source or rule.covers_address(client) for client in clients)
            words = {
                "databases": ",".join(fact.databases),
                "users": ",".join(fact.users),
                "source": fact.source,
            }
            yield FactProblem("clients-refused" if is_used else "hba-rule-missing", standby.name, words)


def _lapsed_logins(
    primary: ObservedHost, server: ServerFact, hosts: Sequence[ObservedHost]
) -> Iterator[FactProblem]:
    """Yield a problem for each role that has open sessions, but could not log in again after a failover.

    Also report each node whose pooler has an outdated password for a role that is in use. This covers the roles that
    log in with a password from the primary's own host.
    """
    with_password = {session.role for session in server.sessions if _needs_password(server, session)}
    reasons = {}
    for session in server.sessions:
        if not session.can_log_in:
            reasons[session.role] = "it has NOLOGIN"
        elif session.is_expired and session.role in with_password:
            reasons[session.role] = "its password has expired"
    for role, reason in reasons.items():
        yield FactProblem("role-cannot-log-in", primary.name, {"role": role, "reason": reason})
    local_sources = (LOCAL_SOCKET, "127.0.0.1", "::1", *primary.own_addresses)
    pooled = {
        session.role
        for session in server.sessions
        if session.source in local_sources and _needs_password(server, session)
    }
    for node in _nodes_of(server, hosts):
        if stale := sorted(pooled.intersection(node.stale_pooler_users)):
            yield FactProblem("pooler-password-stale", node.name, {"users": ", ".join(stale)})


def _needs_password(server: ServerFact, session: SessionFact) -> bool:
    login = HbaFact([session.database], [session.role], session.source, rejects=False)
    return next((fact.checks_password for fact in server.hba if _may_cover(_rule_of(fact), login)), False)


def _pooled_servers(
    standby: ObservedHost, server: ServerFact, primary: ObservedHost, primary_server: ServerFact
) -> Iterator[FactProblem]:
    """Yield a problem if the primary's PgBouncer can reach its local server, but a standby's PgBouncer cannot."""
    working = {pooled.database for pooled in primary.pooled_servers if pooled.port == primary_server.port}
    for pooled in standby.pooled_servers:
        if pooled.database not in working:
            continue
        if pooled.port != server.port:
            problem = f"it connects to port {pooled.port}, and PostgreSQL listens on {server.port}"
        elif pooled.requires_tls and not server.has_tls:
            problem = "server_tls_sslmode requires TLS, and PostgreSQL has ssl off"
        else:
            continue
        yield FactProblem(
            "pooler-misses-server", standby.name, {"database": pooled.database, "problem": problem}
        )


def _entry_ports(proxy: ObservedHost, hosts: Sequence[ObservedHost]) -> Iterator[FactProblem]:
    """Yield a problem if a port is blocked on this proxy, but open on a host that shares its virtual address."""
    partners = {host.name for host in hosts if set(host.virtual_addresses) & set(proxy.virtual_addresses)}
    attempts = [
        attempt for host in hosts for attempt in host.connections if attempt.program in ("haproxy", "pgpool")
    ]
    own = [attempt for attempt in attempts if attempt.host == proxy.name]
    closed = {attempt.port for attempt in own} - {attempt.port for attempt in own if attempt.result == "open"}
    open_elsewhere = {
        attempt.port for attempt in attempts if attempt.host in partners and attempt.result == "open"
    }
    if ports := sorted(closed & open_elsewhere):
        yield FactProblem("entry-port-blocked", proxy.name, {"ports": ", ".join(map(str, ports))})


def _rule_of(fact: HbaFact) -> HbaRule:
    """Convert a pg_hba rule from a running server to an ``HbaRule``, whose method is either ``reject`` or ""."""
    method = "reject" if fact.rejects else ""
    if fact.source == LOCAL_SOCKET:
        return HbaRule("local", fact.databases, fact.users, "", method)
    return HbaRule("host", fact.databases, fact.users, as_network(fact.source) or fact.source, method)


def _admits(rules: Sequence[HbaRule], clients: HbaFact) -> bool:
    """Return whether ``rules`` admit the given clients, judging by the first rule that may match all of them."""
    deciding = next((rule for rule in rules if _may_cover(rule, clients)), None)
    return deciding is not None and deciding.method != "reject"


def _may_cover(rule: HbaRule, clients: HbaFact) -> bool:
    """Return whether a rule may match all the given clients.

    Anything that only the server can resolve, such as a host name, is assumed to match.
    """
    if clients.source == LOCAL_SOCKET:
        has_source = rule.kind == "local"
    else:
        has_source = bool(rule.covers_address(clients.source)) or (
            rule.kind != "local" and isinstance(rule.address, str)
        )
    logins = product((name for name in clients.databases if name != REPLICATION), clients.users)
    return has_source and all(
        (database in rule.databases and user in rule.users) or rule.covers_login(database, user) is not False
        for database, user in logins
    )


def _proxy_targets(proxy: ObservedHost, hosts: Sequence[ObservedHost]) -> Iterator[FactProblem]:
    """Yield a problem if an HAProxy backend leads to the primary, but could not reach a standby after its promotion."""
    for target in proxy.proxy_targets:
        primary = next((host for host in hosts if host.is_primary and _leads_to(target, proxy, host)), None)
        if primary is None or primary.server is None:
            continue
        backend = [other for other in proxy.proxy_targets if other.backend == target.backend]
        for standby in _nodes_of(primary.server, hosts):
            if standby.may_be_promoted and (
                problem := _route_problem(proxy, backend, target, primary, standby)
            ):
                words = {"backend": target.backend, "other": standby.name, "problem": problem}
                yield FactProblem("haproxy-misses-node", proxy.name, words)


def _route_problem(
    proxy: ObservedHost,
    backend: list[ProxyTarget],
    working: ProxyTarget,
    primary: ObservedHost,
    standby: ObservedHost,
) -> str:
    """Return why a backend would not reach a standby as it reaches the primary, or ""."""
    target = next((target for target in backend if _leads_to(target, proxy, standby)), None)
    if target is None:
        return "no server has its address"
    is_remote = not target.address.startswith("127.")
    if is_remote and working.port in primary.ports and target.port not in standby.ports:
        return f"nothing listens on its port {target.port}"
    if working.check_status == "L7OK" and target.check_status in ("L4CON", "L4TOUT", "L6RSP", "L6TOUT"):
        return f"its health check cannot connect ({target.check_status})"
    return ""


def _leads_to(target: ProxyTarget, proxy: ObservedHost, node: ObservedHost) -> bool:
    return node is proxy if target.address.startswith("127.") else target.address in node.own_addresses
