"""Chooses the cluster for one drill and plans the drill on it, for ``drill``, ``campaign`` and ``matrix`` alike."""

from __future__ import annotations

from outlast.clusters import lookup
from outlast.config import ClusterSpec, DrillSpec, load_cluster
from outlast.config._data_paths import require_loaded
from outlast.registry import default_system
from outlast.routes.registry import with_route
from outlast.run.preflight import preflight
from outlast.run.prepare import PlannedDrill, plan_drill
from outlast.run.request import RunRequest


def requested_cluster(drill: DrillSpec, request: RunRequest) -> ClusterSpec:
    """Return the spec of the ``--lab`` cluster, or else of the cluster that the user and the drill request.

    Raises ConfigError.
    """
    if request.lab is not None:
        running = lookup.attach(request.lab, lookup.LOOK).spec
        require_loaded(drill.cluster.settings, running)
        return running
    source = request.system or drill.cluster.preset or default_system()
    return load_cluster(source, request.cluster_overrides, needs=drill.cluster)


def plan_requested(drill: DrillSpec, request: RunRequest) -> tuple[PlannedDrill, ClusterSpec]:
    """Return a drill's plan, and its cluster with the proxies that its route needs.

    Raises ConfigError if the drill is invalid for any cluster, and UnavailableError if it cannot run on this
    one.
    """
    spec = requested_cluster(drill, request)
    if request.lab is None:
        spec = with_route(spec, drill.route)
    planned = plan_drill(drill, spec)
    preflight(planned, spec, is_up=request.lab is not None)
    return planned, spec
