"""Implements ``outlast assess --in-place``, ``--compose`` and ``--kubernetes``.

These modes test a cluster that was built by the user's own tools, instead of an Outlast lab.
"""

from __future__ import annotations

import contextlib
import math
import shutil
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Final

import click
from click.core import ParameterSource

from outlast._internal.assess.assessor import AssessmentRequest, Assessor
from outlast._internal.assess.attached.place import AttachedPlace, PlaceRequest
from outlast._internal.assess.report.plan import print_plan
from outlast._internal.assess.selection import FailureSelection
from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.base.secrets import redacted_command
from outlast._internal.frontends.cli.assess.labs import is_budget_stated, show_plan
from outlast._internal.frontends.cli.assess.options import AssessOptions
from outlast._internal.frontends.cli.assess.table import AssessProgress
from outlast._internal.frontends.cli.confirmation import can_ask, confirm
from outlast._internal.frontends.cli.console import ERR
from outlast._internal.frontends.cli.failure import INTERRUPTED
from outlast._internal.frontends.cli.options import given
from outlast._internal.frontends.cli.output import warn
from outlast._internal.frontends.cli.results.assessments import show_assessment
from outlast._internal.lab.hosts.state import new_run_folder
from outlast._internal.results.history.assessment import RecoveryObjectives
from outlast._internal.results.history.assessment_plan import AssessmentPlan
from outlast._internal.results.history.assessment_store import FILE

_ANYWHERE: Final = (
    *("sources", "rto", "rpo", "budget", "only", "accept", "dry_run", "no_simulate", "ignore"),
    *("html_file", "junit_file", "seed", "as_json"),
)
_OWN_OPTIONS: Final = {
    "--in-place": ("in_place", "yes", "resume"),
    "--compose": ("compose", "allow_network", "accept_differences", "sets"),
    "--kubernetes": ("kubernetes", "allow", "accept_differences", "cluster", "sets"),
}


async def assess_at_place(
    sources: tuple[str, ...], options: AssessOptions, objectives: RecoveryObjectives
) -> int:
    """Assess the user's running cluster or a temporary copy of it, print the result, and return the exit status."""
    _check_options(sources, options)
    progress, store = AssessProgress(), new_run_folder("assess")
    wanted = PlaceRequest(
        store=store,
        command=_command(sources, options),
        progress=progress,
        rto_s=options.rto,
        only=options.only,
        ignore=options.ignore,
        dry_run=options.dry_run,
        accept_differences=options.accept_differences,
        allow_network=options.allow_network,
        settings=options.sets,
    )
    try:
        async with _opened(sources, options, wanted) as place:
            request = _request(place, options, objectives, progress)
            plan = place.remaining(Assessor(request, progress).plan())
            for warning in place.subject.warnings:
                warn(warning)
            if options.dry_run:
                return show_plan(plan, as_json=options.as_json)
            if options.in_place:
                await _ask(plan, sources[0], options)
            await place.start()
            # Starting a copy can reveal more about how it differs from the user's files.
            request = _request(place, options, objectives, progress)
            assessor = Assessor(replace(request, started_ns=now_ns()), progress)
            async with progress.table(assessor, None):
                assessment = await assessor.run(store, None, None)
    finally:
        if not (store / FILE).exists():
            shutil.rmtree(store, ignore_errors=True)
    code = show_assessment(
        assessment,
        html_file=options.html_file,
        junit_file=options.junit_file,
        as_json=options.as_json,
        brief=True,
    )
    return INTERRUPTED if assessment.ended == "interrupted" else code


def _check_options(sources: tuple[str, ...], options: AssessOptions) -> None:
    context = click.get_current_context()
    if options.in_place:
        mode = "--in-place"
    elif options.compose:
        mode = "--compose"
    else:
        mode = "--kubernetes"
    for option in context.command.params:
        is_given = context.get_parameter_source(option.name or "") is ParameterSource.COMMANDLINE
        is_known = option.name in (*_ANYWHERE, *_OWN_OPTIONS[mode])
        if is_given and not is_known and option.expose_value:
            raise ConfigError(f"cannot be combined with {mode}", key=option.opts[0], hint="omit one of them")
    if options.compose and sources:
        raise ConfigError("takes no other sources", key=mode, hint="repeat --compose for each Compose file")
    if options.in_place and len(sources) != 1:
        raise ConfigError("takes only the name of one attached cluster", key=mode)
    if options.in_place and not (options.dry_run or options.yes or can_ask()):
        raise ConfigError(
            "breaks your cluster, and there is no terminal on which to ask you",
            key=mode,
            hint="read the plan with --dry-run, and then add --yes",
        )


def _opened(
    sources: tuple[str, ...], options: AssessOptions, wanted: PlaceRequest
) -> contextlib.AbstractAsyncContextManager[AttachedPlace]:
    if options.in_place:
        # Each mode's modules are imported only when needed, because they are slow to load.
        from outlast._internal.assess.attached.in_place import in_place

        return in_place(sources[0], wanted, resume=options.resume)
    if options.kubernetes is not None:
        from outlast._internal.assess.kubernetes.manifest import UserManifest
        from outlast._internal.assess.kubernetes.scratch_place import scratch_place

        return scratch_place(
            UserManifest.read(sources, options.cluster), options.kubernetes, options.allow, wanted
        )
    from outlast._internal.assess.compose.place import compose_place

    return compose_place([Path(file) for file in options.compose], wanted)


def _command(sources: tuple[str, ...], options: AssessOptions) -> list[str]:
    """Return the base command line for repeating this assessment. It omits ``--yes``, so that a repeat asks again."""
    where = [*sources, "--in-place"] if options.in_place else sources
    stated = given(
        ("--kubernetes", options.kubernetes),
        ("--cluster", options.cluster),
        *(("--compose", file) for file in options.compose),
        ("--rto", f"{options.rto:g}s" if options.rto else None),
        ("--rpo", options.rpo),
        ("--ignore", ",".join(options.ignore) or None),
        *(("--set", setting) for setting in options.sets),
    )
    network = ["--allow-network"] if options.allow_network else []
    return ["outlast", "assess", *where, *stated, *network, *options.lab_words()]


def _request(
    place: AttachedPlace, options: AssessOptions, objectives: RecoveryObjectives, progress: AssessProgress
) -> AssessmentRequest:
    stated = given(
        ("--budget", f"{options.budget:g}s" if is_budget_stated() else None),
        ("--only", ",".join(options.only) or None),
        ("--accept", ",".join(options.accept) or None),
        ("--seed", str(options.seed)),
    )
    return AssessmentRequest(
        spec=place.subject.spec,
        seed=options.seed,
        replay=redacted_command([*place.request.command, *stated]),
        objectives=objectives,
        budget_s=options.budget if is_budget_stated() else math.inf,
        sources=place.subject.sources,
        warnings=place.subject.warnings,
        changes=place.subject.changes,
        selection=FailureSelection(only=options.only, accepted=options.accept),
        on_verdict=partial(progress.show_verdict, as_json=options.as_json),
        place=place,
    )


async def _ask(plan: AssessmentPlan, name: str, options: AssessOptions) -> None:
    """Print the plan, and raise UnavailableError unless the user agrees or gave ``--yes``."""
    # Omit the list of untested failures, which would push the plan off the screen.
    print_plan(ERR, replace(plan, not_tested=()))
    question = f"these failures interrupt {name}, and can lose commits. One without a verdict is repeated once. Start?"
    if not options.yes and not await confirm(question):
        raise UnavailableError(f"you did not confirm the plan, so {name} was not touched")
