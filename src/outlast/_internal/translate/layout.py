"""Completes the imported cluster's hosts and network, and builds its cluster file."""

from __future__ import annotations

import ipaddress
from collections.abc import Sequence
from typing import Final

from pydantic import JsonValue

from outlast._internal.base.config.document import Document, Place
from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.config.importers.base import At
from outlast._internal.base.config.sections import SECTIONS
from outlast._internal.base.config.traits import traits_of
from outlast._internal.base.registry import Registry
from outlast._internal.base.wording import plural
from outlast._internal.deployment.formats.addresses import is_address
from outlast._internal.postgres.servers.access import own_rules
from outlast._internal.translate.draft_state import NODES_DEFAULT, SUBNET, DraftNode, DraftState

_PREFIX_MIN: Final = 16
_PREFIX_MAX: Final = 24


def lay_out(draft: DraftState, files: Sequence[str], nodes: int | None) -> Document:
    """Return the cluster as a document in which each imported value keeps its file and line from the user's files."""
    if draft.without_servers is not None and not draft.nodes:
        raise draft.without_servers.error(
            "no container appears to be a PostgreSQL server, based on its image, build, command or name",
            hint="also specify the servers' configuration files, such as patroni.yml, haproxy.cfg or pgpool.conf",
        )
    if nodes is not None:
        _remove_nodes(draft, nodes)
    _add_nodes(draft, nodes, At(files[0], None, ""))
    _drop_foreign_services(draft)
    _drop_foreign_sections(draft)
    _drop_foreign_tags(draft)
    _add_own_proxy(draft, At(files[0], None, ""))
    _add_haproxy(draft)
    network = _network(draft)
    _drop_own_rules(draft, network or SUBNET)

    places: dict[Path, Place] = {(): Place(files[0])}
    data: dict[str, JsonValue] = {"name": "imported", "system": draft.system}
    if draft.system in draft.claims:
        places[("system",)] = _place(draft.claims[draft.system][1])
    if network is not None:
        data["subnet"] = network
    data["nodes"] = [_member(draft, node, placed=network is not None) for node in draft.nodes]
    places |= {("nodes", index): _place(node.at) for index, node in enumerate(draft.nodes)}
    if traits_of(draft.system).dcs:
        data["dcs"] = _dcs(draft, placed=network is not None)
    inner_first = sorted(draft.services.items(), key=lambda entry: entry[1][0] == "pgbouncer")
    data["services"] = [{"name": name, "kind": kind} for name, (kind, _) in inner_first]
    for path, (value, _) in draft.defaults.items():
        if path not in draft.settings:
            _put(data, path, value)
    for path, (value, at) in draft.settings.items():
        _put(data, path, value)
        places[path] = _place(at)
    return Document(data, places)


def _remove_nodes(draft: DraftState, wanted: int) -> None:
    """Remove the last nodes until the wanted number is left. The primary stays."""
    for node in sorted(draft.nodes, key=lambda node: node.role != "primary")[wanted:]:
        draft.nodes.remove(node)
        draft.leave_out(
            node.at, f"the node {node.name} is removed because of --nodes {wanted}", harmless=True
        )
        drop_ports(draft, node.name)


def _add_nodes(draft: DraftState, wanted: int | None, fallback: At) -> None:
    described, is_stated = len(draft.nodes), wanted is not None
    if wanted is not None:
        reason = f"--nodes {wanted}"
    elif described < 2:
        standbys, _ = draft.settings.get(("sync_standbys",), (1, None))
        needed = standbys + 1 if isinstance(standbys, int) and standbys > 1 else 1
        wanted = needed if draft.is_single_server else max(NODES_DEFAULT, needed)
        reason = "a single server cannot fail over" if described else "the files list no servers"
    while len(draft.nodes) < (wanted or 0):
        at = draft.nodes[0].at if draft.nodes else fallback
        draft.nodes.append(DraftNode(draft.free_name("", at), at))
        draft.added_nodes += 1
        draft.change(
            at,
            f"the node {draft.nodes[-1].name} is added: {reason}",
            harmless=True,
            key=("nodes", draft.nodes[-1].name),
        )
    if draft.added_nodes and not is_stated:
        yours = "the files describe only one node" if described else "the files list no nodes"
        draft.differ(
            at,
            yours,
            f"the lab runs {wanted}; import the other nodes' files, or set their number with --nodes",
        )


def _owners(kind: str, name: str) -> list[str]:
    """Return the systems (such as ``repmgr``) that a kind of service or a settings section belongs to.

    These are the systems of the plugin that provides it. An empty list means that any system can use it.
    """
    owner = Registry(kind).plugin_of(name)
    return list(owner.plugin.systems) if owner else []


def _drop_foreign_services(draft: DraftState) -> None:
    """Leave out the services that belong to a different cluster manager from the one that the lab runs."""
    for name, (kind, at) in list(draft.services.items()):
        owners = _owners("services", kind)
        if owners and draft.system not in owners:
            text = f"the lab omits the {kind} {name}, which only {owners[0]} uses"
            draft.change(at, text)
            draft.warn(
                at,
                f"{text}; use --system {owners[0]} to test it instead of {draft.system}",
                replaces="routing",
            )
            del draft.services[name]
            drop_ports(draft, name)


def _drop_foreign_sections(draft: DraftState) -> None:
    """Leave out the settings of managers that the lab does not run."""
    for key in dict.fromkeys(str(path[0]) for path in (*draft.settings, *draft.defaults)):
        owners = _owners("sections", key) if key in SECTIONS and not SECTIONS[key].is_shared else []
        if not owners or draft.system in owners:
            continue
        why = f"the {key} settings are skipped, because the lab runs {draft.system}"
        if at := next((at for path, (_, at) in draft.settings.items() if path[0] == key), None):
            draft.warn(at, why)
        for path in [path for path in (*draft.settings, *draft.defaults) if path[0] == key]:
            draft.retract(path, why)


