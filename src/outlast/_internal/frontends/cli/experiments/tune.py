"""``outlast tune``: recommends timeouts for a cluster manager.

For each candidate set of timeouts, it measures the downtime of a failover, and how large a disturbance the cluster
tolerates without failing over.
"""

from __future__ import annotations

import shutil
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

import click

from outlast._internal.base.config import ClusterSpec, load_cluster, preset_names, to_document
from outlast._internal.base.config.document import did_you_mean
from outlast._internal.base.config.writing import written, yaml_text
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.secrets import secrets_in
from outlast._internal.base.units import parse_duration_s
from outlast._internal.experiments.campaigns.executor import together
from outlast._internal.experiments.campaigns.executor_choice import LOCAL, executors
from outlast._internal.experiments.campaigns.grid import grid
from outlast._internal.experiments.campaigns.timings import Timing, knob_of, timings_within
from outlast._internal.experiments.campaigns.tune import (
    DISTURBANCES,
    Tolerance,
    Tuner,
    disturbed,
    pareto_front,
    recommended,
)
from outlast._internal.frontends.cli.console import Reporter
from outlast._internal.frontends.cli.differences import accept_option, require_acceptance
from outlast._internal.frontends.cli.experiments.executors import executor_option, jobs_option
from outlast._internal.frontends.cli.options import (
    Duration,
    OutputFile,
    collect,
    json_option,
    seed_option,
    set_option,
)
from outlast._internal.frontends.cli.output import EXIT_CODES, asynchronous, print_json, say, write_file
from outlast._internal.lab.hosts.state import new_run_folder
from outlast._internal.lab.interfaces import registry as system_registry

BAR_CHARS: Final = 24


@dataclass(frozen=True, slots=True)
class TuneOptions:
    """The options of ``tune``. Times are in seconds, and ``tolerate`` is the unparsed text of ``--tolerate``."""

    seed: int
    rto: float
    tolerate: str = ""
    sets: Sequence[str] = ()
    within: float = 1.0
    executor: str = LOCAL
    jobs: int | None = None
    out: str | None = None
    as_json: bool = False


@click.command()
@click.argument("system", metavar="SYSTEM|FILE")
@collect(
    TuneOptions,
    click.option("--rto", type=Duration(), required=True, metavar="D", help="Maximum acceptable downtime."),
    click.option(
        "--tolerate",
        default="",
        metavar="KIND=AMOUNT,…",
        help="Disturbances that must not cause a failover, such as stall=8s, partition=5s, dcs=15s, loss=10%, "
        "latency=200ms.",
    ),
    set_option,
    accept_option,
    click.option(
        "--within",
        type=Duration(),
        default="1",
        show_default=True,
        help="Precision with which tolerated durations are measured.",
    ),
    executor_option,
    jobs_option,
    click.option(
        "--out", "-o", type=OutputFile(), metavar="FILE", help="Write the recommended settings to this file."
    ),
    seed_option(top=2**62),
    json_option,
)
@asynchronous
async def tune(system: str, options: TuneOptions) -> int:
    """Measure how a cluster manager's timeouts trade failover time for stability, and recommend values.

    By default, this compares the shortest timeouts with the longest that --rto allows. To compare other values, list
    them with --set (patroni.ttl=20,30). Measuring each tolerance takes several runs.
    """
    wanted = objectives(options.tolerate)
    clusters = _clusters(system, options)
    require_acceptance(*clusters.values())
    for spec in clusters.values():
        for name, amount in wanted.items():
            disturbed(name, amount, spec)  # rejects an unsupported disturbance before anything runs
    async with executors(options.executor, options.jobs) as executor_for:
        folder = new_run_folder("tune")
        try:
            with Reporter(f"tune {system}") as progress:
                tuner = Tuner(executor_for(folder), folder, options.seed, options.within, progress)
                measured = await together(tuner.measure(*candidate, wanted) for candidate in clusters.items())
        finally:
            shutil.rmtree(folder, ignore_errors=True)
    best, front = recommended(measured, options.rto, wanted), pareto_front(measured)
    if options.out is not None and best is not None:
        text = _file(best.timing, clusters[best.timing])
        write_file(options.out, text, private=bool(secrets_in(text)))
    if options.as_json:
        documents: dict[Timing, JSON] = {
            tolerance.timing: _document(tolerance, clusters[tolerance.timing])
            | {"pareto": tolerance in front, "misses": list(tolerance.shortfalls(options.rto, wanted))}
            for tolerance in measured
        }
        chosen, file = (None, None) if best is None else (documents[best.timing], options.out)
        print_json(
            {
                "system": system,
                "settings": list(documents.values()),
                "recommended": chosen,
                "file": file,
                "inconclusive_attempts": [attempt.to_document() for attempt in tuner.inconclusive_attempts],
            }
        )
    else:
        for attempt in tuner.inconclusive_attempts:
            say(str(attempt))
        _print(measured, options.rto, wanted)
        if best is None:
            say("None of the measured settings meets all objectives.")
        else:
            say("Recommended settings:")
            for name, value in _values(best.timing, clusters[best.timing]).items():
                say(f"  {name} = {value}")
            say(
                "Risk: a disturbance beyond what these settings tolerate can cause a failover, which can lose commits "
                "with asynchronous replication."
            )
    return EXIT_CODES["pass" if best else "fail"]


