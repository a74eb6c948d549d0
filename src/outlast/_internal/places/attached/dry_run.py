"""Describes what a drill would do to an attached cluster.

This may start Outlast's agent on the cluster's machines to inspect them, but it changes nothing.
"""

from __future__ import annotations

import shlex
from collections.abc import Sequence

from outlast._internal.base.config import DrillSpec
from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.faults.registry import fault
from outlast._internal.drill.faults.targets import resolve
from outlast._internal.drill.run.plan import PlannedInjection, make_plan, step_rng
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.safety import adapted
from outlast._internal.places.attached.attachment import amended
from outlast._internal.places.attached.candidates import HINT, NoCandidateError
from outlast._internal.places.attached.consumer_warnings import consumer_caveats
from outlast._internal.places.attached.faults.guard import GuardedFault
from outlast._internal.places.attached.faults.steps import actions_of
from outlast._internal.places.attached.guarded import AttachedCluster, attached_cluster
from outlast._internal.places.attached.machines import HERE
from outlast._internal.places.attached.side_effects import refuse_side_effects
from outlast._internal.places.attached.spec import GRANTS, REBUILDS
from outlast._internal.places.attached.tour_actions import may_diverge, spelled_out, tour_obstacle
from outlast._internal.places.attached.watchdog_resets import reset_warnings
from outlast._internal.results.history.history import means


async def dry_run(
    cluster: Cluster, plan: Sequence[PlannedInjection], seed: int, drill: DrillSpec | None = None
) -> list[str]:
    """Return lines that describe each step with its current targets, and the permissions that are missing.

    If ``drill`` is a step of the tour, the lines describe everything that it may do.

    Raises ConfigError if the cluster is not an attached one, and whatever preparing the faults raises.
    """
    if not isinstance(cluster, AttachedCluster):
        raise ConfigError("this option applies only to attached clusters", key="--dry-run")
    needed = ["load"]
    if drill and drill.tour:
        if obstacle := tour_obstacle(drill, cluster.attached):
            raise ConfigError(obstacle, file=f"drill {drill.name}", key="tour")
        plan = make_plan(spelled_out(drill, cluster.attached))
        needed += [REBUILDS] if may_diverge(drill.tour) else []
    needed += [step.fault if step.fault in GRANTS else f"faults={step.fault}" for step in plan]
    missing = [grant for grant in dict.fromkeys(needed) if not cluster.attached.allows(grant)]
    cluster = attached_cluster(
        cluster.lab, cluster.spec, amended(cluster.attached, allow=[*cluster.attached.allow, *needed])
    )
    await refuse_side_effects(cluster)
    lines, machines = [GRANTS["load"]], cluster.machines
    lines += [f"warning: {caveat}" for caveat in await consumer_caveats(cluster)]
    try:
        if cluster.attached.faults:
            await machines.open(recover=False)
            lines += [
                f"agent on {name}: {shlex.join(access.command([access.python]))}"
                for name, access in machines.access.items()
                if name != HERE
            ]
        for place, step in enumerate(plan):
            kind, rng = adapted(fault(step.fault), cluster), step_rng(seed, place)
            if isinstance(kind, GuardedFault):
                await kind.check_lifelines(step.on, step.params)
            targets = await resolve(step.on, cluster, rng)
            try:
                injection = await kind.prepare(cluster, targets, step.params, rng)
            except NoCandidateError as refusal:
                warnings = await reset_warnings(cluster, step.fault, targets, step.params)
                message = "\n".join([refusal.message, *(f"warning: {line}" for line in warnings)])
                raise NoCandidateError(message, refusal.hint or HINT) from None
            warnings = await reset_warnings(cluster, step.fault, injection.targets, step.params)
            steps = [line for action in actions_of(injection) for line in action.lines()]
            steps = steps or [*means(injection.details)] or [kind.about]
            lines += [
                f"at {step.at_s:g} s: {step.fault} on {', '.join(injection.targets)}",
                *(f"  {line}" for line in steps),
                *(f"  warning: {line}" for line in warnings),
            ]
    finally:
        await machines.close()
    return lines + [
        f"not allowed yet; to allow it, run: outlast attach {cluster.lab.name} --allow {grant}"
        for grant in missing
    ]