def _drop_foreign_tags(draft: DraftState) -> None:
    """Remove the nodes' tags if ``--system`` selects a different cluster manager from the one in the user's files."""
    if not draft.replaced_system:
        return
    for node in draft.nodes:
        if in_use := [name for name, value in node.tags.items() if value is not False]:
            draft.warn(
                node.at, f"{draft.system} does not support these tags on {node.name}: {', '.join(in_use)}"
            )
        node.tags.clear()


def drop_ports(draft: DraftState, member: str) -> None:
    """Remove the forwarded ports of a node or a service that the lab does not run."""
    for path in list(draft.settings):
        if path[0] == "ports" and str(path[-1]).split("/")[0] == member:
            draft.retract(path, f"the lab has no {member}", harmless=True)


def _add_own_proxy(draft: DraftState, at: At) -> None:
    """Add the proxy service if the manager is itself a proxy, such as Pgpool-II, and no file describes it."""
    for kind in traits_of(draft.system).routes:
        if draft.system in _owners("services", kind):
            draft.service(kind, kind, at)


def _add_haproxy(draft: DraftState) -> None:
    """Add an HAProxy between PgBouncer and the nodes if PgBouncer has no other way to find the primary."""
    kinds = dict(draft.services.values())
    if "pgbouncer" in kinds and not {"haproxy", *traits_of(draft.system).routes} & set(kinds):
        at = kinds["pgbouncer"]
        draft.service("haproxy", "haproxy", at)
        draft.change(at, "HAProxy is added, so that PgBouncer can reach the primary", replaces="routing")


def _drop_own_rules(draft: DraftState, subnet: str) -> None:
    """Drop the pg_hba rules that the lab appends anyway."""
    rules, at = draft.settings.pop(("postgresql", "pg_hba"), ([], None))
    assert isinstance(rules, list)
    kept = [rule for rule in rules if rule not in own_rules(subnet)]
    if kept and at is not None:
        draft.settings["postgresql", "pg_hba"] = (kept, at)


def _member(draft: DraftState, node: DraftNode, *, placed: bool) -> JsonValue:
    member: dict[str, JsonValue] = {"name": node.name}
    if placed and node.address is not None:
        member["address"] = node.address
    if node is _first_primary(draft):
        member["role"] = "primary"
    elif node.role is not None:
        member["role"] = node.role
    if node.priority is not None:
        member["priority"] = node.priority
    if node.tags:
        names = {host: other.name for other in draft.nodes for host in other.hosts}
        tags = dict(node.tags)
        if isinstance(follows := tags.get("replicatefrom"), str):
            tags["replicatefrom"] = names.get(follows, follows)
        member["tags"] = tags
    return member


def _first_primary(draft: DraftState) -> DraftNode:
    """Return the node that the files name as the primary, or else the first node that is eligible."""
    return min(
        draft.nodes,
        key=lambda node: (
            node.role != "primary",
            node.role == "read-only",
            node.role is not None,
            node.priority == 0 or node.tags.get("nofailover") is True,
        ),
    )


def _dcs(draft: DraftState, *, placed: bool) -> JsonValue:
    """Return the cluster file's ``dcs`` value: as many etcd members as the files name, rounded down to an odd number.

    The value is a list if the members can keep their own addresses, and otherwise a count.
    """
    count = len(draft.dcs) or 1
    if count % 2 == 0:
        at = next(iter(draft.dcs.values()))
        lab = f"the lab runs {plural(count - 1, 'etcd member')}, because it needs an odd number"
        draft.differ(at, f"the files list {count} DCS members", lab, harmless=draft.is_set("dcs"))
        count -= 1
    node_hosts = {host for node in draft.nodes for host in node.hosts}
    hosts = [host.rsplit(":", 1)[0] for host in draft.dcs][:count]
    if len(set(hosts) - node_hosts) == count and placed and all(map(is_address, hosts)):
        return [
            {"name": f"etcd-node-{place}", "address": address} for place, address in enumerate(hosts, start=1)
        ]
    return count


def _network(draft: DraftState) -> str | None:
    """Return a subnet that contains the known addresses of the nodes and DCS members.

    The result is None unless the nodes that the files name have distinct addresses, and a subnet up to /16 fits.
    """
    addresses = [node.address for node in draft.nodes if node.hosts]
    known = [address for address in addresses if address is not None]
    if len(known) != len(addresses) or len(set(known)) != len(known) or not known:
        return None
    hosts = [host.rsplit(":", 1)[0] for host in draft.dcs]
    known += [host for host in hosts if is_address(host)]
    hosts_known = {ipaddress.IPv4Address(address) for address in known}
    for prefix in range(_PREFIX_MAX, _PREFIX_MIN - 1, -1):
        network = ipaddress.IPv4Network(f"{known[0]}/{prefix}", strict=False)
        inside = all(address in network for address in hosts_known)
        if inside and not hosts_known & {network[0], network[1], network[-1]}:
            return str(network)
    draft.change(
        draft.nodes[0].at,
        "the lab assigns new addresses, because these span several networks or include a reserved address",
        harmless=True,
    )
    return None


def _place(at: At) -> Place:
    return Place(at.file, at.line)


def _put(data: dict[str, JsonValue], path: Path, value: JsonValue) -> None:
    here = data
    for part in path[:-1]:
        below = here.setdefault(str(part), {})
        assert isinstance(below, dict)
        here = below
    here[str(path[-1])] = value
