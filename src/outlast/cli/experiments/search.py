"""``outlast search``: look for a schedule of faults that breaks a cluster."""

from __future__ import annotations

import asyncio
import random
import shlex
import shutil
from dataclasses import asdict, dataclass
from typing import Final

import click

from outlast.cli.console import Reporter
from outlast.cli.experiments.executors import LOCAL, executor_option, executors, jobs_option
from outlast.cli.failure import INTERRUPTED
from outlast.cli.options import RunOptions, collect, json_option, profile_option, seed_option, set_option
from outlast.cli.output import EXIT_CODES, asynchronous, print_json, say
from outlast.clusters.lifecycle import dry_lab
from outlast.config import load_cluster
from outlast.experiments.campaigns.search import Explorer, FaultSpace, ScheduleSearch
from outlast.hosts.state import new_run_folder, runs_folder
from outlast.registry import default_system


@dataclass(frozen=True, slots=True)
class SearchOptions(RunOptions):
    """RunOptions, and those of a search alone."""

    runs: int = 30
    strategy: str = "guided"
    keep_going: bool = False
    executor: str = LOCAL
    jobs: int | None = None


@click.command()
@collect(
    SearchOptions,
    click.option("--system", metavar="S", help="Preset or cluster file; patroni by default."),
    profile_option,
    set_option,
    click.option("--runs", type=click.IntRange(1, 100_000), default=30, show_default=True, help="At most."),
    click.option("--keep-going", is_flag=True, help="Do not stop at the first failure."),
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
@asynchronous
async def search(options: SearchOptions) -> int:
    """Look for faults under which a cluster loses a write, has two writers, or does not recover.

    Single faults come first. Further ones are added at the moments at which the cluster did something new.
    """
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
