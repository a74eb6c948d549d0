"""A raftlog member's configuration file and expected downtime. raftlog/config.py describes each key."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec
from outlast._internal.lab.interfaces.base import OutageModel

KAFKA_PORT: Final = 9092
PUBLISHED_PORT: Final = 9093
"""The Kafka port for clients outside the lab.

The listener on this port advertises each member as 127.0.0.1 with the port that is forwarded to that member.
"""

PEER_PORT: Final = 9192
ADMIN_PORT: Final = 8092
PROCESS: Final = "raftlog"
CONFIG: Final = "node.toml"
LOG: Final = "log/raftlog.log"
NO_FSYNC: Final = "RAFTLOG_UNSAFE_NO_FSYNC"

PROFILES: Final = {"default": "default", "fast": "tuned"}
ELECTION_S: Final = {"default": 1.0, "fast": 0.4}
"""The time within which raftlog normally elects a new leader, in seconds, for each of Outlast's profiles."""

MARGIN_S: Final = 5.0


def node_ids(spec: ClusterSpec) -> dict[str, int]:
    """Return each node's id, which is its 1-based position in the spec."""
    return {node.name: number for number, node in enumerate(spec.nodes, start=1)}


def config(spec: ClusterSpec, node: NodeSpec, published: Mapping[str, int]) -> str:
    """Return a node's configuration file.

    Args:
        published: For each node, the port on this machine's loopback interface that is forwarded to it.
    """
    ids = node_ids(spec)
    lines = [
        f'cluster = "{spec.name}"',
        f"node_id = {ids[node.name]}",
        'data_dir = "data"',
        f"shards = {spec.shards}",
        "allow_plaintext = true",  # the lab's network is private, and its ports are published on loopback
        f'profile = "{PROFILES[spec.profile]}"',
    ]
    for peer in spec.nodes:
        lines += [
            "[[peers]]",
            f"id = {ids[peer.name]}",
            f'kafka = "{peer.address}:{KAFKA_PORT}"',
            f'peer = "{peer.address}:{PEER_PORT}"',
            f'admin = "{peer.address}:{ADMIN_PORT}"',
            f'published = "127.0.0.1:{published[peer.name]}"',
        ]
    lines += ["[kafka]", f'published_listen = "{node.address}:{PUBLISHED_PORT}"']
    return "\n".join(lines) + "\n"


def outage_model(spec: ClusterSpec) -> OutageModel:
    """Return the expected downtime after the loss of the leader: the election time plus a margin."""
    election_s = ELECTION_S[spec.profile]
    return OutageModel(
        election_s + MARGIN_S,
        f"{election_s:g} s to elect a new leader after the last heartbeat + {MARGIN_S:g} s",
    )
