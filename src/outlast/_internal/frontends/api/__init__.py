"""Clusters for Python programs and tests: ``with outlast.cluster("patroni") as c``.

These are synchronous wrappers around Outlast's asynchronous code, which runs in a background thread
(``loop_thread``). See docs/guides/pytest.md.
"""

from outlast._internal.frontends.api.base import ClusterHandle as Cluster
from outlast._internal.frontends.api.base import Limits
from outlast._internal.frontends.api.dsn_cluster import DsnCluster
from outlast._internal.frontends.api.factory import attached, cluster
from outlast._internal.frontends.api.lab_cluster import Injected, OwnCluster
from outlast._internal.frontends.api.recording import Recorded, Recording

__all__ = [
    "Cluster",
    "DsnCluster",
    "Injected",
    "Limits",
    "OwnCluster",
    "Recorded",
    "Recording",
    "attached",
    "cluster",
]