def objectives(text: str) -> dict[str, float]:
    """Parse ``--tolerate`` into an amount for each disturbance, in that disturbance's unit. Raises ConfigError."""
    wanted = {}
    for name, _, amount in (entry.strip().partition("=") for entry in text.split(",") if entry):
        if name not in DISTURBANCES:
            raise ConfigError(
                f"unknown disturbance {name}", key="--tolerate", hint=did_you_mean(name, DISTURBANCES)
            )
        kind = DISTURBANCES[name]
        try:
            if kind.unit == "percent":
                wanted[name] = float(amount.removesuffix("%"))
            else:
                wanted[name] = parse_duration_s(amount) * (1000 if kind.unit == "ms" else 1)
        except ValueError:
            wanted[name] = 0.0
        if not 0 < wanted[name] <= kind.most:
            raise ConfigError(
                f"{name} must be above 0 and at most {kind.most:g} {kind.unit}, got {amount!r}",
                key="--tolerate",
            )
    return wanted


def _clusters(system: str, options: TuneOptions) -> dict[Timing, ClusterSpec]:
    """Return the sets of timeout settings to measure, each with the cluster spec that results from it.

    If ``system`` names a built-in preset, the ``fast`` profile is applied. A cluster file keeps its own profile.
    """
    fixed, cells = grid(options.sets)
    base = ["profile=fast", "dataset=null"] if system in preset_names() else []

    def cluster(timing: Sequence[str]) -> ClusterSpec:
        return load_cluster(system, [*base, "ports={}", *fixed, *timing])

    if len(cells) == 1:
        cells = tuple(timings_within(options.rto, cluster, fixed))
    clusters = {timing: cluster(timing) for timing in cells}
    for spec in clusters.values():
        knob_of(spec)
        if reason := system_registry.system(spec.system).illegal(spec):
            raise ConfigError(reason, key="--set")
    return clusters


def _values(timing: Timing, spec: ClusterSpec) -> dict[str, Any]:
    """Return the settings in ``timing`` and all other timeouts in effect, named as the cluster manager names them."""
    values: dict[str, Any] = dict(knob_of(spec).in_force(spec))
    for key in (text.partition("=")[0] for text in timing):
        value: Any = to_document(spec)
        for part in key.split("."):
            value = value[int(part)] if isinstance(value, list) else value.get(part)
        values[key.removeprefix(f"{spec.system}.")] = value
    return values


def _file(timing: Timing, spec: ClusterSpec) -> str:
    """Return the content of the ``--out`` file.

    This is the cluster manager's timeouts under its own names, or a complete cluster file if ``timing`` also varied
    other settings.
    """
    if any(not text.startswith(f"{spec.system}.") for text in timing):
        return written(spec)
    return yaml_text({**knob_of(spec).in_force(spec), **getattr(spec, spec.system)})


def _document(tolerance: Tolerance, spec: ClusterSpec) -> dict[str, JSON]:
    limits = {f"{name}_{DISTURBANCES[name].unit}": limit for name, limit in tolerance.forgives.items()}
    return {
        "values": _values(tolerance.timing, spec),
        "forgives": {
            **{key: limit.forgiven for key, limit in limits.items()},
            "not_s": limits["stall_s"].too_much,
            "rule_s": list(tolerance.rule_s),
        },
        "too_much": {key: limit.too_much for key, limit in limits.items()},
        "outage_s": tolerance.outage_s,
        "runs": tolerance.runs,
    }


def _print(measured: Sequence[Tolerance], rto_s: float, wanted: Mapping[str, float]) -> None:
    front = pareto_front(measured)
    longest_s = max(tolerance.outage_s or 0.0 for tolerance in measured)
    for tolerance in measured:
        notes = [
            f"{tolerance.runs} runs",
            *(f"misses the {name} objective" for name in tolerance.shortfalls(rto_s, wanted)),
        ]
        if tolerance in front:
            notes.append("Pareto-optimal")
        say(f"{' '.join(tolerance.timing)} ({', '.join(notes)})")
        outage = "writes did not resume" if tolerance.outage_s is None else f"{tolerance.outage_s:.1f} s"
        say(_bar("downtime", tolerance.outage_s or 0.0, longest_s) + outage)
        for name, limit in tolerance.forgives.items():
            line = _bar(name, limit.forgiven, max(other.forgives[name].forgiven for other in measured))
            unit = DISTURBANCES[name].unit
            line += f"tolerates {round(limit.forgiven, 1):g} {unit}"
            if limit.too_much is None:
                line += " (the most that was tested)"
            else:
                line += f" but not {round(limit.too_much, 1):g} {unit}"
            say(
                line
                + ("; the timeouts predict {:g}–{:g} s".format(*tolerance.rule_s) if name == "stall" else "")
            )


def _bar(name: str, value: float, greatest: float) -> str:
    return f"  {name:<10}{'#' * round(BAR_CHARS * value / (greatest or 1)):<{BAR_CHARS}} "


COMMANDS: Final = (tune,)
