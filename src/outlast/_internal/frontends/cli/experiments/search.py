"""``outlast search``: look for a schedule of faults that breaks a cluster."""

from __future__ import annotations

import asyncio
import random
import shlex
import shutil
from dataclasses import asdict
from pathlib import Path
from typing import Final

import click
from click.core import ParameterSource

from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.registry import default_system
from outlast._internal.base.wording import plural
from outlast._internal.drill.run.lookup import run_reference
from outlast._internal.experiments.campaigns.executor_choice import executors
from outlast._internal.experiments.campaigns.search import Explorer, FaultSpace, ScheduleSearch
from outlast._internal.frontends.cli.console import OUT, Reporter
from outlast._internal.frontends.cli.differences import accept_option, require_acceptance
from outlast._internal.frontends.cli.experiments.executors import executor_option, jobs_option
from outlast._internal.frontends.cli.experiments.search_options import SearchOptions
from outlast._internal.frontends.cli.failure import INTERRUPTED
from outlast._internal.frontends.cli.options import (
    Duration,
    OutputFile,
    bin_option,
    collect,
    json_option,
    profile_option,
    seed_option,
    set_option,
)
from outlast._internal.frontends.cli.output import EXIT_CODES, print_json, run_async
from outlast._internal.lab.clusters.lifecycle import dry_lab
from outlast._internal.lab.hosts.state import new_run_folder, runs_folder
from outlast._internal.results.report.lines import Lines

REAL_RUNS_MAX: Final = 100_000
SIMULATED_RUNS_MAX: Final = 1_000_000_000


class OutputDirectory(OutputFile):
    """The type of an option that names an output directory. It is validated before the command starts its work."""

    name = "directory"

    def convert(self, value: object, param: click.Parameter | None, context: click.Context | None) -> str:
        """Return the directory's path, after checking that a file can be created in it."""
        return str(Path(super().convert(Path(str(value), "drill.yaml"), param, context)).parent)


@click.command()
@collect(
    SearchOptions,
    click.option("--system", metavar="S", help="Preset or cluster file. Default: patroni."),
    profile_option,
    bin_option,
    set_option,
    accept_option,
    click.option(
        "--simulate",
        is_flag=True,
        help="Search a simulated cluster and propose drills to confirm the results on a real cluster.",
    ),
    click.option(
        "--runs",
        type=click.IntRange(1, SIMULATED_RUNS_MAX),
        default=30,
        help="Maximum number of runs. Default: 30, or with --simulate as many as fit into --duration.",
    ),
    click.option(
        "--duration",
        type=Duration(),
        metavar="D",
        help="Time limit for --simulate. Default: 2m, unless --runs is set.",
    ),
    click.option(
        "--keep-going",
        is_flag=True,
        help="Continue after the first failure or, with --simulate, after a simulation error.",
    ),
    click.option(
        "--out",
        type=OutputDirectory(),
        metavar="DIR",
        help="Directory for the drill files that --simulate writes.",
    ),
    click.option(
        "--replay",
        metavar="SEED|DRILL",
        help="Simulate one scenario or drill, and print its trace and the cluster manager's log. Requires --simulate.",
    ),
    click.option("--batch", hidden=True),
    click.option(
        "--strategy",
        type=click.Choice(["guided", "random"]),
        default="guided",
        show_default=True,
        help="How to choose fault schedules.",
    ),
    executor_option,
    jobs_option,
    seed_option(top=2**62),
    json_option,
)
def search(options: SearchOptions) -> int:
    """Search for faults that cause data loss, split brain or a failure to recover.

    The search tries single faults first. It then adds further faults at the moments when the cluster changed state in
    a way that had not been seen before.

    --simulate runs thousands of random fault schedules against the cluster manager's own code in virtual time, and
    writes a drill file for each suspected problem. It exits with 2 if it finds any, and never with 1.
    """
    if not options.simulate:
        _refuse("requires --simulate", "duration", "out", "replay", "batch")
        if options.runs > REAL_RUNS_MAX:
            raise ConfigError(f"must be at most {REAL_RUNS_MAX:,} without --simulate", key="--runs")
        return run_async(_search_labs(options))
    # Imported here, because a search on real labs does not need the simulator.
    from outlast._internal.frontends.cli.experiments import simulated_search

    if options.batch is not None:
        return simulated_search.work_on_batch(options.batch)
    if options.replay is not None:
        searching = ("runs", "duration", "keep_going", "out", "strategy", "executor", "jobs")
        _refuse("cannot be used with --replay, which simulates a single run locally", *searching)
        if options.replay.isdecimal():
            _refuse("cannot be used with --replay SEED, which already sets the seed", "seed")
        return simulated_search.replay(options, options.replay)
    if options.strategy != "random":
        _refuse("guided cannot be used with --simulate, which always chooses scenarios at random", "strategy")
    return run_async(
        simulated_search.search_simulation(options, options.runs if _is_stated("runs") else None)
    )


