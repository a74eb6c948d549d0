"""Refuses a drill before its lab is started, for everything that can be known without one.

``validate``, ``drill``, suites, matrices, campaigns and chaos all call ``preflight``. It prepares the drill on a
cluster that has not been started, with the code that prepares it on the running one, so the two cannot disagree.
"""

from __future__ import annotations

from dataclasses import replace

from outlast.clusters import lifecycle
from outlast.clusters.unstarted import unstarted
from outlast.config import ClusterSpec, check_targets
from outlast.config.cluster import WITHOUT_SERVERS
from outlast.errors import UnavailableError
from outlast.faults.base import Mechanism
from outlast.faults.registry import fault
from outlast.plugins.postgres.builds.chosen import postgres_of
from outlast.run.load import CLIENT_HOST
from outlast.run.prepare import PlannedDrill, check_workloads, prepare_drill


def preflight(planned: PlannedDrill, spec: ClusterSpec, *, is_up: bool = False) -> None:
    """Raise an error if the drill cannot run on a lab of this spec. Nothing is started.

    Raises UnavailableError for what this cluster or machine cannot do, which a suite or matrix skips, and ConfigError
    for what is wrong on any cluster. is_up: the lab is running already, so ``prepare_drill`` will ask it the rest.
    """
    check_targets(planned.drill, spec)
    check_workloads(planned.drill, spec)
    if is_up:
        return
    lifecycle.check_spec(spec)
    if any(fault(step.fault).mechanism is Mechanism.UPGRADE for step in planned.plan) and not _is_installed(
        spec
    ):
        # Bring-up offers to fetch the missing PostgreSQL. Only then can the versions be compared.
        planned = replace(planned, drill=replace(planned.drill, timeline=()), plan=())
    # The members of a Raft group elect their first leader themselves.
    first_primary = None if spec.system in WITHOUT_SERVERS else spec.primary().name
    prepare_drill(planned, unstarted(spec, CLIENT_HOST), first_primary=first_primary)


def _is_installed(spec: ClusterSpec) -> bool:
    try:
        postgres_of(spec)
    except UnavailableError:
        return False
    return True
