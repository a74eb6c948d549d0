"""``outlast bench``: compares Outlast with similar tools. The benchmarks are in the checkout, not in the wheel."""

from __future__ import annotations

import importlib
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Final

import click

import outlast
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.extras import install_command
from outlast._internal.frontends.cli.console import OUT, Reporter, table
from outlast._internal.frontends.cli.options import json_option, runtime_option
from outlast._internal.frontends.cli.output import print_json
from outlast._internal.lab.hosts.runtimes import NETNS

if TYPE_CHECKING:
    from benchmarks.case import Case

CHECKOUT: Final = Path(outlast.__file__).parents[2]
BENCHES: Final = (
    "application",
    "assess",
    "assess-program",
    "bringup",
    "campaign",
    "check",
    "commands",
    "dask-workers",
    "destroy",
    "detection",
    "drill",
    "failover",
    "faults",
    "healthcare",
    "idle",
    "kubernetes",
    "linearizable",
    "list-append",
    "load",
    "monitoring",
    "outage",
    "pgaf",
    "raftlog",
    "raftlog-kafka",
    "raftlog-shards",
    "recorder",
    "report",
    "review",
    "search",
    "simulation",
    "soak",
    "tls",
)


@click.command()
@click.argument("name", type=click.Choice(BENCHES), metavar="NAME")
@click.option(
    "--corpus",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    hidden=True,
    help="For detection: use this directory's clusters and cases.",
)
@click.option(
    "--case",
    "patterns",
    multiple=True,
    metavar="ID",
    hidden=True,
    help="For detection: run only this case, or those that match a pattern. Can be repeated.",
)
@click.option(
    "--harm",
    is_flag=True,
    hidden=True,
    help="For detection: run each mistake's drill instead of assessing it.",
)
@click.option(
    "--resume", is_flag=True, hidden=True, help="For detection: reuse the results of the same code and cases."
)
@runtime_option
@json_option
def bench(name: str, runtime: str | None, as_json: bool, **options: object) -> None:
    """Benchmark Outlast, and compare it with a similar tool if one exists.

    NAME: application, assess, assess-program, bringup, campaign, check, commands, dask-workers, destroy, detection,
    drill, failover, faults, healthcare, idle, kubernetes, linearizable, list-append, load, monitoring, outage, pgaf,
    raftlog, raftlog-kafka, raftlog-shards, recorder, report, review, search, simulation, soak or tls.
    """
    is_detection = name == "detection"
    if any(options.values()) and not is_detection:
        raise click.UsageError("--corpus, --case, --harm and --resume apply only to bench detection")
    with Reporter(f"bench {name}", quiet=as_json) as progress:
        progress("measuring")
        cases = _cases(name, runtime or NETNS, {**options, "progress": progress} if is_detection else {})
    if as_json:
        print_json({"bench": name, "cases": [_document(case) for case in cases]})
        return
    shown = table("case", "outlast", "other", "unit", "ratio", "compared with")
    for case in cases:
        shown.add_row(
            case.case, _figure(case.ours), _figure(case.peer), case.unit, _figure(case.ratio), case.peer_name
        )
    OUT.print(shown)


def _cases(name: str, runtime: str, options: dict[str, object]) -> list[Case]:
    """Run the checkout's ``benchmarks/<name>.py``, or ``<name>_<runtime>.py`` for a runtime other than namespaces.

    Raises:
        UnavailableError: The benchmark, or a package that it needs, is missing.
    """
    module = name.replace("-", "_")
    if runtime != NETNS:
        module = f"{module}_{runtime}"
        if (CHECKOUT / "benchmarks").is_dir() and not (CHECKOUT / "benchmarks" / f"{module}.py").is_file():
            raise UnavailableError(
                f"benchmark {name} does not support the {runtime} runtime",
                hint="use 'outlast bench bringup' to measure this runtime",
            )
    if not (CHECKOUT / "benchmarks" / f"{module}.py").is_file():
        raise UnavailableError(
            "the benchmarks are not included in the installed package",
            hint="install Outlast from a source checkout with 'pip install -e .', then run this command again",
        )
    sys.path.insert(0, str(CHECKOUT))
    try:
        cases: list[Case] = importlib.import_module(f"benchmarks.{module}").cases(**options)
    except ModuleNotFoundError as error:  # another tool's client, or an optional dependency
        raise UnavailableError(
            f"benchmark {name} requires a package that is not installed: {error.name}",
            hint=install_command("dev"),
        ) from None
    return cases


def _document(case: Case) -> JSON:
    return {
        "case": case.case,
        "ours": case.ours,
        "peer": case.peer,
        "peer_name": case.peer_name,
        "unit": case.unit,
        "ratio": case.ratio,
    }


def _figure(value: float | None) -> str:
    if value is None:
        return ""
    return f"{value:,.4g}" if abs(value) < 1000 else f"{value:,.0f}"


COMMANDS: Final = (bench,)
