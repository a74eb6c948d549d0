"""``outlast search --simulate``: search a simulated cluster, or replay one of its runs.

A simulation gives no verdict, so it never exits with 1. It exits with 2, as for ``unknown``, if it finds a
"suspect": a scenario that fails in the simulation and may also break a real cluster.
"""

from __future__ import annotations

import asyncio
import shlex
import signal
import tempfile
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Any, Final

from outlast._internal.base.config import ClusterSpec, DrillSpec, load_cluster
from outlast._internal.base.config.document import read_text
from outlast._internal.base.config.writing import written_drill
from outlast._internal.base.errors import ConfigError, OutlastError
from outlast._internal.base.registry import default_system
from outlast._internal.base.wording import plural
from outlast._internal.experiments.campaigns.executor_choice import LOCAL, executors
from outlast._internal.experiments.run_inputs import RunInputs, read_inputs
from outlast._internal.experiments.simulated.batch import BATCH_JSON, RESULT_JSON, run_batch, simulation
from outlast._internal.experiments.simulated.findings import HEADINGS, scenario_drill
from outlast._internal.experiments.simulated.search import (
    BatchExecutor,
    SearchLimits,
    SimulatedSearch,
    SimulatedSearchResult,
    Suspect,
)
from outlast._internal.frontends.cli.console import Reporter
from outlast._internal.frontends.cli.experiments.search_options import SearchOptions
from outlast._internal.frontends.cli.failure import INTERRUPTED, OUR_FAULT
from outlast._internal.frontends.cli.output import EXIT_CODES, print_json, say, write_file
from outlast._internal.lab.clusters.spec_refusal import spec_refusal
from outlast._internal.lab.hosts.state import new_run_folder
from outlast._internal.lab.interfaces.simulation import SimulatedRun, SimulationError

SUSPECTED: Final = EXIT_CODES["unknown"]
DEFAULT_S: Final = 120.0
ERRORS_SHOWN: Final = 5
SHOWN_PER_KIND: Final = 3


async def search_simulation(options: SearchOptions, runs: int | None) -> int:
    """Run the search, write a drill file for each suspected problem, print a report and return the exit code."""
    spec = _cluster(options)
    _check_out(options.out)
    seconds = options.duration or (None if runs else DEFAULT_S)
    stopped: BaseException | None = None
    async with executors(options.executor, options.jobs) as executor_for:
        with tempfile.TemporaryDirectory(prefix="outlast-search-") as name, Reporter("search") as progress:
            is_local, stores = options.executor == LOCAL, Path(name)
            executor = BatchExecutor(options.jobs, stores) if is_local else executor_for(stores)
            search = SimulatedSearch(spec, executor, options.seed, progress)
            try:
                await search.run(SearchLimits(scenarios=runs, seconds=seconds, keep_going=options.keep_going))
            except (asyncio.CancelledError, OutlastError) as error:
                stopped = error
    found = search.result()
    if isinstance(stopped, OutlastError) and not found.scenarios:
        raise stopped
    document = _document(found, _write_drills(found, spec, options.out), options)
    document["interrupted"] = isinstance(stopped, asyncio.CancelledError)
    if isinstance(stopped, OutlastError):  # keep what may be hours of results, and add the error to them
        document["errors"].append({"seed": None, "message": stopped.message, "replay": None})
    if options.as_json:
        print_json(document)
    else:
        _print_search(document, found.suspects)
    if document["interrupted"]:
        return INTERRUPTED
    if document["errors"]:
        return OUR_FAULT
    return SUSPECTED if found.suspects else 0


def replay(options: SearchOptions, what: str) -> int:
    """Simulate one run, and print its events together with the cluster manager's log.

    ``what`` is either a number, which is the seed of a random fault scenario, or a drill.
    """
    drill: DrillSpec | None = None
    if what.isdecimal():
        spec, seed = _cluster(options), int(what)
    else:
        # Imported here, because only the replay of a drill needs this module.
        from outlast._internal.frontends.cli.experiments.drills import plan

        planned, spec = plan(what, options, options.overrides())
        drill, seed = planned.drill, options.seed
    with simulation(spec) as (simulator, space):
        drill = drill or scenario_drill(space, space.draw(seed))
        try:
            run = simulator.run(drill, seed, log=True)
        except SimulationError as error:
            raise SimulationError(f"seed {seed}: {error.message}", hint=error.hint) from error
        limits = {"not_modelled": list(simulator.not_modelled), "warnings": list(simulator.warnings)}
        document: dict[str, Any] = {"simulated": simulator.version, "seed": seed, **limits}
    document |= {"drill": written_drill(drill, spec), "run": asdict(run)}
    if options.as_json:
        print_json(document)
        return 0
    for line in document["drill"].splitlines():
        say(line)
    say("")
    trace = [*((event, "*") for event in run.events), *((event, " ") for event in run.log)]
    for event, mark in sorted(trace, key=lambda line: line[0].at_s):
        say(f"{event.at_s:8.3f} {mark} {event.node:<10} {event.text}")
    say(f"\nSIMULATED  {document['simulated']}, seed {seed}: {_figures(run)}")
    _print_limits(document)
    return 0


def work_on_batch(file: str) -> int:
    """Run the batch of scenarios that a search has written to a file, and print the result."""
    inputs = read_inputs(lambda: RunInputs(batch=read_text(Path(file))))
    try:
        batch = BATCH_JSON.validate_json(inputs.batch)
    except ValueError as error:
        raise ConfigError("this batch file was not written by this version of Outlast", file=file) from error
    signals: list[int] = []
    signal.signal(signal.SIGTERM, lambda number, _frame: signals.append(number))
    print_json(RESULT_JSON.dump_python(run_batch(batch, lambda: bool(signals)), mode="json"))
    return 0


