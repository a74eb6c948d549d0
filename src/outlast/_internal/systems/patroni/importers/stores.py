"""Imports the DCS settings of a patroni.yml. A lab runs etcd, whichever DCS the file configures."""

from __future__ import annotations

from typing import Final

from outlast._internal.base.config.importers.base import At
from outlast._internal.deployment.formats.addresses import LOOPBACK, host_and_port
from outlast._internal.deployment.formats.values import words_of
from outlast._internal.systems.patroni.importers.servers import is_template
from outlast._internal.translate.draft import Draft, DraftNode
from outlast._internal.translate.walk import Walk

_MEMBER_KEYS: Final = {
    "consul": ("host", "url"),
    "etcd": ("proxy", "url", "hosts", "host"),
    "etcd3": ("proxy", "url", "hosts", "host"),
    "exhibitor": ("hosts",),
    "kubernetes": (),
    "raft": ("self_addr", "partner_addrs"),
    "zookeeper": ("hosts",),
}
"""For each kind of DCS, the keys in patroni.yml that give the addresses of its servers.

If a file configures several kinds, Patroni uses the one that comes first here.
"""


def store(walk: Walk, node: DraftNode | None = None) -> None:
    """Import the members of the DCS.

    Args:
        node: The node to which this patroni.yml belongs. If the file's only DCS endpoint is a loopback address, the
            DCS member is taken to run on that node's host, unless the node itself is on localhost.
    """
    draft = walk.draft
    kinds = [kind for kind in _MEMBER_KEYS if walk.get_unseen(kind) is not None]
    for other in kinds[1:]:
        walk.leave_out(f"Patroni uses only one DCS, in this case {kinds[0]}", other, harmless=True)
    if not kinds:
        return
    kind = kinds[0]
    settings = walk.mapping(kind)
    keys = [key for key in _MEMBER_KEYS[kind] if settings.get(key)]
    for key in keys if kind == "raft" else keys[:1]:
        _members(walk, kind, key, node)
    if kind == "etcd":
        draft.change(walk.at(kind), "in the lab, Patroni uses the etcd v3 API (etcd3)")
    elif kind != "etcd3":
        warn_replaced_store(draft, walk.at(kind), kind)
    if kind.startswith("etcd") and ("proxy" in keys or settings.get("srv")):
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


def _members(walk: Walk, kind: str, key: str, node: DraftNode | None) -> None:
    draft, at, words = walk.draft, walk.at(kind, key), list(words_of(walk.get(kind, key)))
    if len(words) == 1 and is_template(words[0]) and key == "hosts":
        draft.warn(
            at,
            "the member list is an unfilled template; set the number of members with --set dcs=N",
            harmless=draft.is_set("dcs"),
            replaces="failover",
        )
        return
    if kind != "raft":
        draft.expect_same(at, ("dcs",), str(sorted(host_and_port(word, 2379) for word in words)))
    if any(word.startswith("https:") for word in words):
        draft.differ(at, "Patroni connects to the DCS over TLS", "the lab does not use your certificates")
    has_own_host = node is not None and not any(host.startswith("localhost:") for host in node.hosts)
    for word in words:
        host, port = host_and_port(word, 2379)
        if host in LOOPBACK and node is not None and has_own_host and len(words) == 1:
            host = node.address or node.name  # each node talks to the member on its own host
        draft.dcs.setdefault(f"{'localhost' if host in LOOPBACK else host}:{port}", at)
    draft.accept(at, f"dcs: {len(draft.dcs)} (etcd members found so far)", key=("dcs",))
