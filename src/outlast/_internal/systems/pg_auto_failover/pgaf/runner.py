"""Runs one ``.pgaf`` test specification in an empty lab, and produces a report with one check for each step.

The run stops at the first failed step, because later steps depend on it. No port is published, because these
clusters use ``trust`` authentication by default.
"""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from ipaddress import ip_network
from pathlib import Path

from outlast._internal.base.clock import now_ns, seconds_between, timestamp
from outlast._internal.base.config import ClusterSpec, load_cluster
from outlast._internal.base.errors import OutlastError
from outlast._internal.drill.run.aborted_runs import Unjudged, code_report, error_finding
from outlast._internal.drill.run.node_logs import FOLDER, end_of
from outlast._internal.drill.run.overload_monitor import OverloadMonitor
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.lab.clusters.lifecycle import empty_lab
from outlast._internal.lab.hosts.runtimes import LabPlan
from outlast._internal.lab.interfaces.builds import build_folders
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.overload import too_busy
from outlast._internal.results.history.attempts import REPEATED_STEPS_CHECK
from outlast._internal.results.report.suite_report import CodeCheckReport
from outlast._internal.systems.pg_auto_failover import keeper
from outlast._internal.systems.pg_auto_failover.pgaf.image import PgafImage
from outlast._internal.systems.pg_auto_failover.pgaf.interpreter import Interpreter
from outlast._internal.systems.pg_auto_failover.pgaf.language import PgafFile, load_pgaf
from outlast._internal.systems.pg_auto_failover.pgaf.service import PgafService


class PgafRun:
    """A runnable ``.pgaf`` test: the parsed file, and the binaries chosen by the ``bin`` and ``version`` settings.

    The constructor raises UnavailableError if the programs are missing or too old, before any lab is created.
    """

    def __init__(self, file: PgafFile, spec: ClusterSpec) -> None:
        self._file, self._spec = file, spec
        self._image = PgafImage(file, spec)

    async def run(self, request: RunRequest) -> CodeCheckReport:
        """Run the specification. A run that does not pass is stored with its logs.

        Raises UnavailableError or HostError if the lab cannot be created.
        """
        file, spec, image = self._file, self._spec, self._image
        title = f"{image.program}, PostgreSQL {image.postgres.version}"
        what = Unjudged(file.path.stem, title, spec, request.seed, request.replay, now_ns(), timestamp())
        addresses = {
            member.name: str(ip_network(spec.subnet)[10 + at]) for at, member in enumerate(file.members)
        }
        names = "".join(
            f"{address} {name}\n" for name, address in {"localhost": "127.0.0.1", **addresses}.items()
        )
        plan = LabPlan(spec.subnet, visible=[*build_folders(spec), str(file.path.resolve().parent)])
        async with empty_lab(spec.runtime, f"pgaf-{secrets.token_hex(4)}", plan) as lab:
            services = {}
            for member in file.members:
                host = await lab.add_host(member.name, addresses[member.name], power=False)
                services[member.name] = PgafService(file, member, host, image)
                await services[member.name].install(names)
            report = await code_report(what, await self._steps(services, request), request)
            if report.store:
                await asyncio.to_thread(_store_logs, services, Path(report.store, FOLDER))
        return report

    async def _steps(self, services: Mapping[str, PgafService], request: RunRequest) -> list[Finding]:
        interpreter = Interpreter(services, request.say)
        setup = dict(self._file.steps).get("setup", ())
        steps = [("cluster", partial(interpreter.bring_up, [*self._file.formations], setup))]
        steps += [(name, partial(interpreter.run, commands)) for name, commands in self._file.steps]
        findings: list[Finding] = []
        for name, step in steps:
            request.say(f"step {name}")
            began, watch, finding = now_ns(), OverloadMonitor(), Finding(name, Verdict.PASS, "done")
            try:
                async with watch.running():
                    await step()
            except OutlastError as error:
                finding = error_finding(error)
                if not findings:
                    finding = Finding(
                        name, Verdict.INVALID, f"the cluster did not start (see its logs): {error.message}"
                    )
                # These tests assume that the cluster reacts within fixed sleeps, so an overloaded machine can
                # fail any step. Such a failure is reported as invalid.
                if busy := too_busy(watch.lateness(), (), began, now_ns()):
                    finding = Finding(
                        name, Verdict.INVALID, f"{busy}: {finding.summary}", obstacle="overload"
                    )
            findings.append(replace(finding, name=name, elapsed_s=round(seconds_between(began, now_ns()), 3)))
            if finding.verdict is not Verdict.PASS:
                break
        if interpreter.deadlocks:
            findings.append(Finding(REPEATED_STEPS_CHECK, Verdict.PASS, "; ".join(interpreter.deadlocks)))
        return findings


def _store_logs(services: Mapping[str, PgafService], folder: Path) -> None:
    folder.mkdir(mode=0o700)
    for name, service in services.items():
        (folder / f"{name}-{keeper.PROCESS}.log").write_bytes(end_of(service.log))


def load_run(path: Path, programs: Sequence[str]) -> PgafRun:
    """Load a specification for ``outlast drill``. ``programs`` holds the ``bin`` and ``version`` settings."""
    spec = load_cluster("pg_auto_failover", programs)
    return PgafRun(load_pgaf(path), spec)
