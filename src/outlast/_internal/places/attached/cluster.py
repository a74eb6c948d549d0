"""The servers of an attached cluster, reached over the network with the user's own role.

``guarded.py`` adds the safety rules and the manager, and builds the cluster object that is used during a run.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import psycopg
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ClusterError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.base import Lab
from outlast._internal.lab.interfaces.base import ClusterView, OutageModel, Role, RouteView
from outlast._internal.lab.interfaces.credentials import Credentials
from outlast._internal.places.attached.consumer_traces import ConsumerTraces
from outlast._internal.places.attached.identity import IdentityCheck, ServerIdentity, Witness
from outlast._internal.places.attached.spec import LOAD_NAME, AttachedNode, AttachedSpec
from outlast._internal.places.attached.sync_mode import UNKNOWN, SyncReading, read_sync
from outlast._internal.places.attached.unseen_standbys import StandbyWatch
from outlast._internal.postgres.features import consumers
from outlast._internal.postgres.features.archiving import RETRY_WAIT_S
from outlast._internal.postgres.features.servers import FeaturedServers
from outlast._internal.postgres.routes.connection import ROLES
from outlast._internal.postgres.servers.any_encoding import open_connection
from outlast._internal.postgres.servers.dsn import CONNECT_TIMEOUT_S, TCP_USER_TIMEOUT_MS
from outlast._internal.postgres.servers.foreign_cluster import as_view, describe
from outlast._internal.postgres.servers.remote_probe import (
    LOOK_TIMEOUT_S,
    ProbedServer,
    ask,
    defaults,
    one_line,
)
from outlast._internal.postgres.servers.restricted_functions import allowed_rows
from outlast._internal.postgres.servers.views import Connection, fetch_within, within
from outlast._internal.results.history.features import FeatureKind, FeatureState

if TYPE_CHECKING:
    from outlast._internal.drill.faults.base import Fault
    from outlast._internal.places.attached.host_facts import NodeHosts
    from outlast._internal.places.attached.machines import Machines
    from outlast._internal.places.attached.ssh.secrets import HostSecrets

SYNC_STANDBYS_MAX: Final = 64
IN_SCHEMA: Final = f"-c search_path={LOAD_NAME}"


class AttachedServers(FeaturedServers):
    """A set of replicating servers, independent of their manager.

    Attributes:
        attached: The user's description of the cluster.
        has_schema: Whether a session has created the workload's schema.
        load_options: The connection options that confine a connection to that schema.
        route_options: The ``load_options`` that still reach the server when a client uses its own connection string.
            A pooler on that route may drop some options. The value is None until the route has been tested.
        route_refusal: Why the clients' connections are not confined to the schema, or "". If it is set, statements
            must name the schema.
    """

    features_wait_s = RETRY_WAIT_S
    relayed_timeouts: tuple[str, ...] | None = None
    """The names of the client timeouts that still work when all connections go through a forwarding process (a relay).

    It is None if the connections do not all go through a relay.
    """
    needs_candidate = True
    """Whether a fault requires a standby that could take over. It is off for a Kubernetes copy with one server."""
    is_scratch_copy = False
    """Whether Outlast made this cluster for an assessment. Its consumers are copies too, and need no protection."""
    is_load_paused = False
    """Whether the tour keeps the workload from committing, so that a standby can miss only the tour's markers."""

    def __init__(self, lab: Lab, spec: ClusterSpec, attached: AttachedSpec) -> None:
        self.lab = lab
        self.spec = spec
        self.attached = attached
        self.credentials = Credentials({}, Path(os.devnull))
        self.model = OutageModel(attached.outage_s, f"the outage_s setting of {attached.name}")
        self.has_schema = False
        self.has_write_guard = False
        """Whether the workload's schema has the trigger of ``write_guard``."""
        self.consumer_traces: ConsumerTraces | None = None
        """The consumers that samples have shown, or None if no workload's WAL can be decoded."""
        self.standby_watch: StandbyWatch | None = None
        """The standbys that replay the workload's WAL, or None if no standby can decode it."""
        self.emits_messages = False
        """Whether the current workload writes logical decoding messages as well as rows."""
        self.new_side_effects = ""
        """The side effects that have appeared since the schema was created, even if they are gone again."""
        self.were_slots_safe = False
        """Whether the last check found that the logical slots would survive a change of primary."""
        self.empty_backup_nodes: set[str] = set()
        """The nodes on which this command has last seen pg_autoctl's backup_directory empty."""
        self._reply_watches: dict[int, consumers.ReplyWatch] = {}
        self.consumers_before_schema: Sequence[FeatureState] = ()
        """The consumers that streamed before the workload's schema was created, which alone can stop one."""
        self.stopped_units: dict[str, list[str]] = {}
        """The units on each host that ``service_stop`` has stopped, including those that depend on its target."""
        self.load_options = IN_SCHEMA
        self.route_options: str | None = None
        self.route_refusal = ""
        self.sync = SyncReading()
        self.refused: frozenset[str] = frozenset()
        """The SQL functions that the workload's clients are not permitted to call."""
        self.witnesses: list[Witness] = []
        """The components, such as the manager, that must be verified to belong to these servers before any action."""
        self.node_hosts: NodeHosts | None = None
        """The facts that the safety guards have observed on the nodes' machines for the current run."""
        self.run_notes: Mapping[str, JSON] = {}
        self.host_versions: Mapping[str, str] = {}
        """The versions of the hosts' programs, if an assessment has read them."""
        self.sound_hosts: NodeHosts | None = None
        """An error-free ``node_hosts`` result from earlier in this assessment. It saves inspecting the hosts again."""

    @cached_property
    def identity(self) -> IdentityCheck:
        """The check that each node's address still leads to the right server."""
        dsns = {node.name: make_conninfo("", **self.params(node)) for node in self.attached.nodes}
        return IdentityCheck(dsns, self.attached.system_id)

    @cached_property
    def machines(self) -> Machines:
        """Outlast's agent processes on the cluster's machines. ``session.py`` starts and stops them."""
        # imported lazily: read-only use needs no agents
        from outlast._internal.places.attached.machines import Machines

        return Machines(self.attached, self.lab.folder, self)

    def reached(self) -> AttachedSpec:
        """Return ``attached`` with the addresses and connection parameters that this process must use."""
        return self.attached

    async def reach(self) -> None:
        """Set up whatever the addresses in ``reached`` need in order to work. Raises UnavailableError."""
        if self._borrowed:
            await self._borrowed.fill_passfile()

    def route_trouble(self, since_ns: int) -> str:
        """Return how Outlast's own connection to the cluster has failed since a monotonic time, or ""."""
        return ""

    def lost_route(self) -> str:
        """Return why Outlast's own connection to the cluster cannot be restored, or ""."""
        return ""

    async def make_way(self, targets: Sequence[str]) -> None:
        """Move Outlast's own connection off the machines of these nodes, before a fault that may hit them."""

    def denied(self, action: str) -> str | None:
        """Return why the platform, such as Kubernetes, does not permit a fault or a switchover, if that is known."""
        return None

    def own_fault(self, kind: Fault) -> Fault | None:
        """Return the implementation of a fault for the cluster's platform, such as Kubernetes, or else None."""
        return None

    def params(self, node: AttachedNode) -> dict[str, str]:
        """Return libpq's parameters for a server, without a password."""
        place = self._nodes[node.name]
        return {**self._common, "host": place.host, "port": str(place.port)}

    async def verify(
        self, targets: Sequence[str] | None = None, through: Sequence[Witness] = ()
    ) -> dict[str, ServerIdentity]:
        """Verify the identity of some nodes, or of all, before an action. See ``IdentityCheck.verify``.

        Args:
            through: Additional components that the action uses, which are verified too.
        """
        await self.reach()
        return await self.identity.verify([*self.witnesses, *through], targets)

    async def look(self) -> tuple[ProbedServer, ...]:
        """Probe all servers concurrently. The result for an unreachable server holds the error."""
        await self.reach()
        nodes = self.attached.nodes
        # Allow a longer connect timeout if a relay forwards the connections. A relay can be slow on a busy machine.
        # The longer timeout does not hide a dead server, because the relay detects that by itself.
        wait = {} if self.relayed_timeouts is None else {"connect_timeout": str(int(LOOK_TIMEOUT_S))}
        return tuple(await asyncio.gather(*(ask(wait | self.params(node), node.name) for node in nodes)))

    async def refresh_sync(self, seen: Sequence[ProbedServer] | None = None) -> None:
        """Read the cluster's synchronous replication mode, and store it in ``sync``, ``attached`` and ``spec``.

        Args:
            seen: Fresh probe results, to avoid probing the servers again.
        """
        ours = [server for server in seen or await self.look() if self._belongs_to_cluster(server)]
        self.sync = sync = await read_sync(ours, self._sync_manager())
        self.attached = replace(self.attached, sync=sync.mode)
        if sync.mode != UNKNOWN:
            self.spec = replace(
                self.spec,
                sync=sync.mode,
                sync_standbys=min(sync.standbys or 1, SYNC_STANDBYS_MAX),
                sync_strict=sync.strict if sync.mode == "quorum" else None,
            )

    def _sync_manager(self) -> object:
        """Return a client for the cluster manager, which may know the synchronous replication policy, or None."""
        attachment = self.attached.attachment
        return attachment and attachment.manager(self.reached().access)

    async def view(self) -> ClusterView:
        """Return the cluster's current state. A server from a different cluster counts as unreachable."""
        seen = [
            server if self._belongs_to_cluster(server) else replace(server, survey=None)
            for server in await self.look()
        ]
        return as_view(describe(tuple(server.place for server in seen), seen, None), self._nodes)

    async def primary(self) -> str | None:
        """Return the node that accepts writes, or None. If several do, return the one on the newest timeline."""
        return (await self.view()).primary

    async def connect(
        self, node: str, *, database: str = "", user: str = "", timeout_s: float = 2.0
    ) -> Connection:
        """Connect to the attached database with the user's login. Raises psycopg.Error.

        Unqualified table names resolve to Outlast's schema.

        Args:
            user: If this is ``LOAD_NAME``, the connection assumes the workload's role. Other values are ignored.
        """
        await self.reach()
        confined = self.load_options if user == LOAD_NAME else IN_SCHEMA
        connection = await open_connection(
            make_conninfo(
                "", **{"tcp_user_timeout": str(TCP_USER_TIMEOUT_MS), **self.params(self._nodes[node])}
            ),
            connect_timeout=max(2 if self.relayed_timeouts is None else int(scaled(2)), int(timeout_s)),
            application_name="outlast",
            options=f"-c statement_timeout={int(timeout_s * 1000)} -c synchronous_commit=local {confined}",
            autocommit=True,
            prepare_threshold=None,
        )
        # The options set search_path to Outlast's schema, but a pooler may silently ignore them. Check the result,
        # because a workload begins with DROP TABLE, which could otherwise drop one of the user's tables.
        if user == LOAD_NAME and await fetch_within(connection, "SHOW search_path", timeout_s) != [
            (LOAD_NAME,)
        ]:
            await connection.close()
            raise psycopg.OperationalError(
                f"{node} ignores connection options, so it may be a connection pooler rather than a server"
            )
        return connection

    async def query_nodes(self, query: str, *, skips_down: bool = True) -> dict[str, list[tuple[Any, ...]]]:
        """Run a query on the nodes, and return each node's rows. Raises ClusterError.

        Args:
            skips_down: Whether to leave out the standbys that cannot be reached. The primary must always answer.
        """
        names = list(self._nodes)
        if skips_down:
            view = await self.view()
            if view.primary is None:
                raise ClusterError("no node accepts writes")
            names = [node.name for node in view.nodes if node.state != "unreachable"]
        return {name: await self.survey_node(name, query) for name in names}

    async def survey_node(self, node: str, query: str) -> list[tuple[Any, ...]]:
        """Run a query on one node, and return its rows. Raises ClusterError."""
        timeout_s = scaled(LOOK_TIMEOUT_S)
        try:
            async with await self.connect(node, timeout_s=timeout_s) as connection:
                return await within(connection, allowed_rows(connection, query), timeout_s)
        except (psycopg.Error, OSError) as error:
            raise ClusterError(f"cannot query {node}: {one_line(error)}") from error

    async def streaming_consumers(self, *, skips_down: bool = False) -> Sequence[FeatureState]:
        """Return the subscribers, WAL archivers and unattached standbys that stream now. Raises ClusterError."""
        if self.is_scratch_copy:
            return ()
        return await consumers.streaming_consumers(partial(self.query_nodes, skips_down=skips_down))

    async def feature_states(self) -> Sequence[FeatureState]:
        """Return the features that a run must leave working, with the consumers. Raises ClusterError."""
        streaming = self.consumers_before_schema or await self.streaming_consumers()
        states = [*await super().feature_states(), *streaming]
        self.consumers_before_schema = ()  # a later run in this session has its own baseline
        return states

    async def recheck_features(self, wanted: Sequence[FeatureState], since_ns: int) -> Sequence[FeatureState]:
        """Probe features again. A consumer must have replied since the first call with this ``since_ns``."""
        others = [state for state in wanted if state.kind is not FeatureKind.CONSUMER]
        current = dict(zip(others, await super().recheck_features(others, since_ns), strict=True))
        streaming: Sequence[FeatureState] = ()
        if len(others) < len(wanted):
            replies = self._reply_watches.setdefault(since_ns, consumers.ReplyWatch())
            streaming = await consumers.streaming_consumers(self.query_nodes, replies)
        return [current.get(old) or consumers.consumer_again(old, streaming) for old in wanted]

    def pinned_dsn(self, node: str) -> str:
        """Return the connection string for a workload client that is pinned to one node."""
        return make_conninfo("", **self.params(self._nodes[node]) | _as_client(self.load_options))

    async def start_node(self, node: str) -> None:
        """Do nothing: Outlast does not start the servers of an attached cluster."""

    def routes(self) -> tuple[RouteView, ...]:
        """Return a connection string for each server role that a client can ask for.

        Each is based on the user's ``clients`` connection string if there is one, and otherwise lists all nodes.
        """
        nodes = self.reached().nodes
        hosts = ",".join(node.host for node in nodes), ",".join(str(node.port) for node in nodes)
        stated = defaults(self._common.get("service")) | self._common
        usual: dict[str, str | int] = {
            **self._common,
            **dict(zip(("host", "port"), hosts, strict=True)),
            "connect_timeout": stated.get("connect_timeout", CONNECT_TIMEOUT_S),
            "tcp_user_timeout": stated.get("tcp_user_timeout", TCP_USER_TIMEOUT_MS),
        }
        options = {} if self.route_options is None else _as_client(self.route_options)
        routes = []
        for role, wish in ROLES.items():
            params = usual
            # On Kubernetes, ``reached().clients`` may be the primary's Service. Use it only for the primary's route,
            # because it never leads to a standby.
            if own := self.reached().clients if role is Role.PRIMARY else self.attached.clients:
                params = {key: value for key, value in usual.items() if key not in ("host", "port")}
                params |= {key: str(value) for key, value in conninfo_to_dict(own).items()}
            dsn = make_conninfo("", **params | options)
            # Do not add target_session_attrs to the primary's route if the clients' address was discovered over SSH.
            # That address may lead through PgBouncer, which can keep reporting a promoted server as a standby.
            # Clients that ask for a primary would then fail to connect, although other clients could.
            if not (own and self.attached.hosts and role is Role.PRIMARY):
                dsn = make_conninfo(dsn, target_session_attrs=wish)
            routes.append(RouteView(f"libpq-{role}", "libpq", dsn, None))
        return tuple(routes)

    @property
    def stated_client_dsn(self) -> str:
        return self.attached.clients or ""

    def _belongs_to_cluster(self, seen: ProbedServer) -> bool:
        """Return whether a server belongs to the attached cluster. A forwarded port may now lead elsewhere."""
        return seen.survey is not None and self.attached.system_id in ("", seen.survey.system_id)

    @cached_property
    def _nodes(self) -> dict[str, AttachedNode]:
        return {node.name: node for node in self.reached().nodes}

    @property
    def _common(self) -> dict[str, str]:
        attached = self.reached()
        user = {"user": attached.user} if attached.user else {}
        passfile = {"passfile": self._borrowed.passfile} if self._borrowed else {}
        return {**passfile, **attached.connection, **user, "dbname": attached.database}

    @cached_property
    def _borrowed(self) -> HostSecrets | None:
        return self.attached.secrets if self.attached.borrows_password else None


def _as_client(options: str) -> dict[str, str]:
    return {"application_name": LOAD_NAME, "options": options}
