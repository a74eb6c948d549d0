"""``outlast campaign``: a drill or chaos many times over, several at once, for its rate of failure."""

from __future__ import annotations

import asyncio
import hashlib
import itertools
import json
import re
import shlex
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

import click

import outlast
from outlast.campaigns.campaign import Campaign, Until
from outlast.campaigns.chaos import ALIASES, SCENARIOS
from outlast.cli import chaos, drills
from outlast.cli.console import ERR, OUT, Reporter
from outlast.cli.executors import LOCAL, executor_option, executors, jobs_option
from outlast.cli.failure import INTERRUPTED
from outlast.cli.options import (
    Duration,
    RunOptions,
    bin_option,
    collect,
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
from outlast.cli.output import EXIT_CODES, asynchronous, print_json
from outlast.clock import timestamp
from outlast.config import split_overrides, to_document
from outlast.config.document import did_you_mean
from outlast.errors import ConfigError, UnavailableError
from outlast.history.campaigns import FILE, CampaignPlan, CampaignStore
from outlast.hosts.state import new_run_folder, runs_folder
from outlast.report.campaign import campaign_table, print_campaign
from outlast.report.campaign_report import campaign_report
from outlast.report.literal import literal_text
from outlast.units import parse_duration_s

CHAOS: Final = "chaos"
RUNS: Final = 10
RUNS_MAX: Final = 100_000
OPEN_RUNS: Final = 1000
"""At most so many runs of each cell where something else ends the campaign."""
CELLS_MAX: Final = 100
CHAOS_S: Final = 60.0

Choices = tuple[tuple[str, ...], ...]


class UntilParam(click.ParamType[Until]):
    """``fail``, ``ci=5%`` or ``time=2h``."""

    name = "end"

    def convert(self, value: object, param: click.Parameter | None, context: click.Context | None) -> Until:
        """Return what ends the campaign beside the number of its runs."""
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
        return self.fail(f"{value} is none of fail, ci=5% (0 to 50) and time=2h", param, context)


@dataclass(frozen=True, slots=True)
class CampaignOptions(RunOptions):
    """RunOptions, and those of a campaign alone. duration: of each load, seconds."""

    runs: int | None = None
    executor: str = LOCAL
    jobs: int | None = None
    until: Until | None = None
    duration: float | None = None
    resume: bool = False

    def end(self) -> Until:
        """Return when the campaign ends."""
        until = self.until or Until(RUNS)
        return until if self.runs is None else replace(until, runs=self.runs)


@click.command()
@click.argument("what", metavar="DRILL|FILE|chaos")
@click.argument("scenario", required=False, metavar="[SCENARIO]")
@collect(
    CampaignOptions,
    click.option(
        "--runs",
        type=click.IntRange(1, RUNS_MAX),
        help=f"Of each setting; {RUNS}, or {OPEN_RUNS} with --until.",
    ),
    executor_option,
    jobs_option,
    click.option(
        "--until",
        type=UntilParam(),
        metavar="END",
        help="End earlier: fail (at the first failure), ci=5% (each rate is known to so much), time=2h.",
    ),
    seed_option("Of the first run of each setting; the next has one more.", top=2**62),
    click.option("--resume", is_flag=True, help="Go on with the last campaign of the same words."),
    click.option("--system", metavar="S", help="Preset or cluster file; the drill's own by default."),
    profile_option,
    runtime_option,
    image_option,
    bin_option,
    route_option,
    click.option("--duration", type=Duration(), metavar="D", help=f"Of each load; of chaos {CHAOS_S:g}s."),
    set_option,
    json_option,
)
@asynchronous
async def campaign(what: str, scenario: str | None, options: CampaignOptions) -> int:
    """Run a drill, or chaos, many times, several at once: how often does it fail, and why?

    --set with several values (sync=on,off) runs each of them, and says whether they differ. What the machine was too
    busy for is begun again and never counted. The result is stored: ``outlast report``.
    """
    fixed, cells = grid(options.sets)
    plan = _plan(what, scenario, options, fixed, cells)
    async with executors(options.executor, options.jobs) as executor_for:
        store = _last(plan) if options.resume else CampaignStore.create(new_run_folder("campaign"), plan)
        executor = executor_for(store.stores)
        code = None
        with store.locked(), Reporter(f"campaign {plan.drill}") as progress:

            def say(text: str) -> None:
                progress(text)
                if progress.is_live:
                    progress.show_below(campaign_table(campaign_report(store)))

            try:
                say(f"{len(store.runs)} runs are there; {executor.places} at once")
                await Campaign(store, executor, options.end(), say).run()
            except asyncio.CancelledError:
                code = INTERRUPTED
    report = campaign_report(store)
    if options.as_json:
        print_json(report.to_document())
    else:
        print_campaign(OUT, report)
    if code is not None:
        ERR.print(literal_text("interrupted; the same command with --resume goes on"))
    return EXIT_CODES[report.verdict] if code is None else code


def grid(sets: Sequence[str]) -> tuple[tuple[str, ...], Choices]:
    """Return the settings that all runs share, and those of each cell: every choice from each ``key=a,b``.

    Commas within brackets and quotes belong to a value. Raises ConfigError for no setting, and for too many cells.
    """
    split_overrides(sets)  # a key that is none is refused first
    fixed, open_ = [], []
    for text in sets:
        key, _equals, value = text.partition("=")
        values = re.findall(r"(?:\[[^\]]*\]|\{[^}]*\}|\"[^\"]*\"|'[^']*'|[^,])+", value)
        if len(values) > 1:
            open_.append([f"{key}={one.strip()}" for one in values])
        else:
            fixed.append(text)
    count = 1
    for choices in open_:
        count *= len(choices)
    if count > CELLS_MAX:
        raise ConfigError(f"{count} combinations, at most {CELLS_MAX}", key="--set", hint="give fewer values")
    return tuple(fixed), tuple(itertools.product(*open_))


def _plan(
    what: str, scenario: str | None, options: CampaignOptions, fixed: Sequence[str], cells: Choices
) -> CampaignPlan:
    """Return what is to be run, once all of it makes sense. Raises ConfigError, UnavailableError."""
    shared = replace(options, sets=tuple(fixed))
    resolved = []
    if what == CHAOS:
        scenario = ALIASES.get(scenario or "all", scenario or "all")
        if scenario not in SCENARIOS:
            raise ConfigError(f"there is no scenario {scenario}", hint=did_you_mean(scenario, SCENARIOS))
        duration_s = options.duration or CHAOS_S
        command = [CHAOS, scenario, "--duration", f"{duration_s:g}s"]
        overrides = shared.overrides()
        for cell in cells:
            _drawn, spec = chaos.plan(scenario, duration_s, options, [*overrides, *cell])
            resolved.append(to_document(spec))  # what is drawn differs from run to run
    elif scenario is not None or what == drills.ALERTS:
        raise ConfigError(f"{scenario or what} cannot be run in a campaign", hint="name one drill, or chaos")
    else:
        command = ["drill", _from_anywhere(what)]
        duration = None if options.duration is None else f"{options.duration:g}s"
        overrides = shared.overrides(duration=duration)
        for cell in cells:
            planned, spec = drills.plan(what, options, [*overrides, *cell])
            resolved += [to_document(planned.drill), to_document(spec)]
    system = None if options.system is None else _from_anywhere(options.system)
    command += [*given(("--system", system), ("--route", options.route)), *set_words(overrides)]
    told = [outlast.__version__, command, cells, resolved]
    words = ["outlast", "campaign", *command[what != CHAOS :], "--runs", str(options.end().runs)]
    words += [*set_words([text for text in options.sets if text not in fixed]), "--seed", str(options.seed)]
    return CampaignPlan(
        drill=f"{CHAOS} {scenario}" if what == CHAOS else what,
        cells=cells,
        command=tuple(command),
        seed=options.seed,
        replay=shlex.join(words),
        started=timestamp(),
        digest=hashlib.sha256(json.dumps(told).encode()).hexdigest(),
    )


def _from_anywhere(source: str) -> str:
    """Return a file's whole path, so that a campaign can go on from another folder, and a name as it is."""
    return str(Path(source).absolute()) if Path(source).is_file() else source


def _last(plan: CampaignPlan) -> CampaignStore:
    """Return the last stored campaign that runs the same. Raises UnavailableError when there is none."""
    for path in sorted(runs_folder().glob(f"*/{FILE}"), reverse=True):
        store = CampaignStore.load(path.parent)
        if store.plan.digest == plan.digest:
            return store
    raise UnavailableError(
        f"no campaign of {plan.drill} with these settings is stored", hint="begin one without --resume"
    )


COMMANDS: Final = (campaign,)
