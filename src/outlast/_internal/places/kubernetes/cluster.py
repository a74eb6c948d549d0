"""An attached cluster whose nodes are pods."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import AsyncIterator, Collection, Coroutine, Sequence
from dataclasses import replace
from functools import cached_property
from pkgutil import resolve_name
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import urlsplit

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.hosts.base import Lab
from outlast._internal.lab.interfaces.on_demand import on_demand
from outlast._internal.lab.interfaces.remote import CollectedLogs
from outlast._internal.lab.interfaces.wait import stop_polling
from outlast._internal.places.attached.guarded import AttachedCluster, ManagedCluster
from outlast._internal.places.attached.spec import AttachedNode
from outlast._internal.places.kubernetes import rbac
from outlast._internal.places.kubernetes.cloudnative.section import SYSTEM as CLOUDNATIVE
from outlast._internal.places.kubernetes.ephemeral import USES, EphemeralAgents
from outlast._internal.places.kubernetes.fault_table import FAULTS
from outlast._internal.places.kubernetes.kubectl import Kubectl
from outlast._internal.places.kubernetes.link import LOOPBACK, TICK_S, Destination, LinkSettings, link_of
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.pod_witness import PodWitness, renamed_pods
from outlast._internal.places.kubernetes.run_watch import WATCHES, RunWatch
from outlast._internal.places.kubernetes.secret_passfile import SecretPassfile, variable_passfile
from outlast._internal.places.kubernetes.spec import KubernetesSpec
from outlast._internal.results.history.rule_settings import RULE_SETTINGS

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

    from outlast._internal.base.config import DrillSpec, WorkloadSpec
    from outlast._internal.drill.faults.base import Fault
    from outlast._internal.drill.workloads.config import WorkerConfig
    from outlast._internal.lab.clusters.diagnosis import Diagnosis
    from outlast._internal.lab.interfaces.base import ClusterView
    from outlast._internal.lab.interfaces.probes import ObservationSink
    from outlast._internal.places.attached.managers import PrimaryManager
    from outlast._internal.places.kubernetes.relay_manifest import RelayPlan
    from outlast._internal.postgres.servers.remote_probe import ProbedServer

LOG: Final = logging.getLogger("outlast.plugins.kubernetes.cluster")

RUN_MAX_S: Final = 24 * 3600
"""The longest run, in seconds, unless ``limits.duration`` is set.

