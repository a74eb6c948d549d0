"""Imports the DCS settings of a patroni.yml. A lab runs etcd, whichever DCS the file configures."""

from __future__ import annotations

from outlast._internal.base.config.importers.base import At
from outlast._internal.deployment.formats.addresses import LOOPBACK
from outlast._internal.deployment.formats.patroni import DCS_SECTIONS
from outlast._internal.deployment.model.patroni_local import DcsEndpoint
from outlast._internal.systems.patroni.importers.documents import (
    local_model,
)
from outlast._internal.systems.patroni.importers.servers import is_template
from outlast._internal.translate.draft import Draft, DraftNode
from outlast._internal.translate.walk import Walk


def store(walk: Walk, node: DraftNode | None = None) -> None:
    """Import the members of the DCS.

    Args:
        node: The node to which this patroni.yml belongs. If the file's only DCS endpoint is a loopback address, the
            DCS member is taken to run on that node's host, unless the node itself is on localhost.
    """
    draft = walk.draft
    kinds = [kind for kind in DCS_SECTIONS if walk.get_unseen(kind) is not None]
    for other in kinds[1:]:
        walk.leave_out(f"Patroni uses only one DCS, in this case {kinds[0]}", other, harmless=True)
    if not kinds:
        return
    kind = kinds[0]
    settings = walk.mapping(kind)
    if endpoints := [endpoint for endpoint in local_model(walk).dcs_endpoints if endpoint.at.value]:
        _members(walk, kind, endpoints, node)
    if kind == "etcd":
        draft.change(walk.at(kind), "in the lab, Patroni uses the etcd v3 API (etcd3)")
    elif kind != "etcd3":
        warn_replaced_store(draft, walk.at(kind), kind)
    if kind.startswith("etcd") and (settings.get("proxy") or settings.get("srv")):
        draft.warn(
            walk.at(kind),
            "the file does not list the etcd members; set their number with --set dcs=N",
            harmless=draft.is_set("dcs"),
            replaces="failover",
        )
    for key in ("username", "password"):
        if key in settings:
            draft.expect_same(walk.at(kind, key), ("dcs", key), settings[key])
    usual = "username|hosts?|url" + ("|protocol" if settings.get("protocol") == "http" else "")
    walk.rest(
        "the lab's etcd does not use this setting", kind, harmless=usual if kind.startswith("etcd") else ".*"
    )


def warn_replaced_store(draft: Draft, at: At, kind: str) -> None:
    """Warn that the lab runs etcd instead of another DCS."""
    draft.change(at, f"the lab uses etcd instead of {kind}, so {kind} is not tested")
    draft.warn(
        at,
        f"the lab uses etcd instead of {kind}, so DCS failures may behave differently; set the number of members "
        "with --set dcs=N",
        replaces="failover",
    )


def _members(walk: Walk, kind: str, endpoints: list[DcsEndpoint], node: DraftNode | None) -> None:
    path = endpoints[0].at.path
    draft, at = walk.draft, walk.at(*path)
    if is_template(str(walk.get(*path))) and len(endpoints) == 1 and path[-1] == "hosts":
        draft.warn(
            at,
            "the member list is an unfilled template; set the number of members with --set dcs=N",
            harmless=draft.is_set("dcs"),
            replaces="failover",
        )
        return
    if kind != "raft":
        draft.expect_same(
            at, ("dcs",), str(sorted(f"{endpoint.host}:{endpoint.port}" for endpoint in endpoints))
        )
    if endpoints[0].scheme == "https" or "https:" in endpoints[0].at.text:
        draft.differ(at, "Patroni connects to the DCS over TLS", "the lab does not use your certificates")
    has_own_host = node is not None and not any(host.startswith("localhost:") for host in node.hosts)
    for endpoint in endpoints:
        host, port = endpoint.host, endpoint.port or 2379
        if host in LOOPBACK and node is not None and has_own_host and len(endpoints) == 1:
            host = node.address or node.name  # each node talks to the member on its own host
        draft.dcs.setdefault(f"{'localhost' if host in LOOPBACK else host}:{port}", at)
    draft.accept(at, f"dcs: {len(draft.dcs)} (etcd members found so far)", key=("dcs",))
