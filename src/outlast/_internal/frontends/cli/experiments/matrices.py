"""``outlast matrix``: the same drills on several systems and profiles, side by side."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import click

from outlast._internal.base.config import preset_names, split_overrides
from outlast._internal.base.config.traits import traits_of
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.former_name import is_former_command
from outlast._internal.experiments.campaigns.matrix import LAB, MatrixPlan, run_matrix
from outlast._internal.frontends.cli.console import OUT, Reporter
from outlast._internal.frontends.cli.differences import accept_option
from outlast._internal.frontends.cli.failure import INTERRUPTED
from outlast._internal.frontends.cli.options import (
    RunOptions,
    as_it_is,
    check_sets_agree,
    collect,
    fast_forward_option,
    json_option,
    seed_option,
    set_option,
    set_words,
)
from outlast._internal.frontends.cli.output import EXIT_CODES, asynchronous, print_json
from outlast._internal.frontends.cli.report_files import check_outputs
from outlast._internal.frontends.cli.results.stored_runs import write_matrix
from outlast._internal.lab.interfaces.registry import system_names
from outlast._internal.results.report.matrix import print_matrix
from outlast._internal.results.report.matrix_report import CellReport

PROFILES: Final = ("default", "fast")
FORMER_SYSTEMS: Final = "patroni,pg_auto_failover,streaming,pgpool"
"""The default systems when Outlast runs under its former name, ``holdfast``."""
RUNS_MAX: Final = 100


@dataclass(frozen=True, slots=True)
class MatrixOptions(RunOptions):
    """The options of ``matrix``. ``systems``, ``drills`` and ``profiles`` are comma-separated lists."""

    systems: str | None = None
    drills: str = ""
    profiles: str = ""
    runs: int = 1
    html_file: str | None = None


@click.command()
@collect(
    MatrixOptions,
    click.option(
        "--systems",
        metavar="S,…",
        help="Presets or cluster files to compare. Default: all PostgreSQL systems, unless --lab is set.",
    ),
    click.option(
        "--lab", metavar="L", help="Include a running lab or an attached cluster in the comparison."
    ),
    click.option(
        "--drills",
        metavar="D,…",
        default="primary-power-off,postgres-kill,switchover",
        show_default=True,
        help="Drills to run, by name or file.",
    ),
    click.option(
        "--profiles",
        metavar="P,…",
        default="default,fast",
        show_default=True,
        help="Timing profiles to compare.",
    ),
    click.option(
        "--runs",
        type=click.IntRange(1, RUNS_MAX),
        default=1,
        show_default=True,
        help="Number of runs for each combination.",
    ),
    seed_option("Seed for the first run of each combination; each further run adds 1.", top=2**62),
    click.option(
        "--html", "html_file", metavar="FILE", help="Also write the results to this self-contained HTML file."
    ),
    fast_forward_option,
    set_option,
    accept_option,
    json_option,
)
@asynchronous
async def matrix(options: MatrixOptions) -> int:
    """Run the same drills on several systems and profiles, and compare their downtime.

    Each run gets a new lab, except those on --lab. The table shows the measured downtime next to what the manager's
    timeouts predict, and gives the reason for each skipped combination. Use ``outlast report`` to see it again later.
    """
    # Split the --set options first, so that an invalid key is reported before any other error.
    for_cluster, _for_drill = split_overrides(options.sets)
    if options.systems is None:
        as_it_is(options.lab, *for_cluster)
    check_outputs((), options.html_file, None)
    profiles = _names(options.profiles, "--profiles")
    for profile in profiles:
        if profile not in PROFILES:
            raise ConfigError(f"unknown profile {profile}", key="--profiles", hint=", ".join(PROFILES))
    check_sets_agree(options.sets, [f"profile={profile}" for profile in profiles])
    asked = _default_systems() if options.systems is None and options.lab is None else options.systems
    systems = ([LAB + options.lab] if options.lab else []) + (
        [] if asked is None else _names(asked, "--systems")
    )
    plan = MatrixPlan(systems, profiles, _names(options.drills, "--drills"), options.runs)
    replay = [
        *("outlast", "matrix", "--systems", ",".join(systems), "--drills", options.drills),
        *("--profiles", options.profiles, "--runs", str(options.runs)),
        *(["--accept-differences"] if options.accept_differences else []),
        *(*set_words(options.overrides()), "--seed", str(options.seed)),
    ]
    with Reporter("matrix") as progress:

        def shown(cell: CellReport) -> None:
            progress(f"{cell.drill} on {cell.system}, {cell.profile}: {cell.verdict}")

        report = await run_matrix(plan, options.request(replay, progress, options.overrides()), shown)
    if options.html_file is not None:
        write_matrix(options.html_file, report)
    if options.as_json:
        print_json(report.to_document())
    else:
        print_matrix(OUT, report)
    if not report.complete and report.verdict != "fail":
        return INTERRUPTED
    return EXIT_CODES[report.verdict]


def _default_systems() -> str:
    """Return the systems that support the default drills, which need PostgreSQL servers."""
    if is_former_command():
        return FORMER_SYSTEMS
    return ",".join(name for name in system_names() if traits_of(name).has_servers and name in preset_names())


def _names(text: str, option: str) -> list[str]:
    names = [name.strip() for name in text.split(",")]
    if not all(names):
        raise ConfigError("the list contains an empty name", key=option)
    twice = sorted({name for name in names if names.count(name) > 1})
    if twice:
        raise ConfigError(f"lists {', '.join(twice)} twice", key=option)
    return names


COMMANDS: Final = (matrix,)
