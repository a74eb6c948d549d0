"""``outlast shrink``: finds the smallest fault schedule that reproduces a failed run, and writes it as a drill."""

from __future__ import annotations

import itertools
import shlex
import shutil
from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Final, cast

import click

from outlast._internal.base.config.loader import stored_drill
from outlast._internal.base.config.stored import stored_cluster
from outlast._internal.base.config.unstated import UNSTATED, without_keys
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.secrets import HIDDEN
from outlast._internal.base.wording import plural
from outlast._internal.drill.run.lookup import run_reference
from outlast._internal.experiments.campaigns.executor_choice import LOCAL, executors
from outlast._internal.experiments.campaigns.shrink import Repeats, Reproducer, Shrinker, Tally, suspects
from outlast._internal.frontends.cli.console import Reporter
from outlast._internal.frontends.cli.experiments.executors import executor_option, jobs_option
from outlast._internal.frontends.cli.options import OutputFile, collect, json_option, seed_option
from outlast._internal.frontends.cli.output import EXIT_CODES, asynchronous, print_json, say, write_file
from outlast._internal.frontends.cli.results.stored_runs import find_store
from outlast._internal.lab.hosts.state import new_run_folder, runs_folder
from outlast._internal.results.checkers.overload import is_by_time
from outlast._internal.results.history.store import RunDocument, load_run

REPEATS_MAX: Final = 100
NAME_CHARS: Final = 50


@dataclass(frozen=True, slots=True)
class ShrinkOptions:
    """The options of ``shrink``.

    Attributes:
        fails: A schedule counts as failing if it fails in at least ``fails`` out of ``of`` runs.
        runs: How often the smallest schedule is run to measure its failure rate.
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
    """The result that ``--json`` prints.

    Attributes:
        source: The directory of the original run.
        drill_file: The smallest drill, or None if even the original schedule did not fail often enough.
        steps: The number of schedules that were tried.
        fails: The number of failed runs of the smallest schedule, out of ``of`` runs.
        store: The directory of one of those failed runs, or None.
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
        help="Minimum number of failed runs for a fault schedule to count as failing.",
    ),
    click.option(
        "--of",
        type=click.IntRange(1, REPEATS_MAX),
        default=3,
        show_default=True,
        help="Maximum number of runs for each schedule.",
    ),
    click.option(
        "--runs",
        type=click.IntRange(1, 1000),
        default=10,
        show_default=True,
        help="Number of times to run the smallest schedule, to measure how often it fails.",
    ),
    click.option(
        "--faults-only", is_flag=True, help="Only remove faults; keep the workload and the cluster unchanged."
    ),
    executor_option,
    jobs_option,
    click.option(
        "--out",
        "-o",
        type=OutputFile(),
        metavar="FILE",
        help="Drill file to write. Default: NAME-shrunk.yaml.",
    ),
    seed_option("Seed for the first run; each further run adds 1.", top=2**62),
    json_option,
)
@asynchronous
async def shrink(run: str, options: ShrinkOptions) -> int:
    """Reduce a failed run to the smallest drill that still fails.

    RUN is a name from ``outlast ls runs``, a directory, or ``last``. Faults, load and nodes are removed for as long as
    the failure still occurs. The resulting file includes its cluster, so ``outlast drill FILE`` repeats it.
    """
    if options.fails > options.of:
        raise ConfigError(f"must not be greater than --of ({options.of}), got {options.fails}", key="--fails")
    source = find_store(run)
    history, document = load_run(source)
    findings = _blamed(document, source)
    blamed = frozenset(str(finding["name"]) for finding in findings)
    stated = without_keys(document.drill, cast("list[str]", document.notes.get(UNSTATED, [])))
    # Run each reduced drill for its full duration, instead of stopping when the cluster recovers. The shrinker
    # already fits the duration to the remaining faults.
    drill = replace(stored_drill(stated, str(source)), until="duration")
    whole = Reproducer(drill, stored_cluster(document.cluster, str(source)))
    async with executors(options.executor, options.jobs) as executor_for:
        folder = new_run_folder("shrink")
        try:
            with Reporter(f"shrink {document.name}") as progress:
                if HIDDEN in str((document.cluster, document.drill)):
                    progress(
                        f"warning: the run was stored without its secrets, so these settings are now {HIDDEN}"
                    )
                seeds, repeats = itertools.count(options.seed), Repeats(options.fails, options.of)
                shrinker = Shrinker(whole, blamed, seeds, repeats, executor_for(folder), folder, progress)
                case = await shrinker.fewest_faults(suspects(whole.drill, history, findings))
                if case is None:
                    tally = next(reversed(shrinker.tallies.values()))
                else:
                    case, tally = await _finish(shrinker, case, options)
            # Keep only the final case's failed run. The other runs were intermediate steps.
            store = shutil.move(tally.store, runs_folder()) if tally.store else None
        finally:
            shutil.rmtree(folder, ignore_errors=True)
    origin = f"Generated by outlast shrink from {source.name}. Failing checks: {', '.join(sorted(blamed))}."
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
        print_json(
            {
                "from": fields.pop("source"),
                **fields,
                "inconclusive_attempts": [
                    attempt.to_document() for attempt in shrinker.inconclusive_attempts
                ],
            }
        )
    else:
        for attempt in shrinker.inconclusive_attempts:
            say(str(attempt))
        _print_result(shrunk)
    return EXIT_CODES["unknown" if file is None else "pass"]


