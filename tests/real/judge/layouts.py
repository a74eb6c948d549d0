"""The layouts, and a built cluster with its collected copy."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from judge.cluster import RealCluster
from judge.command import OutlastCommand
from judge.patroni import DebianCluster, HardenedCluster, PlainCluster
from judge.pg_auto_failover import AutoFailoverCluster
from judge.repmgr import RepmgrCluster
from judge.site import new_site
from judge.traces import snapshot

CLUSTERS = {
    "debian": DebianCluster,
    "plain": PlainCluster,
    "hardened": HardenedCluster,
    "repmgr": RepmgrCluster,
    "pgaf": AutoFailoverCluster,
}


@dataclass
class Production:
    """A real cluster, and the copy that was collected when it was new.

    Attributes:
        changes: What differed on the hosts after the collection.
        starts: The error of each lab that was started from the copy so far, or an empty string.
    """

    cluster: RealCluster
    outlast: OutlastCommand
    copy: Path
    collect_s: float
    changes: list[str]
    starts: list[str] = field(default_factory=list)


@contextmanager
def new_production(layout: str, directory: Path) -> Iterator[Production]:
    with new_site(CLUSTERS[layout].hosts) as site:
        cluster = CLUSTERS[layout](site)
        cluster.build()
        yield collected(cluster, OutlastCommand(directory))


def collected(cluster: RealCluster, outlast: OutlastCommand) -> Production:
    before = snapshot(cluster)
    start = time.monotonic()
    copy = outlast.collect(cluster.site, "prod")
    collect_s = time.monotonic() - start
    return Production(cluster, outlast, copy, collect_s, sorted(before ^ snapshot(cluster)))
