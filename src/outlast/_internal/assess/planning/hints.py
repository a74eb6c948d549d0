"""Decides whether a hint may recommend an ``outlast assess`` command."""

from __future__ import annotations

import shlex
from collections.abc import Sequence

from outlast._internal.assess.sources.own_files import own_files
from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.errors import OutlastError
from outlast._internal.base.extras import MissingExtraError
from outlast._internal.deployment.discovery.unreviewable import NextStep
from outlast._internal.deployment.stack.clusters import UserClusters
from outlast._internal.lab.interfaces.registry import system


def is_workable(
    sources: Sequence[str],
    *,
    compose: Sequence[str] = (),
    cluster: str | None = None,
    translate: bool = False,
) -> bool:
    """Return whether the planner accepts these files, without starting, fetching or contacting anything.

    A program that this machine lacks is no obstacle, because the command says how to install it.
    """
    try:
        if compose:
            from outlast._internal.assess.compose.early_refusal import seems_isolable

            return seems_isolable(compose)
        _planned_spec(sources, own_files(sources), cluster, translate=translate)
    except MissingExtraError:
        return True
    except OutlastError:
        return False
    return True


def other_ways(sources: Sequence[str], cluster: str | None) -> list[NextStep]:
    """Return the workable commands that test a cluster without running its files on the lab's own hosts."""
    found = own_files(sources)
    if found is None or not found.clusters:
        return []
    steps = []
    projects = list({member.project for member in found.chosen(cluster).members if member.project})
    if len(projects) == 1 and is_workable((), compose=projects):
        command = shlex.join(["outlast", "assess", "--compose", *projects])
        steps.append(NextStep("to test a scratch copy with your own images and entrypoints", command))
    if _translation_runs_here(found, cluster):
        choice = ["--cluster", cluster] if cluster else []
        command = shlex.join(["outlast", "assess", *sources, *choice, "--translate"])
        steps.append(NextStep("to test only the settings, in a lab that Outlast configures", command))
    return steps


def _translation_runs_here(found: UserClusters, cluster: str | None) -> bool:
    """Return whether a translation can be planned, and does not lack a program too."""
    try:
        spec = _planned_spec(found.arguments, found, cluster, translate=True)
        return system(spec.system).unavailable_reason(spec) is None
    except OutlastError:
        return False


def _planned_spec(
    sources: Sequence[str], found: UserClusters | None, cluster: str | None, *, translate: bool
) -> ClusterSpec:
    # Imported here, because most reviews need no hint, and these modules would slow them by half.
    from outlast._internal.assess.plan import spec_to_run
    from outlast._internal.assess.sources.assessed import assessed_files
    from outlast._internal.lab.clusters.lifecycle import check_spec
    from outlast._internal.translate.evidence import ImportOptions

    subject = assessed_files(sources, found, ImportOptions(cluster=cluster), translate=translate)
    check_spec(spec := spec_to_run(subject.spec))
    return spec
