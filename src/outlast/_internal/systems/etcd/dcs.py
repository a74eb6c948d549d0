"""Presents a cluster manager's etcd members as an etcd cluster that workloads and faults can target."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec
from outlast._internal.base.errors import ClusterError, UnavailableError
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.results.history.history import NodeContent
from outlast._internal.systems.etcd.cluster import EtcdCluster
from outlast._internal.systems.etcd.section import ETCD

MEMBERS_MIN: Final = 3
_ALL_KEYS: Final = {"key": "AA==", "range_end": "AA=="}
"""In etcd, a range with a zero byte at both ends covers all keys. The bytes are base64-encoded."""


class EtcdDcs(EtcdCluster):
    """The DCS of a running cluster. The cluster's manager keeps using it during the test.

    Args:
        owner: The cluster that the DCS belongs to.
        members: Its etcd members.
        start_member: Starts the named member in the same way as the owner does.
    """

    def __init__(
        self, owner: Cluster, members: Sequence[NodeSpec], start_member: Callable[[str], Awaitable[None]]
    ) -> None:
        if len(members) < MEMBERS_MIN:
            raise UnavailableError(
                f"this test requires a cluster with at least {MEMBERS_MIN} etcd members (dcs={MEMBERS_MIN}), "
                f"and this one has {len(members)}"
            )
        super().__init__(owner.lab, _etcd_spec(owner.spec, members), owner.credentials)
        self._start_member = start_member

    async def start_server(self, node: NodeSpec) -> None:
        await self._start_member(node.name)

    async def position(self) -> int:
        """Return the newest revision.

        The cluster manager keeps writing, so the members' contents can be compared only at a fixed revision.
        """
        leader = await self.primary()
        if leader is None:
            raise ClusterError("the DCS has no leader")
        answer = await self._key_request(leader, "/v3/kv/range", {**_ALL_KEYS, "count_only": True})
        header = answer.field("header")
        if not isinstance(header, dict):
            raise ClusterError(f"{leader} did not report its revision")
        return int(header["revision"])

    async def content(self, node: str, position: int) -> NodeContent | None:
        """Return a hash of the member's local copy of all keys at the revision ``position``.

        Return None if the request fails, for example because the member has not reached that revision yet.
        """
        request = {**_ALL_KEYS, "revision": position, "serializable": True}
        try:
            pairs = (await self._key_request(node, "/v3/kv/range", request)).field("kvs")
        except ClusterError:
            return None
        digest = hashlib.sha256(json.dumps(pairs, sort_keys=True).encode()).hexdigest()
        count = len(pairs) if isinstance(pairs, list) else 0
        return NodeContent(node, position, {"keys": f"{digest[:16]} at revision {position}"}, {"keys": count})


def _etcd_spec(owner: ClusterSpec, members: Sequence[NodeSpec]) -> ClusterSpec:
    """Return the spec of a standalone etcd cluster that has these members and the etcd settings of ``owner``."""
    first, *others = members
    spec = ClusterSpec(
        name=owner.name,
        system="etcd",
        nodes=(replace(first, role="primary"), *(replace(member, role="standby") for member in others)),
        profile=owner.profile,
        fsync=True,  # the owner's fsync setting applies only to PostgreSQL
        tls=owner.tls,
        subnet=owner.subnet,
        runtime=owner.runtime,
        image=owner.image,
        bin={name: path for name, path in owner.bin.items() if name == "etcd"},
        differences=owner.differences,
        accept_differences=owner.accept_differences,
        accepted_differences=owner.accepted_differences,
    )
    return ETCD.replace(spec, ETCD.of(owner))