def _blamed(document: RunDocument, source: Path) -> list[Mapping[str, JSON]]:
    """Return the failed findings that a smaller case must reproduce. Raises ConfigError if there are none.

    Findings that depend on timing are returned only if there are no others.
    """
    failed = [finding for finding in document.findings if finding["verdict"] == "fail"]
    if not failed:
        raise ConfigError(
            f"{source.name} did not fail: its verdict is {document.verdict}",
            hint="choose a failed run from 'outlast ls runs'",
        )
    if not document.drill.get("timeline"):
        raise ConfigError(
            f"{source.name} has no fault schedule to shrink",
            hint="specify a run of 'outlast drill' or 'outlast chaos'",
        )
    failed = [finding for finding in failed if finding["name"] != "leader_changes" or finding["limit"] == 0]
    if not failed:
        message = (
            f"cannot shrink {source.name}: it failed only because no failover happened, so a run without faults "
            "would fail in the same way"
        )
        raise ConfigError(message, hint=f"run 'outlast report {source.name}' to see the details")
    return [finding for finding in failed if not is_by_time(str(finding["name"]))] or failed


async def _finish(shrinker: Shrinker, case: Reproducer, options: ShrinkOptions) -> tuple[Reproducer, Tally]:
    """Reduce the workload and the cluster, and measure the failure rate with new runs.

    The reduction is undone if it makes the failure too rare.

    The reduction is skipped with ``--faults-only``. It is also skipped if a failed check depends on timing, such as a
    limit on a duration, on throughput or on errors. That limit was set for the original workload and cluster. A
    smaller workload or cluster could violate the limit for a reason unrelated to the original failure.
    """
    as_it_is = options.faults_only or any(map(is_by_time, shrinker.blamed))
    smaller = case if as_it_is else await shrinker.reduce(case)
    shrinker.say(f"running the smallest case {options.runs} times")
    tally = await shrinker.repeat(smaller, options.runs)
    if smaller == case or tally.failed * options.of >= options.fails * tally.runs:
        return smaller, tally
    shrinker.say(
        f"only {tally.failed} of {tally.runs} runs failed; reverting to the original workload and cluster"
    )
    return case, await shrinker.repeat(case, options.runs)


def _write(case: Reproducer, tally: Tally, origin: str, out: str | None) -> str:
    """Write the smallest case as a drill file whose description names its origin, and return the file's path."""
    name = case.drill.name
    title = f"The smallest failing case of {name} (failed in {tally.failed} of {tally.runs} runs)"
    drill = replace(case.drill, name=f"{name[:NAME_CHARS]}-shrunk", title=title, description=origin)
    file = out or f"{drill.name}.yaml"
    write_file(file, replace(case, drill=drill).text())
    return file


def _print_result(shrunk: Shrunk) -> None:
    rate = f"{shrunk.fails} of {plural(shrunk.of, 'run')}"
    if shrunk.drill_file is None:
        say(f"Cannot shrink this run: its faults reproduced the failure in only {rate}.")
        say("For a rare failure, allow more runs, for example with --fails 1 --of 10.")
        return
    faults = f"{shrunk.faults} of {plural(shrunk.faults_before, 'fault')}"
    say(f"The smallest failing drill keeps {faults}. It failed in {rate}.")
    say(f"  Repeat       outlast drill {shlex.quote(shrunk.drill_file)}")
    if shrunk.store is not None:
        say(f"  Full report  outlast report {shlex.quote(run_reference(shrunk.store))}")


COMMANDS: Final = (shrink,)
