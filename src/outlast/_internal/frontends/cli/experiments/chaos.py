"""``outlast chaos``: injects seeded random faults under load, heals them and checks the result."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final, TextIO

import click

from outlast._internal.base.clock import timestamp
from outlast._internal.base.config import ClusterSpec, load_cluster
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.interruption import accept_interruption
from outlast._internal.drill.run.conclude import RunResult
from outlast._internal.drill.run.drill import run_drill
from outlast._internal.drill.run.preflight import preflight
from outlast._internal.drill.run.prepare import PlannedDrill, plan_drill, prepare_drill
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.experiments.campaigns.chaos import ALIASES, SCENARIOS, chaos_drill
from outlast._internal.experiments.run_inputs import RunInputs, read_inputs
from outlast._internal.frontends.cli.console import Reporter
from outlast._internal.frontends.cli.differences import accept_option
from outlast._internal.frontends.cli.experiments.verdict import show_run
from outlast._internal.frontends.cli.options import (
    Duration,
    RunOptions,
    as_it_is,
    bin_option,
    collect,
    image_option,
    json_option,
    junit_option,
    keep_option,
    lab_option,
    profile_option,
    route_option,
    runtime_option,
    seed_option,
    set_option,
    webhook_option,
)
from outlast._internal.frontends.cli.output import EXIT_CODES, asynchronous, print_json
from outlast._internal.frontends.cli.report_files import check_overwrites, write_junit
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.routes.registry import outage_model, own_route, with_route
from outlast._internal.results.report.junit import junit

USUAL: Final = "patroni-3dcs"
SETTLE_S: Final = 60.0
_HEALTH_S: Final = 5.0


def _log(folder: Path) -> TextIO:
    """Open a new log file in a directory, and create the directory if needed. Raises ConfigError on failure."""
    try:
        folder.mkdir(parents=True, exist_ok=True)
        return (folder / f"chaos_test_{timestamp()}.log").open("w", buffering=1)
    except OSError as error:
        raise ConfigError(
            f"cannot write to this directory: {error.strerror or error}", key="--log-dir", file=str(folder)
        ) from error


@dataclass(frozen=True, slots=True)
class ChaosOptions(RunOptions):
    """The options of ``chaos``. ``duration_s`` is the length of the workload."""

    duration_s: float = 300.0
    log_folder: Path = Path()


@click.command()
@click.argument("scenario", default="all", type=click.Choice([*SCENARIOS, *ALIASES]), metavar="[SCENARIO]")
@collect(
    ChaosOptions,
    click.option(
        "--duration",
        "duration_s",
        type=Duration(),
        default="300s",
        show_default=True,
        help=f"Duration of the workload. The health scenario defaults to {_HEALTH_S:g}s.",
    ),
    seed_option("Random seed. Reuse the seed of an earlier run to repeat its faults."),
    click.option("--system", metavar="S", show_default=USUAL, help="Preset or cluster file."),
    profile_option,
    runtime_option,
    image_option,
    bin_option,
    click.option(
        "--log-dir",
        "--log",
        "log_folder",
        type=click.Path(path_type=Path, file_okay=False),
        default=Path(),
        help="Directory for chaos_test_<time>.log. Default: the current directory.",
    ),
    route_option,
    junit_option,
    keep_option,
    lab_option,
    webhook_option,
    set_option,
    accept_option,
    json_option,
)
@asynchronous
async def chaos(scenario: str, options: ChaosOptions) -> int:
    """Inject random faults under load, heal them, and check the result.

    SCENARIO is all (alias: run), random-node, primary-failure, network-partition, network-delay, cascading,
    etcd-failure, members (of a Raft group), sustained-load, or health, a quick check without faults. Use --seed to
    repeat a run, and -v for the full report.
    """
    check_overwrites((), None, options.junit_file)
    scenario = ALIASES.get(scenario, scenario)
    source = click.get_current_context().get_parameter_source("duration_s")
    if scenario == "health" and source is click.core.ParameterSource.DEFAULT:
        options = replace(options, duration_s=_HEALTH_S)
    as_it_is(options.lab, options.system is not None, options.overrides())
    with _log(options.log_folder) as log, Reporter(f"chaos {scenario}") as reporter:

        def progress(text: str) -> None:
            log.write(f"{timestamp()} {text}\n")
            reporter(text)

        request = options.request(_replay(scenario, options), progress, options.overrides())
        progress(f"repeat: {request.replay}")
        result = await _run(scenario, options, request)
        progress(f"verdict: {result.verdict}")
    report = result.report()
    write_junit(options.junit_file, lambda: junit([report]))
    if options.as_json:
        print_json(
            {
                "verdict": result.verdict,
                "scenario": scenario,
                "seed": options.seed,
                "plan": [dict(step) for step in report.plan],
                "log": log.name,
                "drills": [report.to_document()],
            }
        )
    else:
        show_run(report, ("Log", log.name))
    return EXIT_CODES[result.verdict]


def _replay(scenario: str, options: ChaosOptions) -> list[str]:
    """Return the command line that repeats this run."""
    return ["outlast", "chaos", scenario, "--duration", f"{options.duration_s:g}s", *options.words()]


def plan(
    scenario: str, duration_s: float, options: RunOptions, overrides: Sequence[str]
) -> tuple[PlannedDrill, ClusterSpec]:
    """Generate a scenario's drill from the seed, and return it with its cluster.

    Raises ConfigError or UnavailableError.
    """

    def read() -> RunInputs:
        if options.lab is not None:
            return RunInputs(lookup.attach(options.lab, "load").spec)
        return RunInputs(with_route(load_cluster(options.system or USUAL, overrides), options.route))

    spec = read_inputs(read).cluster
    assert spec is not None
    drill = chaos_drill(scenario, duration_s, options.seed, spec)
    planned = plan_drill(replace(drill, route=options.route), spec)
    preflight(planned, spec, is_up=options.lab is not None)
    return planned, spec


async def _run(scenario: str, options: ChaosOptions, request: RunRequest) -> RunResult:
    """Generate the drill, report its plan and run it. An impossible plan is rejected before a lab starts."""
    planned, spec = plan(scenario, options.duration_s, options, request.overrides)
    for step in planned.plan:
        request.say(f"plan: {step.at_s:g} s {step.fault} on {step.on}, heal: {step.heal}")
    result: RunResult | None = None
    try:
        async with request.cluster(spec, f"chaos-{scenario}") as cluster:
            # Set the limit explicitly, because not every workload checks downtime by default.
            limit = {"outage_s": outage_model(cluster, options.route or own_route(cluster)).outage_s}
            planned = replace(planned, drill=replace(planned.drill, checks={**limit, **planned.drill.checks}))
            result = await run_drill(cluster, prepare_drill(planned, cluster), request)
    except asyncio.CancelledError:
        if result is None:
            raise
        accept_interruption()  # only the lab's removal was left, so the verdict stands
    return result


COMMANDS: Final = (chaos,)
