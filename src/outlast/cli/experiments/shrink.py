"""``outlast shrink``: the smallest schedule of faults with which a failed run fails again, as a drill file."""

from __future__ import annotations

import itertools
import shlex
import shutil
from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Final

import click

from outlast.checkers.too_busy import is_by_time
from outlast.cli.console import Reporter
from outlast.cli.experiments.executors import LOCAL, executor_option, executors, jobs_option
from outlast.cli.options import OutputFile, collect, json_option, seed_option
from outlast.cli.output import EXIT_CODES, asynchronous, print_json, say, write_file
from outlast.cli.results.stored_runs import find_store
from outlast.config.loader import stored_drill
from outlast.config.stored import stored_cluster
from outlast.errors import ConfigError
from outlast.experiments.campaigns.shrink import Repeats, Reproducer, Shrinker, Tally, suspects
from outlast.history.history import JSON
from outlast.history.store import RunDocument, load_run
from outlast.hosts.state import new_run_folder, runs_folder

REPEATS_MAX: Final = 100
NAME_CHARS: Final = 50


@dataclass(frozen=True, slots=True)
class ShrinkOptions:
    """What a person said of a shrinking. fails, of: of so many runs of a schedule that many must fail.

    runs: of the smallest schedule, for its rate.
    """

    seed: int
    fails: int = 2
    of: int = 3
    runs: int = 10
    faults_only: bool = False
    executor: str = LOCAL
    jobs: int | None = None
    out: str | None = None
    as_json: bool = False


@dataclass(frozen=True, slots=True)
class Shrunk:
    """What ``--json`` prints. source: the run's folder. steps: schedules that were run. fails, of: of the smallest.

    drill_file: None when the whole schedule did not fail often enough again. store: of a run of the smallest.
    """

    source: str
    drill_file: str | None
    steps: int
    faults: int
    faults_before: int
    fails: int
    of: int
    store: str | None


@click.command()
@click.argument("run", metavar="RUN")
@collect(
    ShrinkOptions,
    click.option(
        "--fails",
        type=click.IntRange(1, REPEATS_MAX),
        default=2,
        show_default=True,
        help="A schedule fails when so many of its runs do.",
    ),
    click.option(
        "--of",
        type=click.IntRange(1, REPEATS_MAX),
        default=3,
        show_default=True,
        help="Runs of each schedule, at most.",
    ),
    click.option(
        "--runs",
        type=click.IntRange(1, 1000),
        default=10,
        show_default=True,
        help="Of the smallest schedule, to say how often it fails.",
    ),
    click.option("--faults-only", is_flag=True, help="Leave faults out, and change nothing else."),
    executor_option,
    jobs_option,
    click.option(
        "--out", "-o", type=OutputFile(), metavar="FILE", help="The drill file; NAME-shrunk.yaml by default."
    ),
    seed_option("Of the first run; the next has one more.", top=2**62),
    json_option,
)
@asynchronous
async def shrink(run: str, options: ShrinkOptions) -> int:
    """Reduce the faults, load and nodes of a failed run for as long as it still fails; write what remains as a drill.

    The file brings its cluster along: ``outlast drill FILE`` runs it anywhere.
    """
    if options.fails > options.of:
        raise ConfigError(f"{options.fails} of {options.of} runs cannot fail", key="--fails")
    source = find_store(run)
    history, document = load_run(source)
    findings = _blamed(document, source)
    blamed = frozenset(str(finding["name"]) for finding in findings)
    # Every candidate has another timeline, and runs for the duration that goes with it.
    drill = replace(stored_drill(document.drill, str(source)), until="duration")
    whole = Reproducer(drill, stored_cluster(document.cluster, str(source)))
    async with executors(options.executor, options.jobs) as executor_for:
        folder = new_run_folder("shrink")
        try:
            with Reporter(f"shrink {document.name}") as progress:
                seeds, repeats = itertools.count(options.seed), Repeats(options.fails, options.of)
                shrinker = Shrinker(whole, blamed, seeds, repeats, executor_for(folder), folder, progress)
                case = await shrinker.fewest_faults(suspects(whole.drill, history, findings))
                if case is None:
                    tally = next(reversed(shrinker.tallies.values()))
                else:
                    case, tally = await _finish(shrinker, case, options)
            # The others were steps on the way.
            store = shutil.move(tally.store, runs_folder()) if tally.store else None
        finally:
            shutil.rmtree(folder, ignore_errors=True)
    origin = f"Made by outlast shrink of {source.name}. What fails: {', '.join(sorted(blamed))}."
    file = None if case is None else _write(case, tally, origin, options.out)
    shrunk = Shrunk(
        *(
            str(source),
            file,
            len(shrinker.tallies),
            len((case or whole).drill.timeline),
            len(whole.drill.timeline),
        ),
        *(tally.failed, tally.runs, None if store is None else str(store)),
    )
    if options.as_json:
        fields = asdict(shrunk)
        print_json({"from": fields.pop("source"), **fields})
    else:
        _tell(shrunk)
    return EXIT_CODES["unknown" if file is None else "pass"]