def _is_stated(name: str) -> bool:
    return click.get_current_context().get_parameter_source(name) is not ParameterSource.DEFAULT


def _refuse(reason: str, *names: str) -> None:
    """Raise ConfigError for the first of these options that the user set."""
    for name in filter(_is_stated, names):
        raise ConfigError(reason, key=f"--{name.replace('_', '-')}")


async def _search_labs(options: SearchOptions) -> int:
    spec = load_cluster(options.system or default_system(), ["ports={}", *options.overrides()])
    require_acceptance(spec)
    async with dry_lab(spec) as cluster:
        space = FaultSpace.of(cluster)
    explorer = Explorer(space, random.Random(options.seed), guided=options.strategy == "guided")
    code = None
    async with executors(options.executor, options.jobs) as executor_for:
        folder = new_run_folder("search")
        with Reporter("search") as progress:
            hunt = ScheduleSearch(explorer, executor_for(folder), folder, progress)
            try:
                await hunt.run(options.seed, options.runs, keep_going=options.keep_going)
            except asyncio.CancelledError:
                code = INTERRUPTED
            finally:
                for failure in hunt.failures.values():
                    failure.store = str(shutil.move(failure.store, runs_folder()))
                    shutil.move(folder / f"{failure.run}.yaml", f"{failure.store}/drill.yaml")
                shutil.rmtree(folder, ignore_errors=True)
    verdict = "fail" if hunt.failures else "pass" if hunt.passed else "invalid"
    _report(hunt, verdict, options)
    return code or EXIT_CODES[verdict]


def _report(hunt: ScheduleSearch, verdict: str, options: SearchOptions) -> None:
    failures, seen = hunt.failures.values(), len(hunt.explorer.coverage)
    failed = hunt.failed
    if options.as_json:
        counts = {"runs": hunt.runs, "passed": hunt.passed, "failed": failed, "transitions": seen}
        print_json(
            {
                "verdict": verdict,
                "seed": options.seed,
                **counts,
                "failures": list(map(asdict, failures)),
                "inconclusive_attempts": [attempt.to_document() for attempt in hunt.inconclusive_attempts],
            }
        )
        return
    out = Lines(OUT, label_width=9)
    others = hunt.runs - hunt.passed - failed
    out.verdict(
        verdict,
        f"{failed:,} of {plural(hunt.runs, 'fault schedule')} broke the cluster; {hunt.passed:,} passed"
        + (f" and {plural(others, 'was', 'were')} inconclusive." if others else "."),
        (f"The search observed {plural(seen, 'kind')} of state change.", "dim"),
    )
    for attempt in hunt.inconclusive_attempts:
        out.prose(str(attempt))
    for failure in failures:
        out.heading(f"{plural(failure.times, 'run')} failed: {failure.signature}")
        out.field("Faults", f"{failure.schedule} (first seen in run {failure.run})")
        out.field("Result", failure.reason)
        drill_file = shlex.quote(f"{failure.store}/drill.yaml")
        out.command("Repeat", f"outlast drill {drill_file} --seed {options.seed + failure.run}")
        out.command("Shrink", f"outlast shrink {shlex.quote(run_reference(failure.store))}")
    out.print()


COMMANDS: Final = (search,)
