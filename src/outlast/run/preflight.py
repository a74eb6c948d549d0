"""Refuses a drill before its lab is started, for everything that can be known without one.

``validate``, ``drill``, suites, matrices, campaigns and chaos all call ``preflight``. It prepares the drill on a
cluster that has not been started, with the code that prepares it on the running one, so the two cannot disagree.
"""

from __future__ import annotations

from dataclasses import replace

from outlast.clusters import lifecycle
from outlast.clusters.unstarted import unstarted
from outlast.config import ClusterSpec, check_targets
from outlast.errors import ConfigError
from outlast.faults.base import Mechanism
from outlast.faults.registry import fault
from outlast.run.load import CLIENT_HOST
from outlast.run.prepare import PlannedDrill, check_workloads, prepare_drill
from outlast.systems.base import HasServers
from outlast.systems.registry import system


def preflight(planned: PlannedDrill, spec: ClusterSpec, *, is_up: bool = False) -> None:
    """Raise an error if the drill cannot run on a lab of this spec. Nothing is started.

    Raises UnavailableError for what this cluster or machine cannot do, which a suite or matrix skips, and ConfigError
    for what is wrong on any cluster. is_up: the lab is running already, so ``prepare_drill`` will ask it the rest.
    """
    check_targets(planned.drill, spec)
    if not planned.drill.workload:
        hint = "add 'workload: append' to the file, or pass your own program after --"
        raise ConfigError("a drill needs a workload", file=f"drill {planned.drill.name}", hint=hint)
    check_workloads(planned.drill, spec)
    if is_up:
        return
    lifecycle.check_spec(spec)
    upgrades = any(fault(step.fault).mechanism is Mechanism.UPGRADE for step in planned.plan)
    if upgrades and not system(spec.system).is_installed(spec):
        # Bring-up offers to fetch the missing server. Only then can the versions be compared.
        planned = replace(planned, drill=replace(planned.drill, timeline=()), plan=())
    cluster = unstarted(spec, CLIENT_HOST)
    # The members of a consensus group elect their first leader themselves.
    first_primary = spec.primary().name if isinstance(cluster, HasServers) else None
    prepare_drill(planned, cluster, first_primary=first_primary)
