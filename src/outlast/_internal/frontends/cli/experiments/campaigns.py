"""``outlast campaign``: repeats a drill or chaos many times in parallel, to measure its failure rate."""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import json
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

import click
from click.core import ParameterSource

import outlast
from outlast._internal.base.clock import timestamp
from outlast._internal.base.config import ClusterSpec, DrillSpec, drill_suites, to_document
from outlast._internal.base.config.document import did_you_mean
from outlast._internal.base.errors import ConfigError, HistoryError, UnavailableError
from outlast._internal.base.secrets import redacted_command
from outlast._internal.base.units import parse_duration_s
from outlast._internal.drill.run.kept_lab import faults_of, reuse_obstacle
from outlast._internal.experiments.campaigns.campaign import Campaign, Until
from outlast._internal.experiments.campaigns.chaos import ALIASES, SCENARIOS
from outlast._internal.experiments.campaigns.executor import Executor
from outlast._internal.experiments.campaigns.executor_choice import LOCAL, check_can_run, executors
from outlast._internal.experiments.campaigns.grid import CELLS_MAX, grid
from outlast._internal.experiments.campaigns.metrics import serving_metrics
from outlast._internal.experiments.campaigns.stored_plan import stored_plan
from outlast._internal.experiments.campaigns.workers import WorkerExecutor, runs_per_core
from outlast._internal.experiments.suites.suite import load_suite, suite_names
from outlast._internal.frontends.cli.console import ERR, OUT, Reporter
from outlast._internal.frontends.cli.differences import accept_option, require_acceptance
from outlast._internal.frontends.cli.experiments import chaos, drills
from outlast._internal.frontends.cli.experiments.executors import executor_option, jobs_option
from outlast._internal.frontends.cli.failure import INTERRUPTED
from outlast._internal.frontends.cli.options import (
    Duration,
    OutputFile,
    RunOptions,
    bin_option,
    collect,
    fast_forward_option,
    given,
    image_option,
    json_option,
    profile_option,
    route_option,
    runtime_option,
    seed_option,
    set_option,
    set_words,
)
from outlast._internal.frontends.cli.output import EXIT_CODES, asynchronous, print_json, warn
from outlast._internal.frontends.cli.report_files import check_overwrites
from outlast._internal.frontends.cli.value_type import ValueType
from outlast._internal.lab.hosts.state import new_run_folder, runs_folder
from outlast._internal.results.history.campaigns import DRILL, FILE, SYSTEM, CampaignPlan, CampaignStore
from outlast._internal.results.report.campaign import campaign_table, print_campaign
from outlast._internal.results.report.campaign_report import campaign_report
from outlast._internal.results.report.html.write import write_campaign_page
from outlast._internal.results.report.literal import literal_text

CHAOS: Final = "chaos"
RUNS: Final = 10
RUNS_MAX: Final = 100_000
OPEN_RUNS: Final = 1000
"""The default maximum number of runs per combination of settings when ``--until`` is given."""
CHAOS_S: Final = 60.0


class UntilParam(ValueType[Until]):
    """The type of ``--until``, which accepts values such as ``fail``, ``ci=5%`` or ``time=2h``."""

    name = "end"

    def convert(self, value: object, param: click.Parameter | None, context: click.Context | None) -> Until:
        kind, _equals, amount = str(value).partition("=")
        try:
            if value == "fail":
                return Until(OPEN_RUNS, failure=True)
            if kind == "time":
                return Until(OPEN_RUNS, time_s=parse_duration_s(amount))
            if kind == "ci" and 0 < (within := float(amount.removesuffix("%")) / 100) < 0.5:
                return Until(OPEN_RUNS, within=within)
        except ValueError as error:
            self.fail(f"{value}: {error}", param, context)
        return self.fail(
            f"expected a value like fail, ci=5% (below 50%) or time=2h, got {value}", param, context
        )


@dataclass(frozen=True, slots=True)
class CampaignOptions(RunOptions):
    """The options of ``campaign``. ``duration`` is the length of each run's workload in seconds."""

    runs: int | None = None
    draw: int | None = None
    executor: str = LOCAL
    jobs: int | None = None
    until: Until | None = None
    duration: float | None = None
    resume: bool = False
    reuse_labs: bool = False
    html_file: str | None = None
    metrics_port: int | None = None

    def end(self) -> Until:
        """Return the stop condition that ``--until`` and ``--runs`` specify."""
        until = self.until or Until(RUNS)
        return until if self.runs is None else replace(until, runs=self.runs)