def _blamed(document: RunDocument, source: Path) -> list[Mapping[str, JSON]]:
    """Return the findings that a smaller case must fail, too: those on data where there are any. Raises ConfigError."""
    failed = [finding for finding in document.findings if finding["verdict"] == "fail"]
    if not failed:
        raise ConfigError(
            f"{source.name} did not fail: its verdict is {document.verdict}", hint="outlast ls runs"
        )
    if not document.drill.get("timeline"):
        raise ConfigError(f"{source.name} has no schedule of faults", hint="name a run of drill or chaos")
    failed = [finding for finding in failed if finding["name"] != "leader_changes" or finding["limit"] == 0]
    if not failed:
        message = f"{source.name} failed only for lack of a failover, as any schedule without faults would"
        raise ConfigError(message, hint=f"outlast report {source.name}")
    return [finding for finding in failed if not is_by_time(str(finding["name"]))] or failed


async def _finish(shrinker: Shrinker, case: Reproducer, options: ShrinkOptions) -> tuple[Reproducer, Tally]:
    """Reduce load and cluster, unless that makes the failure too rare, and measure its rate with runs of their own.

    Limits on times and throughput hold for one load on one cluster: a smaller one would miss them for another reason.
    """
    as_it_is = options.faults_only or any(map(is_by_time, shrinker.blamed))
    smaller = case if as_it_is else await shrinker.reduce(case)
    shrinker.say(f"running the smallest case {options.runs} times")
    tally = await shrinker.repeat(smaller, options.runs)
    if smaller == case or tally.failed * options.of >= options.fails * tally.runs:
        return smaller, tally
    shrinker.say(f"only {tally.failed} of {tally.runs} failed; going back to the original load and cluster")
    return case, await shrinker.repeat(case, options.runs)


def _write(case: Reproducer, tally: Tally, origin: str, out: str | None) -> str:
    """Write the drill file of the smallest case, with where it comes from, and return its path."""
    name = case.drill.name
    title = f"The smallest case of {name} that fails: {tally.failed} of {tally.runs} runs"
    drill = replace(case.drill, name=f"{name[:NAME_CHARS]}-shrunk", title=title, description=origin)
    file = out or f"{drill.name}.yaml"
    write_file(file, replace(case, drill=drill).text())
    return file


def _tell(shrunk: Shrunk) -> None:
    if shrunk.drill_file is None:
        say(
            f"its {shrunk.faults} faults failed in {shrunk.fails} of {shrunk.of} runs: too rarely to leave any out"
        )
        say("  a rare failure needs more runs: --fails 1 --of 10")
        return
    say(f"{shrunk.faults} of {shrunk.faults_before} faults remain; {shrunk.fails} of {shrunk.of} runs fail")
    say(f"  repeat outlast drill {shlex.quote(shrunk.drill_file)}")
    say(f"  store  {shrunk.store}")


COMMANDS: Final = (shrink,)
