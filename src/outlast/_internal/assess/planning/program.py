"""Reads the arguments for an assessment of the user's program."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from outlast._internal.assess.planning.arguments import AssessArguments
from outlast._internal.assess.sources.attached_argument import attached_by
from outlast._internal.base.config import ClusterSpec, DrillSpec, load_cluster, split_overrides
from outlast._internal.base.config.imported import require_own_manager
from outlast._internal.base.config.loader import PRESETS, load_drill_to_run
from outlast._internal.base.config.overrides import parse_override
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.secrets import redacted_command
from outlast._internal.drill.run.prepare import check_workloads, plan_drill
from outlast._internal.lab.interfaces.assessment import AssessedProgram
from outlast._internal.places.as_written.reading.arguments import is_cluster_file
from outlast._internal.postgres.application.overrides import with_program
from outlast._internal.postgres.failures.for_programs import ProgramCatalog
from outlast._internal.translate.assessed_cluster import AssessedCluster

DEFAULT_CLUSTER: Final = "managed"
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


def read_program(arguments: AssessArguments, rto_s: float | None) -> tuple[AssessedCluster, AssessedProgram]:
    """Return the cluster on which the program runs, and the program's failures. Raises ConfigError."""
    for_cluster, for_program = split_overrides(arguments.overrides())
    spec = _cluster(arguments.sources, for_cluster)
    template = _template(arguments, for_program)
    check_workloads(plan_drill(template, None).drill, spec)
    catalog = ProgramCatalog(spec, template, rto_s)
    program = AssessedProgram(
        redacted_command(arguments.program), tuple(catalog.failures()), tuple(catalog.untested())
    )
    return AssessedCluster(spec, (), arguments.sources, lambda _settings: ()), program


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


def _template(arguments: AssessArguments, overrides: Sequence[str]) -> DrillSpec:
    """Return a drill whose workload is the user's program, with an empty ``checks`` section. Raises ConfigError."""
    for override in map(parse_override, overrides):
        if override.path[:2] != _PARAMETERS:
            raise ConfigError(
                "an assessment chooses its own drills",
                key=f"--set {'.'.join(override.path)}",
                hint="set the cluster's keys or workload.command.NAME; for the clients' route, set client_route",
            )
    stated = with_program(
        _TEMPLATE, arguments.program, arguments.setup, [*_DEFAULTS, *overrides], arguments.http
    )
    drill = load_drill_to_run(_TEMPLATE, stated)
    if any(load.params["unassisted"] is not True for load in drill.workload.values()):
        raise ConfigError(
            "an assessment never assists the program",
            key="--set workload.command.unassisted",
            hint="if production sets it, add --set workload.command.env.PGTARGETSESSIONATTRS=read-write",
        )
    if any("control" in load.params for load in drill.workload.values()):
        raise ConfigError(
            "an assessment makes its own control run", key="workload.command.control", hint="remove it"
        )
    return replace(drill, checks={})
