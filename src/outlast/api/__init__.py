"""Clusters for Python programs and tests. See docs/guides/pytest.md."""

from outlast._internal.frontends.api import Cluster as Cluster
from outlast._internal.frontends.api import DsnCluster as DsnCluster
from outlast._internal.frontends.api import Injected as Injected
from outlast._internal.frontends.api import Limits as Limits
from outlast._internal.frontends.api import OwnCluster as OwnCluster
from outlast._internal.frontends.api import Recorded as Recorded
from outlast._internal.frontends.api import Recording as Recording
from outlast._internal.frontends.api import attached as attached
from outlast._internal.frontends.api import cluster as cluster
from outlast.moved import keep_released_names

FoundCluster = DsnCluster
"""The name of ``DsnCluster`` in earlier releases."""

keep_released_names(__name__)
