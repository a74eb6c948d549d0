"""A cluster that Outlast created, which supports faults and recorded workloads."""

from __future__ import annotations

import asyncio
import logging
import random
import re
import secrets
from collections.abc import Iterable, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import replace
from pathlib import Path
from types import TracebackType
from typing import Any

import psycopg
from psycopg.conninfo import conninfo_to_dict

from outlast._internal.base.clock import deadline_ns, now_ns, seconds_between
from outlast._internal.base.config import ClusterSpec, DrillSpec, WorkloadSpec
from outlast._internal.base.config.target_lists import join_targets
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ClusterError, ConfigError, FaultError, UnavailableError
from outlast._internal.base.units import parse_rate_per_s
from outlast._internal.drill.faults import journal
from outlast._internal.drill.faults.base import Fault, with_defaults
from outlast._internal.drill.faults.fast_forward import unsupported_reason
from outlast._internal.drill.faults.registry import fault as fault_named
from outlast._internal.drill.faults.target_validation import check_injection
from outlast._internal.drill.run.injections import Injections, OpenInjection
from outlast._internal.drill.run.nemesis import FAILOVER_GRACE_S
from outlast._internal.drill.run.operator import operator
from outlast._internal.drill.workloads import WORKLOADS
from outlast._internal.frontends.api.acked_writes import READ_TIMEOUT_S
from outlast._internal.frontends.api.base import ClusterHandle, Limits
from outlast._internal.frontends.api.connection_info import ConnectionInfo
from outlast._internal.frontends.api.endpoint_port import EndpointPort
from outlast._internal.frontends.api.loop_thread import LoopThread
from outlast._internal.frontends.api.recording import LONGEST_S, SEED_BITS, Recorded, Recording
from outlast._internal.lab.clusters import lifecycle, lookup
from outlast._internal.lab.clusters import operation as operate
from outlast._internal.lab.clusters.removal import take_down
from outlast._internal.lab.clusters.restart import start_on_request
from outlast._internal.lab.clusters.service_registry import log_files, with_services
from outlast._internal.lab.hosts import certificates
from outlast._internal.lab.interfaces.base import Cluster, ClusterView, HasServers, Role, Switchable
from outlast._internal.lab.interfaces.safety import adapted
from outlast._internal.lab.interfaces.sealed_hosts import entry_ports
from outlast._internal.lab.interfaces.wait import wait_until_ready
from outlast._internal.lab.routes.registry import route as route_to
from outlast._internal.postgres.endpoint import endpoint_of
from outlast._internal.postgres.servers.views import Connection
from outlast._internal.results.checkers.definition import LIMITS
from outlast._internal.results.report.fault_report import ending_note

LOG = logging.getLogger("outlast")


class Injected:
    """A fault that lasts for the duration of a ``with`` block.

    Its ``targets`` and ``evidence`` attributes are set when the block is entered.
    """

    def __init__(self, own: OwnCluster, kind: Fault, on: str, params: Mapping[str, JSON], seed: int) -> None:
        self._own = own
        self.fault = kind
        self.on = on
        self.params = params
        self.seed = seed
        self.targets: tuple[str, ...] = ()
        self.evidence = ""

    def __str__(self) -> str:
        where = ", ".join(self.targets) or self.on
        return f"{self.fault.name} on {where}" + (f" ({self.evidence})" if self.evidence else "")

    def __enter__(self) -> Injected:
        self._own._inject(self)  # noqa: SLF001 - hidden from users
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None,
                 trace: TracebackType | None) -> None:  # fmt: skip
        try:
            self._own._heal(self)  # noqa: SLF001 - hidden from users
        except FaultError as worse:
            if error is None:
                raise
            error.add_note(worse.message)


