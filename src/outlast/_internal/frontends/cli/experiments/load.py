"""``outlast load``: runs a recorded workload on a running lab or on the user's own cluster."""

from __future__ import annotations

import shutil
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

import click

from outlast._internal.base.config import DrillSpec, WorkloadSpec
from outlast._internal.base.config.document import did_you_mean
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.units import parse_rate_per_s
from outlast._internal.drill.run.conclude import RunResult
from outlast._internal.drill.run.drill import run_drill
from outlast._internal.drill.run.external_load import (
    DEFAULT_PROTOCOL,
    PROTOCOLS,
    ExternalEndpoint,
    load_external,
)
from outlast._internal.drill.run.prepare import plan_drill, prepare_drill
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.drill.workloads import WORKLOADS
from outlast._internal.frontends.cli.console import Reporter
from outlast._internal.frontends.cli.differences import accept_option
from outlast._internal.frontends.cli.experiments.by_dsn import attaching, dsn_option
from outlast._internal.frontends.cli.experiments.verdict import show_run
from outlast._internal.frontends.cli.options import (
    Duration,
    RunOptions,
    collect,
    given,
    json_option,
    lab_option,
    route_option,
    seed_option,
)
from outlast._internal.frontends.cli.output import EXIT_CODES, asynchronous, print_json
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.interfaces.safety import in_use
from outlast._internal.results.history.access import counted_once, reads, without_probes, writes
from outlast._internal.results.history.op import Outcome


@dataclass(frozen=True, slots=True)
class LoadOptions(RunOptions):
    """The options of ``load``.

    ``duration`` is in seconds, and ``rate`` is as the user wrote it. ``bootstrap``, ``protocol``, ``topic`` and
    ``client_config`` describe a cluster that is not in a lab.
    """

    duration: float = 30.0
    clients: int = 8
    rate: str | None = None
    bootstrap: str | None = None
    protocol: str | None = None
    topic: str | None = None
    client_config: str | None = None

    def replay(self, workload: str, argv: Sequence[str]) -> list[str]:
        """Return the command line that repeats this run."""
        return [
            *(
                "outlast",
                "load",
                workload,
                "--duration",
                f"{self.duration:g}s",
                "--clients",
                str(self.clients),
            ),
            *self.lab_words(),
            *given(
                ("--rate", self.rate),
                ("--route", self.route),
                ("--bootstrap", self.bootstrap),
                ("--protocol", self.protocol),
                ("--client-config", self.client_config),
            ),
            *("--seed", str(self.seed), *(["--", *argv] if argv else [])),
        ]


