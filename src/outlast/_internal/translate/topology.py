"""Finds differences between the user's imported files and the lab that do not come from any single line.

Examples are nodes that share a host, nodes whose files disagree, and components or settings that the lab adds.
"""

from __future__ import annotations

from collections.abc import Sequence

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.importers.base import At, shown
from outlast._internal.base.wording import joined, plural
from outlast._internal.deployment.formats.addresses import (
    LOOPBACK,
    WILDCARDS,
    in_other_domains,
    is_address,
    machine_of,
)
from outlast._internal.deployment.formats.values import switch
from outlast._internal.postgres.section import POSTGRESQL
from outlast._internal.translate.draft import Draft, DraftNode
from outlast._internal.translate.evidence import location
from outlast._internal.translate.harmless import is_harmless_key
from outlast._internal.translate.records import FileCopy


def nodes_on(draft: Draft, host: str) -> list[DraftNode]:
    """Return the nodes that run on a host."""
    wanted = machine_of(host)
    return [
        node for node in draft.nodes if any(machine_of(own.partition(":")[0]) == wanted for own in node.hosts)
    ]


def may_reach(host: str, listening: Sequence[str]) -> bool:
    """Return whether a server that listens on these addresses may be reachable at ``host``. No name is resolved."""
    wanted = machine_of(host)
    return any(
        own in WILDCARDS
        or (machine_of(own) == wanted and not in_other_domains(own, host))
        or ("localhost" not in (wanted, machine_of(own)) and is_address(own) != is_address(host))
        for own in listening
    )


def compare_topology(draft: Draft, spec: ClusterSpec, at: At) -> None:
    """Record in ``draft`` how the imported cluster, ``spec``, differs from what the user's files describe.

    Args:
        at: The location to report for a difference that has no line in any file.
    """
    compare_placement(draft)
    if spec.traits.dcs and not draft.dcs:
        lab = f"the lab runs {plural(len(spec.dcs), 'etcd member')}; set their number with --set dcs=N"
        draft.differ(
            at, "the files list no DCS members", lab, harmless=draft.is_set("dcs"), replaces="failover"
        )
    for copies in draft.copies.values():
        _compare_copies(draft, copies)
    if spec.system == "streaming":
        draft.differ(
            at,
            "the files name no program that promotes a standby",
            "Outlast performs the failover",
            replaces="failover",
        )
    _compare_rewind(draft, spec, at)
    for name in ("shared_buffers", "max_wal_senders", "max_replication_slots"):
        if ("postgresql", "parameters", name) not in draft.settings:
            draft.differ(at, name, "the lab uses Outlast's default", harmless=True)


def _compare_rewind(draft: Draft, spec: ClusterSpec, at: At) -> None:
    """Record a difference if the lab turns on ``wal_log_hints`` or data checksums without being asked to.

    pg_rewind needs one of the two, so the lab enables both by default.
    """
    if spec.checksums and (("checksums",) in draft.settings or draft.is_set("checksums")):
        return
    is_managed = spec.system in ("patroni", "pg_auto_failover")  # both managers turn wal_log_hints on
    hints = switch(POSTGRESQL.of(spec).parameters.get("wal_log_hints", is_managed or None))
    if hints is None:
        draft.differ(at, "no file turns on wal_log_hints", "the lab turns it on, so that pg_rewind works")
    elif spec.checksums:
        draft.differ(at, "no file turns on data checksums", "the lab has them", harmless=hints is True)


def compare_placement(draft: Draft) -> None:
    """Record a difference if nodes or DCS members share a host in the user's files. In a lab, each has its own host."""
    sharing: dict[str, list[DraftNode]] = {}
    for node in draft.nodes:
        listed = [host.rpartition(":")[0] for host in sorted(node.hosts) if host.count(":") == 1]
        host = node.endpoint[0] if node.endpoint else "".join(listed[:1])
        if host not in WILDCARDS:
            sharing.setdefault("localhost" if host in LOOPBACK else host, []).append(node)
    for host, nodes in sharing.items():
        if len(nodes) > 1:
            yours = f"{joined([node.name for node in nodes])} share the host {shown(host)}"
            draft.differ(nodes[1].at, yours, "each has its own host in the lab, so they do not fail together")
    hosts = [member.rpartition(":")[0] for member in draft.dcs]
    lab = "each etcd member has its own host in the lab, so they do not fail together"
    for at in list(draft.dcs.values())[:1]:
        if shared := [
            node.name for node in draft.nodes if any(node in nodes_on(draft, host) for host in hosts)
        ]:
            draft.differ(
                at, f"the DCS runs on the same {'hosts' if shared[1:] else 'host'} as {joined(shared)}", lab
            )
        elif len(set(hosts)) < len(hosts) or "localhost" in hosts:
            draft.differ(at, "DCS members share a host with each other or with a node", lab)


def _compare_copies(draft: Draft, copies: Sequence[FileCopy]) -> None:
    """Record a difference for each key on which the nodes' files disagree, because a lab configures all nodes alike."""
    for key in dict.fromkeys(key for copy in copies for key in copy.values):
        if key in draft.disputed or draft.is_set(*map(str, key)):
            continue
        value, first = next(copy.values[key] for copy in copies if key in copy.values)
        for copy in copies:
            if key not in copy.values:
                at, yours = copy.at, f"this node lacks what {first.key} sets at {location(first)}"
            elif str(switch(copy.values[key][0])) != str(switch(value)):
                at = copy.values[key][1]
                yours = f"{at.key} differs from that in {first.file}"
            else:
                continue
            draft.differ(at, yours, "the lab uses one value everywhere", harmless=is_harmless_key(key))
