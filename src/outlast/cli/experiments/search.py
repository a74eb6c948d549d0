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

from outlast.cli.console import Reporter
from outlast.cli.experiments.executors import executor_option, executors, jobs_option
from outlast.cli.experiments.search_options import SearchOptions
from outlast.cli.failure import INTERRUPTED
from outlast.cli.options import (
    Duration,
    OutputFile,
    bin_option,
    collect,
    json_option,
    profile_option,
    seed_option,
    set_option,
)
from outlast.cli.output import EXIT_CODES, print_json, run_async, say
from outlast.clusters.lifecycle import dry_lab
from outlast.config import load_cluster
from outlast.errors import ConfigError
from outlast.experiments.campaigns.search import Explorer, FaultSpace, ScheduleSearch
from outlast.hosts.state import new_run_folder, runs_folder
from outlast.registry import default_system

REAL_RUNS_MAX: Final = 100_000
SIMULATED_RUNS_MAX: Final = 1_000_000_000


class OutputDirectory(OutputFile):
    """A directory for files that are written at the end."""

    name = "directory"

    def convert(self, value: object, param: click.Parameter | None, context: click.Context | None) -> str:
        """Return its path, if a file can be made in it."""
        return str(Path(super().convert(Path(str(value), "drill.yaml"), param, context)).parent)


@click.command()
@collect(
    SearchOptions,
    click.option("--system", metavar="S", help="Preset or cluster file; patroni by default."),
    profile_option,
    bin_option,
    set_option,
    click.option("--simulate", is_flag=True, help="Search in virtual time, and propose drills. No verdict."),
    click.option(
        "--runs",
        type=click.IntRange(1, SIMULATED_RUNS_MAX),
        default=30,
        help="At most so many runs: 30 by default, or with --simulate as many as fit into --duration.",
    ),
    click.option(
        "--duration",
        type=Duration(),
        metavar="D",
        help="With --simulate: the time budget; 2m without --runs.",
    ),
    click.option(
        "--keep-going",
        is_flag=True,
        help="Do not stop at the first failure, or with --simulate at an error of the simulation.",
    ),
    click.option(
        "--out", type=OutputDirectory(), metavar="DIR", help="With --simulate: where drill files go."
    ),
    click.option(
        "--replay",
        metavar="SEED|DRILL",
        help="With --simulate: run one scenario or drill, and print its trace and the manager's log.",
    ),
    click.option("--batch", hidden=True),
    click.option(
        "--strategy",
        type=click.Choice(["guided", "random"]),
        default="guided",
        show_default=True,
        help="How schedules are chosen.",
    ),
    executor_option,
    jobs_option,
    seed_option(top=2**62),
    json_option,
)
def search(options: SearchOptions) -> int:
    """Look for faults under which a cluster loses a write, has two writers, or does not recover.

    Single faults come first. Further ones are added at the moments at which the cluster did something new.

    --simulate runs thousands of random schedules on the manager's own code in virtual time, and writes a drill file for
    each suspect. It exits with 2 if something is suspected, and else with 0.
    """
    if not options.simulate:
        _refuse("needs --simulate", "duration", "out", "replay", "batch")
        if options.runs > REAL_RUNS_MAX:
            raise ConfigError(f"is at most {REAL_RUNS_MAX:,} without --simulate", key="--runs")
        return run_async(_search_labs(options))
    from outlast.cli.experiments import simulated_search  # here: a search of labs needs none of it

    if options.batch is not None:
        return simulated_search.work_on_batch(options.batch)
    if options.replay is not None:
        searching = ("runs", "duration", "keep_going", "out", "strategy", "executor", "jobs")
        _refuse("does not go with --replay, which makes one run here", *searching)
        if options.replay.isdecimal():
            _refuse("does not go with --replay SEED, which is the seed", "seed")
        return simulated_search.replay(options, options.replay)
    if options.strategy != "random":
        _refuse("guided does not go with --simulate, which draws its scenarios at random", "strategy")
    return run_async(
        simulated_search.search_simulation(options, options.runs if _is_stated("runs") else None)
    )


def _is_stated(name: str) -> bool:
    return click.get_current_context().get_parameter_source(name) is not ParameterSource.DEFAULT


def _refuse(reason: str, *names: str) -> None:
    """Raise ConfigError for the first of these options that the user stated."""
    for name in filter(_is_stated, names):
        raise ConfigError(reason, key=f"--{name.replace('_', '-')}")


async def _search_labs(options: SearchOptions) -> int:
    async with dry_lab(
        load_cluster(options.system or default_system(), ["ports={}", *options.overrides()])
    ) as cluster:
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
            {"verdict": verdict, "seed": options.seed, **counts, "failures": list(map(asdict, failures))}
        )
        return
    say(
        f"{verdict.upper()}  search: {hunt.passed} passed, {failed} failed, {hunt.runs - hunt.passed - failed} proved "
        f"nothing; {seen} kinds of transition were seen"
    )
    for failure in failures:
        say(f"{failure.times} × {failure.signature}, first in run {failure.run}: {failure.schedule}")
        say(f"  {failure.reason}")
        say(
            f"  repeat outlast drill {shlex.quote(f'{failure.store}/drill.yaml')} --seed {options.seed + failure.run}"
        )
        say(f"  shrink outlast shrink {shlex.quote(failure.store)}")


COMMANDS: Final = (search,)