@click.command()
@click.argument("what", nargs=-1, required=True, metavar="DRILL...|FILE...|SUITE|chaos [SCENARIO]")
@collect(
    CampaignOptions,
    click.option(
        "--runs",
        type=click.IntRange(1, RUNS_MAX),
        help=f"Number of runs for each combination of settings. Default: {RUNS}, or {OPEN_RUNS} with --until.",
    ),
    executor_option,
    jobs_option,
    click.option(
        "--reuse-labs",
        is_flag=True,
        help="Reset and reuse the lab after a run passes. A run that fails in a reused lab is repeated in a new one.",
    ),
    click.option(
        "--until",
        type=UntilParam(),
        metavar="END",
        help="Stop early: fail (at the first failure), ci=5% (when each failure rate is known to within 5 points) or "
        "time=2h.",
    ),
    seed_option("Seed for the first run of each combination; each further run adds 1.", top=2**62),
    click.option(
        "--resume", is_flag=True, help="Resume the most recent campaign that had the same arguments."
    ),
    click.option(
        "--system",
        metavar="S,...",
        help="Presets or cluster files to run on. Default: the one that the drill specifies.",
    ),
    profile_option,
    runtime_option,
    image_option,
    bin_option,
    route_option,
    click.option(
        "--duration",
        type=Duration(),
        metavar="D",
        help=f"Duration of the workload in each run. Default: the drill's duration, or {CHAOS_S:g}s for chaos.",
    ),
    fast_forward_option,
    set_option,
    accept_option,
    click.option(
        "--draw",
        type=click.IntRange(1, CELLS_MAX),
        metavar="N",
        help="Run a random sample of N combinations.",
    ),
    click.option(
        "--html",
        "html_file",
        type=OutputFile(),
        metavar="FILE",
        help="Write an HTML report to this file, and update it after each run.",
    ),
    click.option(
        "--metrics-port",
        type=click.IntRange(1, 65535),
        help="Serve Prometheus metrics about progress on this port of 127.0.0.1.",
    ),
    json_option,
)
@asynchronous
async def campaign(what: tuple[str, ...], options: CampaignOptions) -> int:
    """Run drills or chaos many times in parallel, to measure how often they fail and why.

    If --set or --system has several values (sync=on,off), the campaign runs each combination and reports whether the
    results differ. A run that is disturbed by an overloaded machine is retried and not counted. Use ``outlast report``
    to see the result again later.
    """
    if what[0] == CHAOS and options.fast_forward:
        raise ConfigError(
            "cannot be used with chaos, because a random plan might not power off any node",
            key="--fast-forward",
        )
    check_overwrites((), options.html_file)
    (plan, drills_planned), page, code = _plan(what, options), options.html_file, None
    async with contextlib.AsyncExitStack() as stack:
        executor_for = await stack.enter_async_context(executors(options.executor, options.jobs))
        served = options.metrics_port and stack.enter_context(serving_metrics(options.metrics_port))
        store = (
            _last(plan)
            if options.resume
            else CampaignStore.create(new_run_folder("campaign"), stored_plan(plan))
        )
        stack.enter_context(store.locked())
        progress = stack.enter_context(Reporter(f"campaign {plan.drill}"))
        if served:
            served[0].store = store

        def say(text: str) -> None:
            progress(text)
            if progress.is_live:
                progress.show_below(campaign_table(campaign_report(store)))
            if page:
                write_campaign_page(Path(page), campaign_report(store), live=True)

        if options.executor == LOCAL and drills_planned:
            executor: Executor = (
                workers := WorkerExecutor(options.jobs, store.stores, runs_per_core(drills_planned))
            )
            stack.push_async_callback(workers.close)
        else:
            executor = executor_for(store.stores)
        try:
            say(f"finished runs so far: {len(store.runs)}; parallel runs: {executor.places}")
            await Campaign(store, executor, options.end(), say, plan=plan).run()
        except asyncio.CancelledError:
            code = INTERRUPTED
    report = campaign_report(store)
    if page:
        write_campaign_page(Path(page), report)
    if options.as_json:
        print_json(report.to_document())
    else:
        print_campaign(OUT, report)
    if code is not None:
        ERR.print(literal_text("interrupted; run the same command with --resume to continue"))
    return EXIT_CODES[report.verdict] if code is None else code