@click.command()
@click.argument("workload")
@click.argument("argv", nargs=-1, type=click.UNPROCESSED, metavar="[-- PROGRAM…]")
@collect(
    LoadOptions,
    lab_option,
    dsn_option,
    click.option(
        "--duration", type=Duration(), default="30s", show_default=True, help="Duration of the workload."
    ),
    click.option(
        "--clients",
        type=click.IntRange(1, 1000),
        default=8,
        show_default=True,
        help="Number of concurrent clients.",
    ),
    route_option,
    accept_option,
    click.option("--rate", metavar="R", help="Operations per second, such as 500/s. Default: unlimited."),
    seed_option(),
    click.option(
        "--bootstrap",
        metavar="HOST:PORT,…",
        help="Run against an existing cluster at these addresses instead of a lab (log and kv workloads only).",
    ),
    click.option(
        "--protocol",
        type=click.Choice(PROTOCOLS),
        help="Protocol to use with --bootstrap. Default: kafka for the log workload, etcd for kv.",
    ),
    click.option(
        "--topic", metavar="T", help="Empty topic or key prefix to use with --bootstrap. Default: a new one."
    ),
    click.option(
        "--client-config",
        metavar="FILE",
        help="File of librdkafka properties for TLS and SASL, to use with --bootstrap.",
    ),
    json_option,
)
@asynchronous
@attaching
async def load(workload: str, argv: Sequence[str], options: LoadOptions) -> int:
    """Run a workload on a running lab without faults, and check its history.

    The workload named "command" runs your own PROGRAM, with the connection settings in its environment. With
    --bootstrap, the log workload runs against any Kafka or etcd cluster, and the kv workload against any etcd cluster.
    """
    _check(workload, argv, options)
    try:
        rate_per_s = None if options.rate is None else parse_rate_per_s(options.rate)
    except ValueError as error:
        raise ConfigError(str(error), key="--rate") from error
    spec = WorkloadSpec(
        name=workload,
        clients=options.clients,  # type: ignore[arg-type]
        rate_per_s=rate_per_s,
        params={"argv": list(argv)} if argv else {},
    )
    with Reporter(f"load-{workload}") as progress:
        request = options.request(options.replay(workload, argv), progress, ())
        if options.bootstrap is not None:
            result = await _load_external(options.bootstrap, spec, options, request)
        else:
            result = await _load_lab(spec, options, request)
    report = result.report()
    if options.as_json:
        print_json(report.to_document())
    else:
        ops = result.history.ops
        done = without_probes(ops, reads(ops) | writes(ops)) & ops.outcome_is(Outcome.OK) & counted_once(ops)
        count = int((done & (ops.complete_ns >= result.history.start_ns)).sum())
        rate = f"{count / options.duration:,.0f} successful operations per second"
        show_run(report, ("Throughput", f"{rate} over {options.duration:g} s"))
    return EXIT_CODES[result.verdict]


def _check(workload: str, argv: Sequence[str], options: LoadOptions) -> None:
    """Raise ConfigError or UsageError for options that make no sense together."""
    parameters = getattr(WORKLOADS.get(workload), "parameters", ())
    if argv and all(parameter.name != "argv" for parameter in parameters):
        raise click.UsageError(
            f"the {workload} workload does not run a program; use 'outlast load command -- PROGRAM…'"
        )
    external = given(
        ("--protocol", options.protocol),
        ("--topic", options.topic),
        ("--client-config", options.client_config),
    )
    if options.bootstrap is None and external:
        raise ConfigError("requires --bootstrap", key=external[0])
    if options.bootstrap is not None and options.lab is not None:
        raise ConfigError("cannot be used with --lab", key="--bootstrap")
    if options.bootstrap is not None and options.route is not None:
        raise ConfigError("cannot be used with --bootstrap, because routes exist only in labs", key="--route")
    if workload not in WORKLOADS:
        raise ConfigError(f"unknown workload {workload}", hint=did_you_mean(workload, sorted(WORKLOADS)))
    if argv and shutil.which(argv[0]) is None:
        raise ConfigError(
            f"program not found: {argv[0][:200]}", hint="specify a path, or the name of a program on PATH"
        )


async def _load_external(
    addresses: str, spec: WorkloadSpec, options: LoadOptions, request: RunRequest
) -> RunResult:
    protocol = options.protocol or DEFAULT_PROTOCOL.get(spec.name)
    if protocol is None:
        raise ConfigError(
            f"the {spec.name} workload uses the PostgreSQL protocol, so it requires a lab",
            key="--bootstrap",
            hint=f"use one of these workloads with --bootstrap: {', '.join(DEFAULT_PROTOCOL)}",
        )
    there = ExternalEndpoint(addresses, protocol, options.topic or "", options.client_config or "")
    return await load_external(there, spec, options.duration, request)


async def _load_lab(spec: WorkloadSpec, options: LoadOptions, request: RunRequest) -> RunResult:
    drill = DrillSpec(
        name=f"load-{spec.name}",
        title=f"Run the {spec.name} workload without faults",
        workload={spec.name: spec},
        duration_s=options.duration,
        route=options.route,
    )
    async with in_use(lookup.attach(options.lab, "load"), faults=False) as cluster:
        return await run_drill(cluster, prepare_drill(plan_drill(drill, cluster.spec), cluster), request)


COMMANDS: Final = (load,)
