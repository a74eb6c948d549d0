"""Clusters for Python programs and tests: ``with outlast.cluster("patroni") as c``.

These are synchronous wrappers around Outlast's asynchronous code, which runs in a background thread
(``loop_thread``). See docs/guides/pytest.md.
"""

from outlast.api.base import ClusterHandle as Cluster
from outlast.api.base import Limits
from outlast.api.dsn_cluster import DsnCluster
from outlast.api.factory import attached, cluster
from outlast.api.lab_cluster import Injected, OwnCluster
from outlast.api.recording import Recorded, Recording

FoundCluster = DsnCluster
"""An alias of ``DsnCluster``, kept for compatibility with earlier releases."""

__all__ = [
    "Cluster",
    "DsnCluster",
    "FoundCluster",
    "Injected",
    "Limits",
    "OwnCluster",
    "Recorded",
    "Recording",
    "attached",
    "cluster",
]
