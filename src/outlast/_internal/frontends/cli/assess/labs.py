"""The part of ``outlast assess`` that runs labs."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

import click
from click.core import ParameterSource

from outlast._internal.assess.assessor import AssessmentRequest, Assessor, with_programs
from outlast._internal.assess.local_labs import local_labs
from outlast._internal.assess.report.plan import print_plan
from outlast._internal.assess.selection import FailureSelection
from outlast._internal.assess.sources.assessed import assumptions, read_assessed
from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.documents import document_of
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.secrets import redacted_command
from outlast._internal.frontends.cli.assess.options import AssessOptions
from outlast._internal.frontends.cli.assess.table import AssessProgress
from outlast._internal.frontends.cli.console import OUT
from outlast._internal.frontends.cli.differences import warn_of_differences
from outlast._internal.frontends.cli.experiments.executors import LOCAL, executors
from outlast._internal.frontends.cli.failure import INTERRUPTED
from outlast._internal.frontends.cli.options import (
    given,
)
from outlast._internal.frontends.cli.output import print_json, warn
from outlast._internal.frontends.cli.results.assessments import show_assessment
from outlast._internal.lab.hosts.state import new_run_folder
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.places.as_written.section import SYSTEM, facts_of
from outlast._internal.postgres.endpoint import endpoint_of
from outlast._internal.results.history.assessment import RecoveryObjectives
from outlast._internal.results.history.assessment_plan import AssessmentPlan
from outlast._internal.results.history.review import ReviewItem
from outlast._internal.review.next_steps import instead_of_translating, naming_next_steps
from outlast._internal.translate.evidence import ImportOptions


async def assess_in_labs(
    sources: tuple[str, ...],
    options: AssessOptions,
    objectives: RecoveryObjectives,
    review: tuple[ReviewItem, ...] | None,
    started_ns: int,
) -> int:
    """Run the assessment and print it. Return the exit status."""
    stated = ImportOptions(options.system, options.nodes, options.cluster, options.overrides())
    with naming_next_steps(sources, is_translating=True):
        subject = await read_assessed(
            sources, stated, format_=options.format_, translate=options.translate, ignore=options.ignore
        )
    if (
        subject.spec.system != SYSTEM
        and not options.translate
        and (advice := instead_of_translating(sources))
    ):
        warn(advice)
    if endpoint_of(subject.spec):
        raise ConfigError(
            "this cluster imitates a managed database, so only a program can be assessed on it",
            hint="add -- PROGRAM [ARGS…] at the end",
        )
    _warn_of_unused_options(options, subject.spec, is_reviewed=review is not None)
    # Drop the review items whose rules are turned off with --set stack.ignore.
    if review and subject.spec.system == SYSTEM:
        review = tuple(item for item in review if item.rule not in facts_of(subject.spec).get("ignore", ()))
    request = AssessmentRequest(
        spec=subject.spec,
        seed=options.seed,
        replay=_replay(sources, options),
        objectives=objectives,
        budget_s=options.budget,
        simulate=not options.no_simulate,
        sources=subject.sources,
        warnings=subject.warnings,
        changes=subject.changes,
        started_ns=started_ns,
        review=review,
        selection=FailureSelection(only=options.only, accepted=options.accept, skipped=options.skip),
        may_run_over=not is_budget_stated(),
    )
    return await run_in_labs(request, options)


async def run_in_labs(request: AssessmentRequest, options: AssessOptions) -> int:
    """Run an assessment, or only plan it, and print the result. Return the exit status."""
    progress, is_local = AssessProgress(), options.executor == LOCAL
    request = replace(request, on_verdict=partial(progress.show_verdict, as_json=options.as_json))
    if options.dry_run:
        return show_plan(Assessor(request, progress).plan(), as_json=options.as_json)
    if is_local:
        request = await with_programs(request, progress)
    where = local_labs(request.spec, options.jobs) if is_local else executors(options.executor, options.jobs)
    async with where as executor_for:
        assessor = Assessor(request, progress)
        for warning in request.warnings:
            warn(warning)  # warn early, so that the user can fix the input before the labs start
        warn_of_differences([request.spec])
        for line in assumptions(request.spec):
            progress(line)
        store = new_run_folder("assess")
        labs = executor_for(store / "runs")
        async with progress.table(assessor, labs):
            assessment = await assessor.run(store, labs, labs)
    code = show_assessment(
        assessment,
        html_file=options.html_file,
        junit_file=options.junit_file,
        as_json=options.as_json,
        brief=True,
    )
    return INTERRUPTED if assessment.ended == "interrupted" else code


def show_plan(plan: AssessmentPlan, *, as_json: bool) -> int:
    """Print what an assessment would run, and return the exit status."""
    if as_json:
        print_json(document_of(plan))
    else:
        print_plan(OUT, plan)
    return 0


def _warn_of_unused_options(options: AssessOptions, spec: ClusterSpec, *, is_reviewed: bool) -> None:
    """Warn if ``--ignore`` or ``--skip`` has no effect.

    Args:
        is_reviewed: Whether the files given on the command line have already been reviewed. This is False for an
            Outlast cluster file. Such a file may list configuration files, which are reviewed later.
    """
    if options.ignore and not (is_reviewed or options.sarif_file or spec.system == SYSTEM):
        warn("--ignore has no effect, because these sources have no files to review")
    if options.skip:
        standard = {failure.drill.name for failure in system(spec.system).failures(spec)}
        for name in sorted(set(options.skip) - standard):
            warn(f"--skip {name} names none of this cluster's standard failures")


def is_budget_stated() -> bool:
    """Return whether the user gave --budget."""
    return click.get_current_context().get_parameter_source("budget") is not ParameterSource.DEFAULT


def _replay(sources: tuple[str, ...], options: AssessOptions) -> str:
    stated = given(
        ("--rto", f"{options.rto:g}s" if options.rto else None),
        ("--rpo", options.rpo),
        ("--budget", f"{options.budget:g}s" if is_budget_stated() else None),
        ("--nodes", str(options.nodes) if options.nodes else None),
        ("--cluster", options.cluster),
        ("--format", options.format_),
        ("--ignore", ",".join(options.ignore) or None),
        ("--only", ",".join(options.only) or None),
        ("--accept", ",".join(options.accept) or None),
        *(("--skip", name) for name in options.skip),
    )
    flags = ["--no-simulate"] * options.no_simulate + ["--translate"] * options.translate
    return redacted_command(["outlast", "assess", *sources, *stated, *flags, *options.words()])
