"""The server parameters and failover timing of a plain streaming replication cluster.

Such a cluster has no manager, so Outlast simulates an operator who probes the primary and promotes a standby.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec
from outlast._internal.lab.interfaces.base import OutageModel
from outlast._internal.postgres.section import POSTGRESQL
from outlast._internal.postgres.servers import settings as servers
from outlast._internal.postgres.servers.settings import eligible as eligible
from outlast._internal.systems.streaming.promotion import synchronous_standby_names

MARGIN_S: Final = 5.0
"""The seconds allowed for fencing, promotion and client reconnection, in addition to the detection time."""


@dataclass(frozen=True, slots=True)
class OperatorPace:
    """The timing of the simulated operator, who probes the primary and promotes a standby when the primary fails.

    Attributes:
        look_s: The interval between probes.
        bad_looks: The number of consecutive failed probes after which the operator acts.
        silence_s: The default for ``wal_sender_timeout`` and ``wal_receiver_timeout``. It limits how long a
            server reports a dead peer as connected.
    """

    look_s: float
    bad_looks: int
    silence_s: float


PACES: Final[Mapping[str, OperatorPace]] = {
    "default": OperatorPace(5.0, 2, 5.0),
    "fast": OperatorPace(1.0, 2, 2.0),
}


def _silence_s(spec: ClusterSpec) -> float:
    """Return how long a standby may still report a lost primary as connected."""
    stated = str(POSTGRESQL.of(spec).parameters.get("wal_receiver_timeout", ""))
    match = re.fullmatch(r"([0-9]+) *(ms|s|min|)", stated)
    stated_s = int(match[1]) * {"s": 1.0, "min": 60.0}.get(match[2], 0.001) if match else 0.0
    return max(stated_s, PACES[spec.profile].silence_s)


def outage_model(spec: ClusterSpec) -> OutageModel:
    """Return the expected downtime: the time to detect a failure, plus a margin for the failover."""
    pace = PACES[spec.profile]
    seen_s = pace.look_s * (pace.bad_looks + 1) + _silence_s(spec)
    return OutageModel(
        seen_s + MARGIN_S,
        f"{seen_s:g} s for the simulated operator to detect the failure ({pace.bad_looks} failed probes, "
        f"{pace.look_s:g} s apart) + {MARGIN_S:g} s",
    )


def candidates(spec: ClusterSpec, primary: str) -> dict[str, int]:
    """Return the standbys that may be promoted automatically, with their priorities, highest first.

    A node with priority 0 is excluded.
    """
    names = eligible(spec, primary)
    ranks = {
        node.name: node.priority or 1 for node in spec.nodes if node.name in names and node.priority != 0
    }
    return dict(sorted(ranks.items(), key=lambda rank: -rank[1]))


def parameters(spec: ClusterSpec, node: NodeSpec, waits_for: Iterable[str]) -> dict[str, str]:
    """Return a node's PostgreSQL parameters.

    Args:
        waits_for: The standbys that are synchronous while this node is the primary.
    """
    silence = f"{int(PACES[spec.profile].silence_s * 1000)}ms"
    return {
        "wal_sender_timeout": silence,
        "wal_receiver_timeout": silence,
        **servers.own_parameters(spec, node),
        "synchronous_standby_names": synchronous_standby_names(spec.sync, waits_for, spec.sync_standbys),
    }