It determines the deadline after which Kubernetes stops the relay pod, which forwards Outlast's connections.
"""
DEADLINE_MARGIN_S: Final = 3600


class KubernetesCluster(AttachedCluster):
    """An attached cluster in Kubernetes, with the faults that ``fault_table`` lists.

    Outlast connects to the database pods through the "relay", a pod of its own that forwards TCP connections.
    """

    attached: KubernetesSpec
    pins_sessions = True
    _examine = on_demand(".doctor:examine_in_kubernetes")
    rerouting_s = 0.0
    """How many seconds a fault with ``heal: after_failover`` stays active after a standby has been promoted.

    This wait does not depend on the RTO.
    """
    in_place_type = "outlast._internal.assess.kubernetes.in_place:KubernetesInPlace"
    _primary_manager = on_demand(".switchover:primary_manager")
    _cloudnative_settings = on_demand(".cloudnative.settings:running_settings")
    relayed_timeouts = ("connect", "query")
    sample_s_min = 0.25
    """The shortest interval, in seconds, between samples of a server's state.

    The samples go through the relay pod, where faster sampling would cost as much CPU as the workload.
    """

    def __init__(
        self, lab: Lab, spec: ClusterSpec, attached: KubernetesSpec, *manager: PrimaryManager
    ) -> None:
        super().__init__(lab, spec, attached, *manager)
        self.section = section = attached.kubernetes
        self.kubectl = Kubectl(section.context, section.namespace)
        self.link = link_of(
            LinkSettings(
                kubectl=self.kubectl,
                server=section.server,
                selector=section.selector,
                role_label=section.role_label,
                container=section.container,
                image=section.relay_image,
                python=attached.python,
                deadline_s=int(attached.limits.duration_s or RUN_MAX_S) + DEADLINE_MARGIN_S,
            )
        )
        self.witnesses.append(PodWitness(attached, self.link.watch))
        self.denials: Mapping[str, rbac.Denial] = {}
        self.stopped_pods: set[str] = set()
        """The UIDs of terminating pods whose servers were seen to refuse connections."""
        self._has_warned = False
        self._ended_workloads = 0

    @cached_property
    def ephemeral(self) -> EphemeralAgents:
        """The helper processes that inject faults from ephemeral containers in the database pods.

        They are stopped when the ``reserve`` block ends.
        """
        return EphemeralAgents(self)

    async def pods(self) -> dict[str, Pod]:
        """Return the current pods by Outlast node name. This is cheap enough to poll. Raises KubectlError."""
        pods = await self.link.pods()
        return {node.name: pods[node.host] for node in self.attached.nodes if node.host in pods}

    async def move_relay_from(self, machines: Collection[str]) -> None:
        """Move the relay pod, which forwards Outlast's connections, off these Kubernetes nodes.

        Call this while a fault is being prepared. If the relay has to move, clients reconnect once. Raises
        UnavailableError if no other node can run it.
        """
        await self.link.open(self._needs)
        await self.link.move_from(machines)

    async def relay_plan(self) -> RelayPlan:
        """Return the settings with which the relay pod was started. Raises UnavailableError.

        They include an image with Python, which Outlast's other containers can use too.
        """
        await self.link.open(self._needs)
        return await self.link.relay_plan()

    def keeping_relay(self) -> contextlib.AbstractAsyncContextManager[None]:
        """Return a context manager that keeps one relay pod for all runs inside it, and removes the pod afterwards.

        Raises UnavailableError.
        """
        return self.link.held(self._needs)

    async def make_way(self, targets: Sequence[str]) -> None:
        """Move the relay pod off the Kubernetes nodes of ``targets``, so that a fault there does not hit the relay.

        Nothing is moved if all database pods run on those nodes. If the move fails, a warning is logged.
        """
        pods = await self.pods()
        machines = {pods[target].node for target in targets if target in pods}
        if {pod.node for pod in pods.values()} - {"", *machines}:
            try:
                await self.move_relay_from(machines)
            except UnavailableError as error:
                LOG.warning(
                    "warning: the relay pod shares a node with %s: %s", ", ".join(targets), error.message
                )

    def own_fault(self, kind: Fault) -> Fault | None:
        """Return the Kubernetes implementation of a fault, or None if it has none."""
        return resolve_name(FAULTS[kind.name])(kind, self) if kind.name in FAULTS else None

    def reached(self) -> KubernetesSpec:
        """Return the spec with the addresses and the password that this machine must use to connect.

        The pods and the Service get loopback ports, which the relay pod forwards. If the password comes from
        Kubernetes, the spec names a local password file that holds it.
        """
        return self._reached

    async def reach(self) -> None:
        """Start the relay pod, which forwards connections to the database pods, unless it is already running.

        A failure raises UnavailableError, except inside a ``reserve`` or ``keeping_relay`` block. There the error
        is ignored, and connections to the cluster fail instead.
        """
        try:
            await self.link.open(self._needs)
        except UnavailableError:
            if not self.link.is_held:
                raise

    def route_trouble(self, since_ns: int) -> str:
        """Return why Outlast's connections to the pods cannot be trusted, or "" if they can.

        The reason is either that the relay pod has failed since the monotonic time ``since_ns``, or that the
        database pods now have different names.
        """
        if renamed := self._renamed(self.link.watch.pods):
            return f"{renamed.message}, so this run cannot continue; {renamed.hint}"
        return self.link.trouble(since_ns)

    def lost_route(self) -> str:
        """Return the error if the relay pod has been failing to start for a long time, or else ""."""
        return self.link.lasting_failure

    async def look(self) -> tuple[ProbedServer, ...]:
        """Sample the state of every server. Each result has the pod's own address, or its name if it has none."""
        seen = await super().look()
        if not self._has_warned and (renamed := self._renamed(self.link.watch.pods)):
            self._has_warned = True
            LOG.warning("warning: %s\nhint: %s", renamed.message, renamed.hint)
        return tuple(map(self._in_pod_network, seen))

    async def view(self) -> ClusterView:
        """Return the cluster's current state. If it is unhealthy, this includes why any pods are not running."""
        view = await super().view()
        pods = self.link.watch.pods
        # An unready pod makes the cluster unhealthy, because a Service does not normally route to it.
        unready = [
            node.host for node in self.attached.nodes if node.host in pods and not pods[node.host].ready
        ]
        if unready and not view.missing:
            return replace(view, ready=False, missing=f"the pod {unready[0]} is not ready")
        reasons = [reason for node in self.attached.nodes if (reason := self._not_running(node.host))]
        return (
            replace(view, missing=f"{view.missing} ({'; '.join(reasons)})")
            if view.missing and reasons
            else view
        )

    async def observe(self, node: str, sink: ObservationSink) -> None:
        """Sample a server until cancelled. Reconnect when its pod is deleted, and when the workload ends.

        Reconnecting closes the old session. PostgreSQL's smart shutdown waits for every session, so an open
        sampling session would prolong the outage that it measures.
        """
        name = self.attached.node(node).host

        def occasion() -> tuple[bool, int]:
            pod = self.link.watch.pods.get(name)
            return pod is not None and pod.terminating, self._ended_workloads

        while True:
            sampling, began = asyncio.create_task(super().observe(node, sink)), occasion()
            try:
                while occasion() == began:  # poll, because the watch belongs to another thread's event loop
                    await asyncio.sleep(TICK_S)
                    if sampling.done():
                        return sampling.result()
            finally:
                await stop_polling(sampling)

    async def within_limits(self, recordings: Path, work: Coroutine[Any, Any, None]) -> None:
        """Await ``work`` under the cluster's safety limits, and then make each ``observe`` loop reconnect."""
        try:
            await super().within_limits(recordings, work)
        finally:
            self._ended_workloads += 1

    @contextlib.asynccontextmanager
    async def reserve(self, *, faults: bool) -> AsyncIterator[None]:
        """Lock the cluster against other Outlast commands for the duration of a with block, and clean up afterwards.

        The relay pod is removed last, because the cleanup connects through it.
        """
        await self.check_access()
        async with self.keeping_relay(), super().reserve(faults=faults):
            names, known = set(await self.link.pods()), {node.host for node in self.attached.nodes}
            self.link.bystanders = names - known if known <= names else ()
            if faults:
                own = USES.keys() - self.attached.hooks.keys()
                await self.ephemeral.survey(*(USES[name] for name in self.attached.faults if name in own))
            try:
                async with RunWatch.running(self, self._passfile.password if self._passfile else ""):
                    yield
            finally:
                await asyncio.shield(self.ephemeral.close())

    async def check_access(self) -> None:
        """Record which actions RBAC denies.

        Raises UnavailableError if the check itself fails, or if the permissions for the relay are missing.
        """
        await self.link.check_server()
        self.denials = await rbac.denials(self.kubectl, self.section)
        if denial := self.denials.get(rbac.CONNECT):
            raise UnavailableError(denial.reason, hint=denial.remedy)

    def denied(self, action: str) -> str | None:
        """Return why RBAC denies an action, or None. The result is valid only after ``check_access`` has run."""
        if action == "net_partition" and USES[action] in self.ephemeral.refusals:
            # Without ephemeral containers, net_partition falls back to a NetworkPolicy. If that is denied too, the
            # fault itself reports both reasons.
            return None
        denial = self.denials.get(action)
        return f"{denial.reason} ({denial.remedy})" if denial else None

    async def examine(self) -> list[Diagnosis]:
        """Run the checks of ``outlast doctor``, including which actions are possible."""
        return list(await self._examine(self))

    def log_files(self, node: str) -> Mapping[str, Path]:
        """Return the local copy of a pod's log, by name. The copy is available only inside a ``reserve`` block."""
        return watch.log_files(node) if (watch := WATCHES.get(self.lab.folder)) else {}

    async def collect_logs(self, since_ns: int) -> CollectedLogs:
        """Return the pods' Events since the monotonic time ``since_ns``, with notes for the report."""
        return await watch.collect(since_ns) if (watch := WATCHES.get(self.lab.folder)) else CollectedLogs()

    def guarded_by_janitor(self) -> contextlib.AbstractAsyncContextManager[None]:
        """Return a context manager that guards against leaving the workload's schema behind.

        If this process dies inside the ``with`` block, the janitor drops the schema. The janitor is a helper process
        that outlives Outlast.
        """
        from outlast._internal.places.kubernetes.schema_janitor import schema_guarded

        return schema_guarded(self)

    async def remove_leftovers(self) -> list[str]:
        """Remove the cordons and pods that a dead Outlast process left behind, and return their descriptions."""
        from outlast._internal.places.kubernetes.leftovers import remove_leftovers

        await self.reach()
        return await remove_leftovers(self.kubectl)

    def restrict(self, drill: DrillSpec) -> DrillSpec:
        """Return the drill, adapted to this cluster.

        The drill is reduced to fit the cluster file's ``limits``, and its default load is lowered to what the relay
        pod can forward. With CloudNativePG, the built-in partition of the primary is lengthened, so that the
        operator has time to fence the primary. Raises UnavailableError if the drill may not run, for example
        because it would outlast the relay pod's deadline.
        """
        from outlast._internal.places.kubernetes.fitted_drills import lengthened, lightened

        shipped = drill.shipped_keys
        if self.section.operator == "cloudnative-pg":
            drill = lengthened(drill, self.model.outage_s)
        drill = lightened(drill, shipped)
        if self.attached.limits.duration_s is None and drill.duration_s > RUN_MAX_S:
            raise UnavailableError(
                f"{drill.name} runs for longer than the relay pod's deadline of {RUN_MAX_S // 3600} h",
                hint="set limits.duration in the cluster file to extend the deadline",
            )
        return super().restrict(drill)

    async def prepare_load(self, workloads: Sequence[WorkloadSpec] = ()) -> None:
        """Create the workload's schema.

        If faults are allowed, first move the relay pod off the primary's Kubernetes node. A move drops connections,
        so it is done now, before any client uses the relay.
        """
        if not self.has_schema:
            if renamed := self._renamed(await self.link.pods()):
                raise renamed
            if self.attached.faults and (primary := await self.primary()):
                await self.make_way([primary])
        await super().prepare_load(workloads)

    def confine(self, config: WorkerConfig) -> WorkerConfig:
        """Return a worker's configuration for this cluster.

        This adds the path of the password file, and the path of the file that maps pod addresses to node names.
        """
        watch = WATCHES.get(self.lab.folder)
        return replace(
            super().confine(config),
            passfile=self._passfile.path if self._passfile else "",
            nodes_file=str(watch.addresses_file) if watch else "",
        )

    @cached_property
    def _passfile(self) -> SecretPassfile | None:
        section = self.section
        if section.password_variable:
            return variable_passfile(section, self.attached.user)
        return (
            self.link.passfile(section.secret, section.password_key, self.attached.user)
            if section.secret
            else None
        )

    @cached_property
    def _service(self) -> Destination | None:
        """The Service that clients use, or None if there is none or the cluster file sets ``clients``."""
        is_used = self.section.service and not self.attached.clients
        return Destination("service", self.section.service, self.section.service_port) if is_used else None

    @cached_property
    def _needs(self) -> frozenset[Destination | SecretPassfile]:
        ports = [need for node in self.attached.nodes for need in (_server(node), _api(node))]
        return frozenset(filter(None, (*ports, self._service, self._passfile)))

    @cached_property
    def _reached(self) -> KubernetesSpec:
        attached, port = self.attached, self.link.port

        def relayed(node: AttachedNode) -> AttachedNode:
            api = _api(node)
            url = urlsplit(node.api)._replace(netloc=f"{LOOPBACK}:{port(api)}").geturl() if api else ""
            return replace(node, host=LOOPBACK, port=port(_server(node)), api=url)

        return replace(
            attached,
            nodes=tuple(map(relayed, attached.nodes)),
            kubernetes=replace(self.section, secret=""),  # replaced by the password file
            clients=f"host={LOOPBACK} port={port(self._service)}" if self._service else attached.clients,
            connection={
                **attached.connection,
                **({"passfile": self._passfile.path} if self._passfile else {}),
            },
        )

    async def refresh_sync(self, seen: Sequence[ProbedServer] | None = None) -> None:
        """Read the cluster's synchronous replication mode.

        With CloudNativePG, also record the settings of its Cluster resource, so that the report's advice matches
        them.
        """
        await super().refresh_sync(seen)
        if self.section.operator == CLOUDNATIVE and self.section.resource:
            settings = await self._cloudnative_settings(self.kubectl, self.section.resource)
            self.run_notes = {**self.run_notes, RULE_SETTINGS: settings}

    def _sync_manager(self) -> object:
        """Return the source of the replication mode: the manager's API, or else the operator's resource."""
        return super()._sync_manager() or self._primary_manager(self)

    def _not_running(self, name: str) -> str:
        """Return why a pod has no address to connect to, or "" if it has one or the pod watch is out of date."""
        watch = self.link.watch
        if not watch.is_current or watch.address(name):
            return ""
        if (pod := watch.pods.get(name)) is None:
            return f"the pod {name} does not exist"
        reason = f": {pod.waiting_reason}" if pod.waiting_reason else ""
        return f"the pod {name} is {'terminating' if pod.terminating else pod.phase}{reason}"

    def _renamed(self, pods: Mapping[str, Pod]) -> UnavailableError | None:
        return renamed_pods(self.attached, pods, self.link.bystanders)

    def _in_pod_network(self, seen: ProbedServer) -> ProbedServer:
        node, watch = self.attached.node(seen.name), self.link.watch
        pod, error = watch.pods.get(node.host), seen.error.rpartition(f"port {seen.port} failed: ")[2]
        if error and (reason := self._not_running(node.host)):
            error = reason
        elif "closed the connection unexpectedly" in error:  # how the relay reports a failed connect
            error = (
                "the relay pod cannot connect to it: the server is down, or a NetworkPolicy blocks the relay"
            )
        return replace(seen, host=(pod and pod.address) or node.host, port=node.port, error=error)


class ManagedKubernetesCluster(KubernetesCluster, ManagedCluster):
    """A cluster in Kubernetes that supports switchovers, through its cluster manager or its operator."""


def _server(node: AttachedNode) -> Destination:
    return Destination("pod", node.host, node.port)


def _api(node: AttachedNode) -> Destination | None:
    url = urlsplit(node.api)
    return (
        Destination("pod", node.host, url.port or (443 if url.scheme == "https" else 80))
        if node.api
        else None
    )
