"""A running etcd cluster as the system under test."""

from __future__ import annotations

import base64
import contextlib
from typing import ClassVar, Final

from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec
from outlast._internal.base.errors import ClusterError
from outlast._internal.lab.hosts.base import Host, Lab, Program
from outlast._internal.lab.interfaces import http
from outlast._internal.lab.interfaces.base import OutageModel, RouteView
from outlast._internal.lab.interfaces.consensus import ConsensusCluster
from outlast._internal.lab.interfaces.credentials import Credentials
from outlast._internal.lab.interfaces.members import LOOK_TIMEOUT_S, MemberLook
from outlast._internal.results.history.history import NodeContent
from outlast._internal.systems.etcd import member

MARGIN_S: Final = 5.0
RELINK_S: Final = 5.0
"""How long a peer connection can be silent before a member closes it and reconnects, in seconds.

The timing profile does not change this timeout. Source: ``DefaultConnReadTimeout`` in etcd's
server/etcdserver/api/rafthttp/peer.go.
"""

KEY_TIMEOUT_S: Final = 8.0
"""The timeout for reading or writing a key, in seconds.

It is longer than etcd's default request timeout, which is 5 s plus twice the election timeout (``ReqTimeout`` in
server/config/config.go).
"""


def outage_model(spec: ClusterSpec) -> OutageModel:
    """Return the expected downtime. A follower starts an election after one to two election timeouts."""
    election_s = member.timing_of(spec, len(spec.nodes)).election_ms / 1000
    return OutageModel(
        2 * election_s + MARGIN_S,
        f"up to twice the election timeout of {election_s:g} s + {MARGIN_S:g} s",
        relink_s=RELINK_S,
    )


class EtcdCluster(ConsensusCluster):
    """An etcd cluster with one member on each host."""

    process: ClassVar[str] = member.PROCESS
    port: ClassVar[int] = member.CLIENT_PORT

    def __init__(self, lab: Lab, spec: ClusterSpec, credentials: Credentials) -> None:
        super().__init__(lab, spec, credentials, outage_model(spec))
        self._names: dict[str, str] = {}

    async def ask(self, node: NodeSpec) -> MemberLook:
        """Return a member's status. If it reports a leader id that is not cached, first fetch all members' ids."""
        status = await member.status(self.lab, node, LOOK_TIMEOUT_S)
        if status.leader not in ("0", *self._names):
            for peer in self.spec.nodes:
                if self.lab.hosts[peer.name].is_on:
                    with contextlib.suppress(OSError):
                        self._names[(await member.status(self.lab, peer, LOOK_TIMEOUT_S)).id] = peer.name
        leader = "" if status.leader == "0" else self._names.get(status.leader, f"member {status.leader}")
        state = "leader" if leader == node.name else "follower" if leader else "candidate"
        trouble = status.errors or ("" if leader else "no known leader")
        return MemberLook(leader, status.term, status.index, status.applied, state, trouble)

    async def with_tool_settings(self, host: Host, command: Program) -> Program:
        """Point etcdctl at this cluster."""
        return member.with_etcdctl_settings(host, self.spec.nodes, command)

    async def start_server(self, node: NodeSpec) -> None:
        """Start etcd."""
        spec = self.spec
        await member.start_member(
            self.lab.hosts[node.name],
            spec.nodes,
            member.member_options(spec, len(spec.nodes)),
            program=member.etcd_of(spec),
        )

    async def transfer(self, leader: NodeSpec, target: NodeSpec) -> None:
        """Ask the leader to transfer leadership to ``target``."""
        to = await member.status(self.lab, target, LOOK_TIMEOUT_S)
        answer = await self._request(leader, "/v3/maintenance/transfer-leadership", {"targetID": to.id}, 10.0)
        if answer.status != 200:
            raise ClusterError(f"{leader.name} refused to transfer leadership: {answer.status} {answer.body}")

    async def takes_writes(self) -> str:
        """Return why the cluster cannot accept writes, or "" if it can.

        The test is a linearizable read, which needs a leader that a majority confirms.
        """
        try:
            await member.get(self.lab, self.spec.nodes, "outlast", LOOK_TIMEOUT_S)
        except ConnectionError as error:
            return str(error)
        return ""

    async def content(self, node: str, position: int) -> NodeContent | None:
        """Return etcd's own hash of a member's current data.

        Return None if the member is unreachable or has not yet applied ``position``.
        """
        try:
            status = await member.status(self.lab, self.node(node), LOOK_TIMEOUT_S)
            if status.applied < position:
                return None
            answer = await self._request(self.node(node), "/v3/maintenance/hash", {}, 10.0)
        except OSError:
            return None
        if answer.status != 200:
            return None
        return NodeContent(
            node,
            status.applied,
            {"keys": f"{answer.field('hash')} at revision {status.revision}"},
            {"keys": status.revision},
        )

    async def put_key(self, node: str, key: str, value: str) -> None:
        """Write a key through a member, which forwards the request to the leader."""
        await self._key_request(node, "/v3/kv/put", {"key": _code(key), "value": _code(value)})

    async def get_key(self, node: str, key: str) -> str | None:
        """Read a key linearizably through a member. Return None if it does not exist."""
        pairs = (await self._key_request(node, "/v3/kv/range", {"key": _code(key)})).field("kvs")
        return (
            base64.b64decode(str(pairs[0].get("value", ""))).decode()
            if isinstance(pairs, list) and pairs
            else None
        )

    def routes(self) -> tuple[RouteView, ...]:
        """Return how the log and key-value workloads reach the cluster: both use the members' client addresses."""
        addresses = ",".join(f"{node.address}:{member.CLIENT_PORT}" for node in self.spec.nodes)
        return tuple(RouteView(name, "etcd", addresses, None) for name in ("log-primary", "kv-primary"))

    async def _key_request(self, node: str, path: str, body: object) -> http.Answer:
        try:
            answer = await self._request(self.node(node), path, body, KEY_TIMEOUT_S)
        except OSError as error:
            raise ClusterError(f"{node} did not respond within {KEY_TIMEOUT_S:g} s: {error}") from error
        if answer.status != 200:
            raise ClusterError(f"{node} returned HTTP {answer.status}: {answer.field('error')}")
        return answer

    async def _request(self, node: NodeSpec, path: str, body: object, timeout_s: float) -> http.Answer:
        address = (node.address, member.CLIENT_PORT)
        return await http.request(
            http.Secured(self.lab), address, "POST", path, timeout_s=timeout_s, body=body
        )


def _code(text: str) -> str:
    return base64.b64encode(text.encode()).decode()