class OwnCluster(ClusterHandle):
    """A cluster in a lab, created by ``outlast.cluster``. It runs for the duration of its ``with`` block."""

    def __init__(
        self, spec: ClusterSpec | None, lab: str, limits: Limits, *, keep: bool, fast_forward: bool = False
    ) -> None:
        if fast_forward and (reason := unsupported_reason(spec or lookup.attach(lab, lookup.LOOK).spec)):
            raise ConfigError(reason)
        super().__init__(LoopThread(), lab, limits)
        self.requested_spec = spec
        self._running: Cluster | None = None
        self._injections: Injections | None = None
        self._operator: Future[None] | None = None
        self._endpoint: EndpointPort | None = None
        self._unhealed: dict[Injected, OpenInjection] = {}
        self.keep = keep
        self.uses_fast_forward = fast_forward
        self.injected: list[Injected] = []
        self.recordings: list[Recording] = []

    def __enter__(self) -> OwnCluster:
        try:
            running = self._runner.run(self._find() if self.requested_spec is None else self._bring_up())
        except BaseException:
            self._runner.close()
            raise
        self._running = running
        self.name = running.lab.name
        self._injections = Injections(running, now_ns(), self._say)
        self._operator = self._runner.start(self._operate())
        try:
            self._runner.run(self._open_endpoint())
        except BaseException:
            self.__exit__(None, None, None)
            raise
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None,
                 trace: TracebackType | None) -> None:  # fmt: skip
        try:
            for recording in self.recordings:
                if recording.is_running:
                    recording.abandon()
            if self._operator is not None:
                self._operator.cancel()
            if self._endpoint is not None:
                self._runner.run(self._endpoint.close(), finish=True)
            self._runner.run(self._leave(), finish=True)
        finally:
            self._running = None
            self._runner.close()

    async def _bring_up(self) -> Cluster:
        assert self.requested_spec is not None
        return (await lifecycle.bring_up(self.requested_spec, self.name, self._say, keep=False)).cluster

    async def _find(self) -> Cluster:
        """Attach to the lab that is already running, and wait until its cluster is ready."""
        running = lookup.attach(self.name)
        await wait_until_ready(running, self.limits.ready_s)
        return running

    async def _open_endpoint(self) -> None:
        if endpoint_of(self.spec):
            endpoint = EndpointPort(self.running)
            await endpoint.open()
            self._endpoint = endpoint

    def _refresh_endpoint(self) -> None:
        """End the endpoint's stale period, so that the next test and its fixtures reach the primary."""
        if self._endpoint is not None:
            self._runner.run(self._endpoint.catch_up())

    async def _operate(self) -> None:
        """Stand in for a human operator, who performs failovers if the cluster has no manager. Runs until cancelled."""
        async with operator(self.running, self._operator_acts):
            await asyncio.Event().wait()

    def _operator_acts(self, action: str) -> None:
        self._say(action)
        for recording in self.recordings:
            recording.operator_acts(action)

    async def _leave(self) -> None:
        if self._injections is not None and self.keep:
            await self._injections.heal_all()
        if self.requested_spec is None:
            return
        lab = self.running.lab
        if self.keep:
            await lifecycle.keep_lab(self.running)
            return
        removed = await take_down(lab.name)
        await lab.destroy()  # releases the resources that this process holds for the lab
        if removed.residue:
            raise ClusterError(f"lab {lab.name} was not completely removed: {', '.join(removed.residue)}")

    @property
    def running(self) -> Cluster:
        """The underlying asynchronous cluster. Raises ConfigError outside the ``with`` block."""
        if self._running is None:
            raise ConfigError(
                f"the cluster {self.name} is not running", hint="use the cluster inside its 'with' block"
            )
        return self._running

    @property
    def spec(self) -> ClusterSpec:
        """The cluster's settings."""
        return self.running.spec

    @property
    def failover_timeout_s(self) -> float:
        """How long to wait for a failover.

        This is ``Limits.failover_s`` if that is set. Otherwise it is the downtime that the cluster's timeouts
        imply, plus a margin.
        """
        return self.limits.failover_s or self.running.model.outage_s + FAILOVER_GRACE_S

    @property
    def endpoints(self) -> ConnectionInfo:
        """The connection details of the PostgreSQL servers, with the ports on 127.0.0.1 that lead into the lab."""
        running = self.running
        if not isinstance(running, HasServers):
            raise UnavailableError(f"{running.spec.system} has no PostgreSQL servers to connect to")
        published = running.lab.published
        return ConnectionInfo(
            {
                node.name: ("127.0.0.1", published[node.name].port)
                for node in running.spec.nodes
                if node.name in published
            },
            self.database_override or running.spec.database,
            running.spec.user,
            str(running.credentials.passfile),
            certificates.libpq_parameters(running.lab.folder),
            entry=tuple(("127.0.0.1", port) for port in entry_ports(running.lab)),
            endpoint=self._endpoint.address if self._endpoint else None,
        )

    def route(self, kind: str, role: str = "primary") -> str:
        """Return a libpq connection string that goes through ``haproxy``, ``pgbouncer`` or ``pgpool``."""
        view = route_to(self.running, kind, Role(role))
        if view.published_port is None:
            raise UnavailableError(f"the {kind} route has no published port for role {role}")
        through = replace(self.endpoints, servers={kind: ("127.0.0.1", view.published_port)})
        if kind != "entry":
            through = replace(through, entry=())
        # PgBouncer selects the standbys by an alias, which exists only for the cluster's own database.
        alias = conninfo_to_dict(view.dsn).get("dbname")
        if alias and alias != self.spec.database:
            if through.database != self.spec.database:
                raise UnavailableError(
                    f"the {kind} route for role {role} does not serve the database {through.database}",
                    hint=f'use dsn("{role}")',
                )
            through = replace(through, database=str(alias))
        return through.dsn(role)

    # Fault injection

    def inject(
        self, fault: str, on: str | Sequence[str] = "primary", *, seed: int | None = None, **params: JSON
    ) -> Injected:
        """Return a context manager that injects a fault on entry and heals it on exit.

        Args:
            fault: The name of the fault; see ``outlast ls faults``.
            on: A target such as ``primary`` or ``one-standby``, a node name, or a list of these.
            seed: A seed that repeats the random choices of an earlier injection.
            params: The fault's parameters; see ``outlast show fault NAME``.

        Raises:
            ConfigError: The fault or a parameter is invalid.
            UnavailableError: This cluster or machine does not support the fault.
            FaultError: The fault did not take effect on entry, or could not be healed on exit.
        """
        kind = adapted(fault_named(fault), self.running)
        complete = with_defaults(kind, params)
        on = join_targets(on)
        check_injection(kind, on, complete, self.running)
        return Injected(self, kind, on, complete, secrets.randbits(SEED_BITS) if seed is None else seed)

    def _inject(self, injected: Injected) -> None:
        injections = self._injections
        assert injections is not None, "the cluster has not been started"

        async def inject() -> OpenInjection:
            self._before_fault = (await self._view()).primary
            deadline = deadline_ns(self.failover_timeout_s)
            open_injection = await injections.inject(
                injected.fault,
                injected.on,
                injected.params,
                random.Random(injected.seed),
                planned_ns=now_ns(),
                deadline=deadline,
            )
            record = injections.records[open_injection.place]
            injected.targets, injected.evidence = record.targets, record.evidence
            if record.effective is not True:
                await injections.heal(open_injection)
                verb = "did not take effect" if record.effective is False else "may not have taken effect"
                raise FaultError(
                    f"{injected.fault.name} on {', '.join(record.targets)} {verb}: {record.evidence}"
                )
            if not self.uses_fast_forward:
                return open_injection
            for skip in await injections.fast_forward(open_injection):
                injected.evidence += f"; {skip}"
                if not skip.skipped:
                    await injections.heal(open_injection)
                    raise FaultError(f"fast-forward did not take effect: {skip}")
            return open_injection

        self._unhealed[injected] = self._runner.run(inject())
        self.injected.append(injected)

    def _heal(self, injected: Injected) -> None:
        injections, open_injection = self._injections, self._unhealed.pop(injected, None)
        if injections is None or open_injection is None:
            return
        self._runner.run(injections.heal(open_injection), finish=True)
        record = injections.records[open_injection.place]
        if note := ending_note(record.ending, record.ending_evidence):
            held_s = seconds_between(record.started_ns, record.end_ns or now_ns())
            injected.evidence = f"{record.evidence}; held for {held_s:.1f} s; {note}"
        if record.healed_ns is None:
            raise FaultError(
                f"{injected}: {record.evidence}", hint=f"to retry, run: outlast heal --lab {self.name}"
            )

    # Switchover, failover and repair

    def switchover(self, to: str | None = None) -> str:
        """Perform a switchover and return the new primary, without waiting for the other nodes.

        Raises ClusterError if the cluster manager refuses.
        """
        return self._moved(planned=True, to=to)

    def failover(self, to: str | None = None) -> str:
        """Promote a standby, even if the primary is down. Return the new primary without waiting for the others."""
        return self._moved(planned=False, to=to)

    def _moved(self, *, planned: bool, to: str | None) -> str:
        running = self.running
        if not isinstance(running, Switchable):
            raise UnavailableError(f"{running.spec.system} does not support manual switchover or failover")
        if to is not None:
            operate.known(running, to)

        async def move() -> str:
            self._before_fault = (await self._view()).primary
            return await (running.switchover(to) if planned else running.failover(to))

        return self._runner.run(move())

    def restart(self, *nodes: str) -> tuple[str, ...]:
        """Restart the given servers, or all of them, cleanly and one at a time. Standbys are restarted first."""
        everyone = [node.name for node in self.spec.nodes]
        restarting = operate.restart_all(
            self.running, nodes or everyone, self._say, ready_s=self.limits.ready_s
        )
        return tuple(self._runner.run(restarting))

    def heal(self) -> None:
        """Heal all faults, start any stopped servers, and wait for a healthy cluster.

        Raises FaultError if a fault cannot be healed, and ClusterError if the cluster does not become healthy.
        """

        async def mend() -> None:
            if self._injections is not None:
                await self._injections.heal_all()
            _healed, failed = await journal.heal_all(self.running)
            if failed:
                raise FaultError(f"could not heal: {'; '.join(failed)}")
            for member in self.spec.members():
                host = self.running.lab.hosts.get(member.name)
                if host is not None and host.is_on:
                    await start_on_request(self.running, member.name)
            await wait_until_ready(self.running, self.limits.ready_s)

        self._runner.run(mend())

    # Recording

    def history(
        self,
        workload: str = "append",
        *,
        clients: int = 4,
        rate: str | float | None = "200/s",
        name: str | None = None,
        route: str | None = None,
        limits: Mapping[str, Any] | None = None,
        **params: Any,
    ) -> Recording:
        """Return a recording: a workload that runs alongside your test and is checked when it stops.

        Use it as a context manager, or call its ``start`` and ``stop`` methods. Its clients run on a host in the
        lab.

        Args:
            workload: The name of the workload; see ``outlast ls workloads``.
            clients: The number of clients.
            rate: Operations per second, or None for no rate limit.
            name: The name under which the run is stored.
            route: How the clients connect to the primary, such as through ``haproxy`` or ``pgbouncer``.
            limits: Limits as in a drill's ``checks``, such as the maximum ``outage_s`` or the minimum
                ``availability``. Omitted limits have their defaults.
            params: The workload's parameters.
        """
        flattered = [key for key in LIMITS if key in (limits or {}) and LIMITS[key].includes_detection]
        if self.uses_fast_forward and flattered:
            reason = (
                f"{', '.join(flattered)} cannot be checked with fast-forward, which skips failure detection"
            )
            raise ConfigError(
                reason, key="limits", hint="remove the limit, or use a cluster without fast_forward"
            )
        # Some workloads do not support a rate or a number of clients, and would reject this method's defaults. For
        # those workloads, use no rate limit and one client.
        if rate == "200/s" and not getattr(WORKLOADS.get(workload), "takes_rate", True):
            rate = None
        if clients == 4 and not getattr(WORKLOADS.get(workload), "takes_clients", True):
            clients = 1
        try:
            rate_per_s = None if rate is None else parse_rate_per_s(rate)
        except ValueError as error:
            raise ConfigError(str(error), key="rate") from error
        spec = WorkloadSpec(name=workload, clients=clients, rate_per_s=rate_per_s, params=params)  # type: ignore[arg-type]
        stem = re.sub(r"[^A-Za-z0-9]+", "-", name or f"test-{workload}").strip("-")[:60] or "test"
        drill = DrillSpec(
            name=stem,
            title=f"Test with the {workload} workload",
            workload={workload: spec},
            duration_s=LONGEST_S,
            route=route,
            checks=dict(limits or {}),
            settle_s=self.limits.ready_s,
            recovery_s=self.limits.ready_s,
        )
        running = lookup.reload(self.running)
        injections = self._injections
        assert injections is not None, "the cluster has not been started"
        if any(recording.is_running for recording in self.recordings):
            raise ConfigError("a recording is already running", hint="stop the current recording first")
        made = Recording(self._runner, running, injections, drill)
        self.recordings.append(made)
        return made

    def assert_no_lost_writes(
        self,
        acknowledged: Iterable[Any] | None = None,
        *,
        table: str | None = None,
        column: str | None = None,
        query: str | None = None,
        exactly_once: bool = False,
        database: str | None = None,
    ) -> None:
        """Assert that no committed write was lost.

        Without arguments, this checks the latest recording, and stops it first if it is still running. With
        arguments, it checks your application's writes; see ``Cluster.assert_no_lost_writes``.
        """
        if exactly_once or any(value is not None for value in (acknowledged, table, column, query, database)):
            super().assert_no_lost_writes(
                acknowledged,
                table=table,
                column=column,
                query=query,
                exactly_once=exactly_once,
                database=database,
            )
            return
        if not self.recordings:
            raise ConfigError(
                "no workload has been recorded",
                hint="record one in a 'with c.history():' block, or pass the committed values with table= and column=",
            )
        recorded: Recorded = self.recordings[-1].stop()
        recorded.assert_no_lost_writes()

    def logs(self, node: str | None = None) -> dict[str, dict[str, Path]]:
        """Return the paths of the log files by node and log name. The files are removed with the lab."""
        names = [member.name for member in self.spec.members()]
        if node is not None and node not in names:
            raise ConfigError(f"unknown node {node}", hint=f"nodes: {', '.join(names)}")
        by_node = {name: dict(log_files(self.running, name)) for name in ([node] if node else names)}
        return {name: logs for name, logs in by_node.items() if logs}

    # Methods that ClusterHandle requires

    async def _view(self) -> ClusterView:
        return await with_services(lookup.reload(self.running))

    async def _connect(self, database: str | None = None) -> Connection:
        running = self.running
        if not isinstance(running, HasServers):
            raise UnavailableError(f"{running.spec.system} has no PostgreSQL servers")
        primary = (await running.view()).primary
        if primary is None:
            raise ClusterError("cannot read the data back, because no node is accepting writes")
        try:
            return await running.connect(
                primary, database=database or running.spec.database, timeout_s=READ_TIMEOUT_S
            )
        except (psycopg.Error, OSError, TimeoutError) as error:
            raise ClusterError(f"cannot read the data back from {primary}: {error}") from error

    def _say(self, message: str) -> None:
        LOG.info("%s: %s", self.name, message)
