"""Describes the user's configuration files as a ClusterSpec for the simulator. Labs run the files themselves."""

from __future__ import annotations

from dataclasses import replace

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.places.as_written.reading.effective import deployed_cluster
from outlast._internal.places.as_written.reading.reader import stack_of


def simulated_spec(spec: ClusterSpec) -> ClusterSpec:
    """Return the cluster's effective settings for the simulator. ``differences`` lists what it approximates."""
    model = deployed_cluster(spec, stack_of(spec)).simulated_spec()
    # The lab's Patroni may read the mode differently from the user's, which the lab's own differences report.
    if model.sync != spec.sync:
        model = replace(model, sync=spec.sync, sync_strict=None, sync_standbys=1)
    return replace(model, name=spec.name, version=spec.version)
