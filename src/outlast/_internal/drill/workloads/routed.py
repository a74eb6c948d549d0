"""The base class of workloads whose clients use a system's own protocol over one of its routes.

Worker processes import this module, so the methods that only the runner calls import their dependencies
lazily.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Any, ClassVar

from outlast._internal.base.errors import UnavailableError
from outlast._internal.drill.workloads.base import FinishedLoad, LoadContext, Worker, Workload
from outlast._internal.drill.workloads.config import CLIENT_HOST, WorkerConfig
from outlast._internal.drill.workloads.protocol_client import Routed
from outlast._internal.drill.workloads.protocol_registry import factory_of

if TYPE_CHECKING:
    from outlast._internal.base.config import WorkloadSpec
    from outlast._internal.lab.interfaces.base import Cluster, RouteView
    from outlast._internal.results.history.history import FinalRead


class RoutedWorkload(Workload):
    """A workload whose asyncio clients speak a system's own protocol, such as Kafka's.

    A subclass declares ``name``, ``route``, ``checkers`` and ``generator``. A route is a way to reach the cluster. A
    ``ClientFactory`` supplies both the client and the code that reads the data back after the run. A plugin registers
    the factory as ``"NAME/KIND"``, where NAME is the workload's name and KIND is the kind of the route. The client
    finds the route's DSN in ``config.dsn``. ``config.target`` is the name of the topic or key to use. Each run has a
    different name.
    """

    route: ClassVar[str]
    """The name of the route that the clients use, such as ``log-primary``. It must be in the cluster's ``routes()``."""

    def pinned_params(self, params: Mapping[str, Any], clients: int) -> Mapping[str, Any]:
        """Return the parameters for a client that always connects to one node, instead of following the leader.

        Args:
            clients: The number of clients that follow the leader.
        """
        return params

    def check_access(self, cluster: Cluster, route: str) -> None:
        """Raise UnavailableError if the workload cannot use this cluster.

        That is the case if the cluster lacks the workload's route, if no client supports the route's
        protocol, or if a different route was requested on a cluster without PostgreSQL servers.
        """
        from outlast._internal.lab.interfaces.base import HasServers
        from outlast._internal.lab.routes.registry import own_route

        taken = load_route(cluster, self)
        if route not in (taken.kind, own_route(cluster)) and not isinstance(cluster, HasServers):
            raise UnavailableError(
                f"the workload {self.name} uses the route {taken.name}, not {route}",
                hint="remove the route setting",
            )

    async def configs(
        self, context: LoadContext, spec: WorkloadSpec, base: WorkerConfig
    ) -> list[WorkerConfig]:
        """Return the configuration of a worker that follows the leader, plus one per node for pinned clients."""
        from outlast._internal.lab.interfaces.credentials import PASSFILE

        base = replace(base, passfile=str(context.host.folder / PASSFILE))
        return routed_configs(context.cluster, self, spec, base)

    def worker(self, config: WorkerConfig) -> Worker:
        """Return a worker that drives the clients in an event loop."""
        from outlast._internal.drill.workloads.protocol_worker import ProtocolWorker

        return ProtocolWorker(config)

    @staticmethod
    async def read_back(load: FinishedLoad) -> FinalRead:
        """Read the workload's data back after the run, from the clients' host, and compare what the nodes hold."""
        from outlast._internal.drill.workloads.routed_final_read import RoutedFinalRead

        host = load.cluster.lab.hosts[CLIENT_HOST]
        return await RoutedFinalRead(load.cluster, load.configs, host, load.folder, load.excused).read()


def load_route(cluster: Cluster, workload: Routed) -> RouteView:
    """Return the cluster's route for a workload. Raises UnavailableError if the cluster lacks that route."""
    from outlast._internal.lab.interfaces.base import HasRoutes

    routes = cluster.routes() if isinstance(cluster, HasRoutes) else ()
    taken = next((route for route in routes if route.name == workload.route), None)
    if taken is None:
        names = ", ".join(route.name for route in routes) or "none"
        raise UnavailableError(
            f"this workload requires the route {workload.route}, which {cluster.spec.system} does not provide",
            hint=f"available routes: {names}",
        )
    if factory_of(workload.name, taken.kind) is None:
        raise UnavailableError(
            f"the workload {workload.name} does not support the {taken.kind} protocol that {cluster.spec.system} uses"
        )
    return taken


def routed_configs(
    cluster: Cluster, workload: RoutedWorkload, spec: WorkloadSpec, base: WorkerConfig
) -> list[WorkerConfig]:
    """Return the configuration of a worker that follows the leader, plus one per node if clients are pinned to nodes.

    The first configuration is also used to read the data back after the run.
    """
    taken = load_route(cluster, workload)
    first = replace(
        base,
        dsn=taken.dsn,
        transport=taken.kind,
        target=f"outlast-{workload.name}-{base.epoch_ns:x}",
        nodes={host.address: name for name, host in cluster.lab.hosts.items()},
    )
    if not spec.clients.pinned:
        return [first]
    addresses = dict(part.rpartition(":")[::2] for part in taken.dsn.split(","))
    if absent := [node.name for node in cluster.spec.nodes if node.address not in addresses]:
        raise UnavailableError(
            f"cannot pin a client to {absent[0]}: the route {taken.name} does not include that node",
            hint=f"remove workload.{workload.name}.clients.pinned",
        )
    rate = None if spec.rate_per_s is None else spec.rate_per_s / max(1, spec.clients.follow)
    return [
        first,
        *(
            replace(
                first,
                name=f"{base.name}-at-{node.name}",
                dsn=f"{node.address}:{addresses[node.address]}",
                clients=1,
                rate_per_s=rate,
                pinned=True,
                params=workload.pinned_params(first.params, spec.clients.follow),
            )
            for node in cluster.spec.nodes
        ),
    ]