def _plan(what: Sequence[str], options: CampaignOptions) -> tuple[CampaignPlan, list[DrillSpec]]:
    """Return the campaign's plan and its drills (none for chaos). Raises ConfigError or UnavailableError."""
    duration = None if options.duration is None else f"{options.duration:g}s"
    replay = [
        *("outlast", "campaign", *map(_from_anywhere, what)),
        *given(("--system", options.system), ("--route", options.route), ("--duration", duration)),
        *set_words(options.overrides()),
        *(("--draw", str(options.draw)) if options.draw else ()),
        *(("--reuse-labs",) if options.reuse_labs else ()),
        *("--runs", str(options.end().runs), "--seed", str(options.seed)),
    ]
    if is_chaos := what[0] == CHAOS:
        names, duration_s, duration = [_scenario(what[1:])], options.duration or CHAOS_S, None
        command = [CHAOS, *names, "--duration", f"{duration_s:g}s"]
    else:
        names, options = _drills(what, options)
        command = ["drill", *(names if len(names) == 1 else ())]
    systems = [_from_anywhere(source) for source in (options.system or "").split(",") if source]
    fixed, cells = grid(options.overrides(duration=duration), {DRILL: names, SYSTEM: systems}, options.draw)
    system = systems[0] if len(systems) == 1 else None
    command += [*given(("--system", system), ("--route", options.route)), *set_words(fixed)]

    refused: list[Sequence[str]] = []
    found: list[tuple[DrillSpec, ClusterSpec]] = []
    chaos_specs: list[ClusterSpec] = []

    def resolve(cell: Sequence[str]) -> object:
        own = dict(text.split("=", 1) for text in cell)
        name, where = own.pop(DRILL, names[0]), replace(options, system=own.pop(SYSTEM, system))
        overrides = [*fixed, *(f"{key}={value}" for key, value in own.items())]
        try:
            # The return value goes into the digest by which --resume recognises a campaign. For chaos, return only
            # the cluster, because each run draws different faults.
            if is_chaos:
                chaos_specs.append(chaos.plan(name, duration_s, where, overrides)[1])
                return to_document(chaos_specs[-1])
            planned, spec = drills.plan(name, where, overrides)
        except UnavailableError:
            refused.append(cell)
            if len(refused) == len(cells):
                raise
            # This combination of settings cannot run, but others may. Its first run will be refused in the same
            # way, and the campaign then marks the combination as skipped.
            return None
        found.append((planned.drill, spec))
        return to_document(planned.drill), to_document(spec)

    resolved = [outlast.__version__, command, cells, *map(resolve, cells)]
    require_acceptance(*chaos_specs, *(spec for _, spec in found))
    for spec in chaos_specs:
        check_can_run(options.executor, spec)
    for drill, spec in found:
        check_can_run(options.executor, spec, drill)
    if options.reuse_labs:
        _check_reuse(found, options)
        resolved.append("reuse")
    plan = CampaignPlan(
        drill=" ".join(command[:2] if is_chaos else what),
        cells=cells,
        command=tuple(command),
        seed=options.seed,
        replay=redacted_command(replay),
        started=timestamp(),
        digest=hashlib.sha256(json.dumps(resolved).encode()).hexdigest(),
        reuse_labs=options.reuse_labs,
    )
    return plan, [drill for drill, _spec in found]


def _check_reuse(cells: Sequence[tuple[DrillSpec, ClusterSpec]], options: CampaignOptions) -> None:
    """Raise ConfigError if no lab of the campaign could ever be reused."""
    if options.executor != LOCAL:
        raise ConfigError("works with the local executor only", key="--reuse-labs")
    reasons = [reuse_obstacle(spec, faults_of(drill)) for drill, spec in cells]
    if all(reasons):
        reason = next(filter(None, reasons), "chaos may inject faults that leave a lab permanently changed")
        raise ConfigError(reason, key="--reuse-labs", hint="run it without --reuse-labs")


def _scenario(words: Sequence[str]) -> str:
    name = " ".join(words) or "all"
    if name not in {*SCENARIOS, *ALIASES}:
        raise ConfigError(f"unknown scenario {name}", hint=did_you_mean(name, SCENARIOS))
    return ALIASES.get(name, name)


def _drills(what: Sequence[str], options: CampaignOptions) -> tuple[list[str], CampaignOptions]:
    """Resolve the arguments to drills. A suite also adds its cluster and settings to the options."""
    if drills.ALERTS in what:
        raise ConfigError(
            f"{drills.ALERTS} cannot be run in a campaign", hint="specify other drills, a suite, or chaos"
        )
    if len(what) > 1 or what[0] not in set(suite_names()).difference(*drill_suites().values()):
        return [*map(_from_anywhere, dict.fromkeys(what))], options
    suite = load_suite(what[0])
    if not suite.drills:
        raise ConfigError(
            f"the suite {suite.name} has no drills",
            hint=f"use 'outlast suite {suite.name}' to run its checks",
        )
    return [*suite.drills], replace(
        options, system=options.system or suite.system, sets=(*suite.settings, *options.sets)
    )


def _from_anywhere(source: str) -> str:
    """Return a file's absolute path, so that a campaign can resume from another directory.

    If ``source`` is not a file, such as the name of a preset or drill, it is returned unchanged.
    """
    return str(Path(source).absolute()) if Path(source).is_file() else source


def _last(plan: CampaignPlan) -> CampaignStore:
    """Return the latest stored campaign with the same plan digest, and the same seed if the user stated one.

    Raises UnavailableError if there is none.
    """
    is_seed_drawn = click.get_current_context().get_parameter_source("seed") is ParameterSource.DEFAULT
    digests = (stored_plan(plan).digest, plan.digest)  # earlier releases stored the plan as it is
    for path in sorted(runs_folder().glob(f"*/{FILE}"), reverse=True):
        try:
            store = CampaignStore.load(path.parent)
        except HistoryError as error:
            warn(f"skipped {error.message}")
            continue
        if store.plan.digest in digests and (is_seed_drawn or store.plan.seed == plan.seed):
            return store
    seed = "" if is_seed_drawn else f" and seed {plan.seed}"
    raise UnavailableError(
        f"found no stored campaign of {plan.drill} with these settings{seed}",
        hint="omit --resume to start a new campaign",
    )


COMMANDS: Final = (campaign,)
