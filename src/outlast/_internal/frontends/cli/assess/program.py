"""The part of ``outlast assess`` that tests the user's program."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

import click
from click.core import ParameterSource

from outlast._internal.assess.assessor import AssessmentRequest
from outlast._internal.assess.selection import FailureSelection
from outlast._internal.assess.sources.attached_argument import attached_by
from outlast._internal.base.config import ClusterSpec, DrillSpec, load_cluster, split_overrides
from outlast._internal.base.config.imported import require_own_manager
from outlast._internal.base.config.loader import PRESETS, load_drill_to_run
from outlast._internal.base.config.overrides import parse_override
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.secrets import redacted_command
from outlast._internal.drill.run.prepare import check_workloads, plan_drill
from outlast._internal.frontends.cli.assess.labs import is_budget_stated, run_in_labs
from outlast._internal.frontends.cli.assess.options import AssessOptions
from outlast._internal.frontends.cli.experiments.program_overrides import with_program
from outlast._internal.frontends.cli.options import given
from outlast._internal.lab.interfaces.assessment import AssessedProgram
from outlast._internal.places.as_written.reading.arguments import is_cluster_file
from outlast._internal.postgres.failures.for_programs import ProgramCatalog
from outlast._internal.results.history.assessment import RecoveryObjectives

DEFAULT_CLUSTER: Final = "managed"
_HONOURED: Final = (
    *("sources", "setup", "http", "rto", "rpo", "budget", "only", "accept", "dry_run", "no_simulate"),
    *("html_file", "junit_file", "profile", "sets", "accept_differences", "jobs", "seed", "as_json"),
)
_TEMPLATE: Final = "switchover"
"""The built-in drill that serves as a template for the program's workload.

Any drill would do, because only its workload is used.
"""
_PARAMETERS: Final = ("workload", "command")
_DEFAULTS: Final = (
    "workload.command.unassisted=true",
    "workload.command.private_directory=true",
    "workload.command.learn=15s",
)


async def assess_program(
    sources: tuple[str, ...],
    program: Sequence[str],
    options: AssessOptions,
    objectives: RecoveryObjectives,
    started_ns: int,
) -> int:
    """Run the assessment and print it. Return the exit status."""
    _check_options()
    for_cluster, for_program = split_overrides(options.overrides())
    spec = _cluster(sources, for_cluster)
    template = _template(program, options, for_program)
    check_workloads(plan_drill(template, None).drill, spec)
    catalog = ProgramCatalog(spec, template)
    request = AssessmentRequest(
        spec=spec,
        seed=options.seed,
        replay=_replay(sources, program, options),
        objectives=objectives,
        budget_s=options.budget,
        simulate=False,
        sources=sources,
        started_ns=started_ns,
        review=(),
        selection=FailureSelection(only=options.only, accepted=options.accept),
        may_run_over=not is_budget_stated(),
        program=AssessedProgram(
            redacted_command(program), tuple(catalog.failures()), tuple(catalog.untested())
        ),
    )
    return await run_in_labs(request, options)


def _check_options() -> None:
    context = click.get_current_context()
    for option in context.command.params:
        is_given = context.get_parameter_source(option.name or "") is ParameterSource.COMMANDLINE
        if is_given and option.expose_value and option.name not in _HONOURED:
            raise ConfigError(
                "cannot be combined with a program after --",
                key=option.opts[0],
                hint="a program is assessed in labs on this machine, on a preset or a cluster file",
            )


def _cluster(sources: Sequence[str], overrides: Sequence[str]) -> ClusterSpec:
    source = sources[0] if sources else DEFAULT_CLUSTER
    refusal = ConfigError(
        f"a program is assessed on one preset or cluster file, not on {' '.join(sources)}",
        hint="'outlast ls presets' lists the presets, and 'outlast import' makes a cluster file. For your own files as "
        "written, run outlast drill NAME --system DIR -- PROGRAM",
    )
    if sources[1:] or (sources and attached_by(source)) or not (source in PRESETS or is_cluster_file(source)):
        raise refusal
    spec = load_cluster(source, overrides)
    if spec.traits.runs_user_files:
        raise refusal
    if spec.runtime != "netns":
        raise ConfigError("a program is assessed only with the netns runtime", key="runtime")
    require_own_manager(spec)
    return spec


def _template(program: Sequence[str], options: AssessOptions, overrides: Sequence[str]) -> DrillSpec:
    """Return a drill whose workload is the user's program, with an empty ``checks`` section. Raises ConfigError."""
    for override in map(parse_override, overrides):
        if override.path[:2] != _PARAMETERS:
            raise ConfigError(
                "an assessment chooses its own drills",
                key=f"--set {'.'.join(override.path)}",
                hint="set the cluster's keys or workload.command.NAME; for the clients' route, set client_route",
            )
    stated = with_program(_TEMPLATE, program, options.setup, [*_DEFAULTS, *overrides], options.http)
    drill = load_drill_to_run(_TEMPLATE, stated)
    if any(load.params["unassisted"] is not True for load in drill.workload.values()):
        raise ConfigError(
            "an assessment never assists the program",
            key="--set workload.command.unassisted",
            hint="if production sets it, add --set workload.command.env.PGTARGETSESSIONATTRS=read-write",
        )
    return replace(drill, checks={})


def _replay(sources: Sequence[str], program: Sequence[str], options: AssessOptions) -> str:
    stated = given(
        *(("--setup", command) for command in options.setup),
        *(("--http", url) for url in options.http),
        ("--rto", f"{options.rto:g}s" if options.rto else None),
        ("--rpo", options.rpo),
        ("--budget", f"{options.budget:g}s" if is_budget_stated() else None),
        ("--only", ",".join(options.only) or None),
        ("--accept", ",".join(options.accept) or None),
    )
    return redacted_command(["outlast", "assess", *sources, *stated, *options.words(), "--", *program])
