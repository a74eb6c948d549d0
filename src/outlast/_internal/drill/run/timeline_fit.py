"""Checks that each entry in a drill's timeline can be executed on a cluster."""

from __future__ import annotations

from outlast._internal.base.config import DrillSpec, TimelineEntry
from outlast._internal.base.errors import UnavailableError, UnsuitableError
from outlast._internal.drill.faults.base import with_defaults
from outlast._internal.drill.faults.registry import fault
from outlast._internal.drill.faults.scope import Scope
from outlast._internal.drill.faults.target_validation import check_injection
from outlast._internal.drill.run.load import CLIENT_HOST
from outlast._internal.lab.clusters.capability_stub import unstarted
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.safety import ConfinesLoad, adapted


def check_timeline_fits(drill: DrillSpec, cluster: Cluster, first_primary: str | None) -> None:
    """Raise UnsuitableError, with the entry's key, for the first entry that cannot be executed.

    Args:
        first_primary: The primary when the workload starts, if that is known. It is used only for the
            earliest entries, because any step may change the primary.
    """
    first_s = min((entry.at_s for entry in drill.timeline), default=0.0)
    for index, entry in enumerate(drill.timeline):
        try:
            _check_entry(entry, cluster, first_primary if entry.at_s == first_s else None)
        except UnavailableError as error:
            if isinstance(error, UnsuitableError):
                reason, key = error.reason, error.key
            else:
                reason, key = error.message, "fault" if entry.fault else "action"
            raise UnsuitableError(
                reason, file=f"drill {drill.name}", key=f"timeline.{index}.{key}", hint=error.hint
            ) from error


def _check_entry(entry: TimelineEntry, cluster: Cluster, primary: str | None) -> None:
    kind = fault(entry.fault or str(entry.action))
    params, on = with_defaults(kind, entry.params), entry.on or "primary"
    if (
        CLIENT_HOST not in cluster.lab.hosts
        and not isinstance(cluster, ConfinesLoad)
        and kind.unavailable_reason(cluster) is None
        and any("client" in str(value) for value in (on, *params.values()))
    ):
        # The entry refers to the host that runs the clients, which is created only when the workload starts. So check
        # the entry against a stub cluster that includes this host.
        cluster = unstarted(cluster.spec, CLIENT_HOST)
    found = check_injection(adapted(kind, cluster), on, params, cluster, primary=primary)
    if entry.heal != "after_failover":
        return
    # With after_failover, the fault is healed as soon as the primary is not among its targets.
    if not any(kinds & Scope.PRIMARY for candidates in found for kinds in candidates.kinds):
        reason = f"{on} is not the primary, so the fault would be healed immediately"
    elif on == "all" or len(cluster.spec.nodes) == 1:
        reason = "no other node is left to take over"
    else:
        return
    raise UnsuitableError(f"after_failover: {reason}", key="heal", hint="set heal to a duration or to 'end'")