def _cluster(options: SearchOptions) -> ClusterSpec:
    spec = load_cluster(options.system or default_system(), ["ports={}", *options.overrides()])
    if refusal := spec_refusal(spec):
        raise ConfigError(refusal)
    return spec


def _check_out(out: str | None) -> None:
    """Reject a directory that holds drills from another search, because the two sets would get mixed up."""
    if out is not None and [*Path(out).glob("suspect-*.yaml"), *Path(out).glob("error-*.yaml")]:
        raise ConfigError(
            f"{out} already contains drill files from another search",
            key="--out",
            hint="specify another directory",
        )


def _write_drills(found: SimulatedSearchResult, spec: ClusterSpec, out: str | None) -> dict[str, str]:
    """Write a drill file for each suspected problem, and for each simulation error that recorded a drill.

    Return the files' paths by drill name.
    """
    texts = {suspect.drill.name: written_drill(suspect.drill, spec) for suspect in found.suspects}
    texts |= {f"error-{number}": error.drill for number, error in enumerate(found.errors, 1) if error.drill}
    if not texts:
        return {}
    folder = new_run_folder("search") if out is None else Path(out)
    files = {name: str(folder / f"{name}.yaml") for name in texts}
    for name, text in texts.items():
        write_file(files[name], text)
    return files


def _document(
    found: SimulatedSearchResult, files: Mapping[str, str], options: SearchOptions
) -> dict[str, Any]:
    def replay_command(name: str, seed: int) -> str:
        # Drop the search's trailing "--seed N". The replay command takes the scenario's seed instead.
        cluster = options.words()[:-2]
        what = [files[name], "--seed", str(seed)] if name in files else [str(seed), *cluster]
        return shlex.join(["outlast", "search", "--simulate", "--replay", *what])

    suspects = [
        {
            "kind": suspect.kind.value,
            "title": suspect.drill.title,
            "shape": list(suspect.shape),
            "times": suspect.times,
            "shown": suspect.shown,
            "tried": suspect.tried,
            "seed": suspect.seed,
            "drill_file": files[suspect.drill.name],
            "confirm": shlex.join(["outlast", "drill", files[suspect.drill.name]]),
            "replay": replay_command(suspect.drill.name, suspect.seed),
            "run": asdict(suspect.run),
        }
        for suspect in found.suspects
    ]
    return {
        "simulated": found.version,
        "seed": options.seed,
        "scenarios": found.scenarios,
        "seconds": round(found.seconds, 1),
        "suspects": suspects,
        "errors": [
            {
                "seed": error.seed,
                "message": error.message,
                "replay": replay_command(f"error-{number}", error.seed),
            }
            for number, error in enumerate(found.errors, 1)
        ],
        "not_modelled": list(found.not_modelled),
        "warnings": list(found.warnings),
    }


def _print_search(document: dict[str, Any], suspects: Sequence[Suspect]) -> None:
    of = f" of {document['simulated']}" if document["simulated"] else ""
    ended = ", interrupted" if document["interrupted"] else ""
    say(
        f"SIMULATED  {document['scenarios']:,} scenarios{of} in {document['seconds']:.0f} s "
        f"(seed {document['seed']}{ended}): {len(suspects) or 'nothing'} suspected"
    )
    counts: Counter[str] = Counter()
    for suspect, shown in zip(suspects, document["suspects"], strict=True):
        counts[HEADINGS[suspect.kind]] += 1
        if counts[HEADINGS[suspect.kind]] > SHOWN_PER_KIND:
            continue
        share = (
            f"reproduced with {suspect.shown} of {suspect.tried} other seeds"
            if suspect.tried
            else "not fully shrunk"
        )
        say(f"\nsuspected  {suspect.drill.title}")
        say(f"  seen {plural(suspect.times, 'time')}; {share}; {_figures(suspect.run)}")
        say(f"  confirm  {shown['confirm']}")
        say(f"  trace    {shown['replay']}")
    if more := {
        heading: count - SHOWN_PER_KIND for heading, count in counts.items() if count > SHOWN_PER_KIND
    }:
        kinds = ", ".join(f"{heading.lower()}: {count}" for heading, count in more.items())
        folder = Path(document["suspects"][0]["drill_file"]).parent
        say(
            f"\n{sum(more.values())} more not shown ({kinds}). All drills are in {folder}; --json lists them."
        )
    errors = document["errors"]
    if errors:
        say(f"\nThe simulation itself failed {plural(len(errors), 'time')}, so this search is incomplete:")
    for error in [*errors[:-1][: ERRORS_SHOWN - 1], *errors[-1:]]:
        say(f"  seed {error['seed']}: {error['message']}" if error["replay"] else f"  {error['message']}")
        if error["replay"]:
            say(f"    {error['replay']}")
    _print_limits(document)


def _print_limits(document: dict[str, Any]) -> None:
    say("\nSimulation results are not a verdict. Run a drill on a real cluster to confirm them.")
    for heading, key in (("Not modelled", "not_modelled"), ("Warnings", "warnings")):
        if document[key]:
            say(f"{heading}:")
        for line in document[key]:
            say(f"  {line}")


def _figures(run: SimulatedRun) -> str:
    parts = [f"{run.acked_lost:,} of {run.acked:,} committed writes lost", f"downtime {run.outage_s:.1f} s"]
    parts += [f"split brain for {run.two_writers_s:.1f} s"] if run.two_writers_s else []
    parts += [] if run.has_primary else ["no single primary at the end"]
    parts += [f"did not rejoin: {', '.join(run.not_rejoined)}"] if run.not_rejoined else []
    parts += [f"no effect: {step}" for step in run.ineffective]
    return ", ".join(parts)
