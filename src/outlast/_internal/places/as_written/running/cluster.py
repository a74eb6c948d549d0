"""Observes and controls a lab that runs the user's own files."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
from collections.abc import Collection, Coroutine, Hashable, Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any, Final

import psycopg
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec
from outlast._internal.base.config.drill import DrillSpec
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ClusterError, StalledError, UnavailableError
from outlast._internal.base.lab_differences import FAILING_ARCHIVER, LAB_GAP, LabDifference
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.faults.base import Fault
from outlast._internal.drill.run.stored_configuration import known_secrets
from outlast._internal.drill.workloads.config import CLIENT_HOST, WorkerConfig
from outlast._internal.lab.clusters.lookup import write_spec
from outlast._internal.lab.hosts.base import Completed, Lab
from outlast._internal.lab.interfaces import credentials
from outlast._internal.lab.interfaces.base import ClusterView, NodeView, OutageModel, Role, RouteView
from outlast._internal.lab.interfaces.features import ClientEntry
from outlast._internal.lab.interfaces.hops import RouteLogins, StuckHop
from outlast._internal.lab.interfaces.patience import probing
from outlast._internal.lab.interfaces.sites import StandbySite
from outlast._internal.lab.interfaces.wait import wait_for, wait_until_ready
from outlast._internal.places.as_written.guest.journal import (
    ABSENT_HOSTS,
    EXECUTED_SCRIPTS,
    FAILED,
    OPENED_SCRIPTS,
    PRIVILEGES,
)
from outlast._internal.places.as_written.guest.script_watch import TRACE_LOG
from outlast._internal.places.as_written.production.archive import archive_directories
from outlast._internal.places.as_written.production.named_features import NamedFeatures
from outlast._internal.places.as_written.reading.reader import stack_of
from outlast._internal.places.as_written.running import archiver, faults, rejoin, returning_services
from outlast._internal.places.as_written.running.commit_watch import FollowingSettingsWatch
from outlast._internal.places.as_written.running.control import HostControl
from outlast._internal.places.as_written.running.entries import probed_entries
from outlast._internal.places.as_written.running.hop_layout import current_layout
from outlast._internal.places.as_written.running.met_differences import MetDifferences
from outlast._internal.places.as_written.running.runbook import LabRunbook
from outlast._internal.places.as_written.running.server_review import server_review_notes
from outlast._internal.places.as_written.sandbox import host_secrets, hosts
from outlast._internal.places.as_written.sandbox.script_calls import TracedHost, read_calls
from outlast._internal.places.as_written.section import ROUTE, chosen_site, guessed_routes
from outlast._internal.postgres.features.primary import PrimarySession
from outlast._internal.postgres.features.servers import FeaturedServers
from outlast._internal.postgres.hops.layout import HopLayout
from outlast._internal.postgres.hops.probes import try_login
from outlast._internal.postgres.hops.stages import trace_path
from outlast._internal.postgres.hops.walk import find_stuck_hop
from outlast._internal.postgres.servers import views
from outlast._internal.postgres.servers.any_encoding import open_connection
from outlast._internal.postgres.servers.commits import ROLE_COMMIT
from outlast._internal.postgres.servers.dsn import CONNECT_TIMEOUT_S, TCP_USER_TIMEOUT_MS, multi_host_dsn
from outlast._internal.postgres.servers.foreign_cluster import as_view, describe
from outlast._internal.postgres.servers.held_clients import holding_a_client
from outlast._internal.postgres.servers.inspection import brief_survey
from outlast._internal.postgres.servers.process_watch import waits
from outlast._internal.postgres.servers.remote_probe import ProbedServer, one_line
from outlast._internal.postgres.servers.start_time import SERVER_START
from outlast._internal.results.history.client_path import ClientPath
from outlast._internal.results.history.cluster_logs import LOG_RULES
from outlast._internal.results.history.features import FeatureKind
from outlast._internal.results.history.rule_settings import RULE_SETTINGS
from outlast._internal.results.history.scripts import TracedCall
from outlast._internal.results.history.server_names import note_servers

PROBE_S: Final = 2.0
_LISTING_S: Final = 30.0
"""Without a DCS, patronictl retries for good."""
COMMAND_S: Final = 90.0
_LINKS_MAX: Final = 40
"""The number of symlinks that Linux follows in one path."""


class StackCluster(HostControl, FeaturedServers):
    """A running lab whose sandboxed hosts run the user's own files, with any cluster manager."""

    waits = staticmethod(waits)
    _prepares_probes = True
    _may_switch_wal = True
    standby_site: StandbySite | None = None
    config_file_patterns = ("files/*",)
    awaits_operator = rejoin.awaits_operator
    _is_replaced_primary = rejoin.is_replaced_primary

    def __init__(self, lab: Lab, spec: ClusterSpec) -> None:
        super().__init__(lab, spec)
        self.credentials = credentials.load(lab.folder)
        self.named_features = NamedFeatures.load(lab.folder)
        self.model = OutageModel(self.facts["outage_s"], self.facts["outage"])
        self.failback_s = self.facts["failback_s"]
        self.run_notes: Mapping[str, JSON] = {
            LOG_RULES: self.facts["manager"],
            LAB_GAP: self.facts["gap"],
            RULE_SETTINGS: dict(self.facts["settings"]),
        }
        self.stated_client_dsn = self.facts["entry"]
        self.host_addresses: Mapping[str, str] = self.facts["names"]
        self._ways: dict[tuple[str, int], tuple[str, int]] = {}
        self._rotated_passwords: dict[str, str] = {}
        self._recordings: Path | None = None

    def _probe_key(self, node: str) -> Hashable:
        """Return a key that stays the same when a run attaches to its lab again."""
        return self.lab.folder, node

    async def note_running_services(self, targets: Collection[str]) -> None:
        await returning_services.note_running(self, targets)
        self.postpone_timers()

    async def _probed_value(self, node: str, query: str) -> str:
        """Return a query's only value as text, or "" if the node does not answer. A kept connection is reused."""
        with contextlib.suppress(psycopg.Error, OSError):
            fetch = partial(views.fetch_within, query=query, timeout_s=PROBE_S)
            return str((await self.ask_node(node, fetch, PROBE_S))[0][0])
        return ""

    async def _client_commit(self, connection: views.Connection) -> str:
        """Return the ``synchronous_commit`` that is set for the clients' role or database, or "".

        The user's scripts may have set it with ALTER ROLE or ALTER DATABASE.
        """
        query = ROLE_COMMIT.format(user=self.spec.user, database=self.spec.database).as_string(connection)
        rows = await views.fetch_within(connection, query, PROBE_S)
        return str(rows[0][0]) if rows else ""

    async def _watch_commits(self, connection: views.Connection) -> FollowingSettingsWatch:
        return FollowingSettingsWatch(connection, self.spec, self.facts["manager"])

    async def connect(
        self, node: str, *, database: str = "postgres", user: str = "postgres", timeout_s: float = 2.0
    ) -> views.Connection:
        """Connect to a node as the superuser, and switch to `user` unless that is "postgres". Raises psycopg.Error.

        The Unix sockets and then TCP are tried until pg_hba.conf admits the login. The way that worked is cached.
        """
        connection = await self.connect_to_port(
            node, self.facts["hosts"][node]["port"], database, timeout_s, user
        )
        if self._recordings is not None:
            # Ignore errors here. If the connection is broken, the caller's next query reports that.
            with contextlib.suppress(psycopg.Error, OSError):
                ((started,),) = await views.fetch_within(connection, f"SELECT {SERVER_START}", timeout_s)
                if self._recordings is not None:  # the workload may have ended during the query
                    note_servers(self._recordings, {started: node})
        return connection

    async def connect_to_port(
        self, node: str, server_port: int, database: str, timeout_s: float, user: str = "postgres"
    ) -> views.Connection:
        """Like ``connect``, for any server on a host."""
        if not self.lab.hosts[node].is_on:
            raise psycopg.OperationalError("its host is powered off")
        superuser = self.facts["superuser"]
        options = f"-c statement_timeout={int(timeout_s * 1000)} -c synchronous_commit=local"
        if user != "postgres":
            options += f" -c role={user}"
        known = self._ways.get((node, server_port))
        ways = [known] if known else self._ways_to(node, server_port)
        password = self._rotated_passwords.get(node) or self.credentials.passwords.get(superuser)
        errors = []
        for host, port in ways:
            dsn = make_conninfo(
                host=host,
                hostaddr="",
                port=port,
                dbname=database,
                user=superuser,
                options=options,
                sslmode="prefer",
                sslrootcert="/nonexistent",
                gssencmode="disable",
            )
            try:
                connection = await open_connection(
                    dsn,
                    password=password,
                    connect_timeout=max(2, int(timeout_s)),
                    application_name="outlast",
                    autocommit=True,
                    prepare_threshold=None,
                )
            except psycopg.OperationalError as error:
                errors.append(one_line(error).rpartition("failed: ")[2])
                continue
            self._ways[node, server_port] = host, port
            return connection
        if any("password authentication failed" in error for error in errors):
            # A drill's command may have changed the superuser's password.
            stored = await asyncio.to_thread(self._stored_password, node)
            if stored and stored != password:
                self._rotated_passwords[node] = stored
                return await self.connect_to_port(node, server_port, database, timeout_s, user)
        raise psycopg.OperationalError("; ".join(dict.fromkeys(errors)) or "it has no socket")

    def _stored_password(self, node: str) -> str:
        """Return the superuser's password in the files that a node's manager has now, or ""."""
        return ""

    def _ways_to(self, node: str, port: int) -> list[tuple[str, int]]:
        root = hosts.root_of(self.lab, node)
        # Skip symlinks: they would be resolved outside the sandbox, and could lead to the user's real server.
        sockets = [
            path
            for name in ("run/postgresql", "tmp", "run/outlast")
            if (path := root / name / f".s.PGSQL.{port}").exists()
            and not any(entry.is_symlink() for entry in (path, path.parent, root / "run"))
        ]
        ways = [(str(path.parent), port) for path in sockets]
        if node in self.lab.published and port == self.facts["hosts"][node]["port"]:
            ways.append(("127.0.0.1", self.lab.published[node].port))
        return ways

    def path_on_this_machine(self, node: str, path: Path) -> Path:
        """Translate a path on a node into a path on this machine. Symlinks are resolved within the node's root."""
        root, inside = hosts.root_of(self.lab, node), Path("/")
        parts, links = list(path.parts), 0
        while parts:
            step = Path(os.path.normpath(inside / parts.pop(0)))
            place = root / step.relative_to("/")
            if place == root or not place.is_symlink():  # the root is itself a link on this machine
                inside = step
                continue
            links += 1
            if links > _LINKS_MAX:
                raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), f"{node}:{path}")
            parts = [*place.readlink().parts, *parts]
        return root / inside.relative_to("/")

    async def sighting(self, node: NodeSpec) -> ProbedServer:
        """Probe a server, and return its state or the error that prevented the probe."""
        unseen = ProbedServer(node.address, self.facts["hosts"][node.name]["port"], None, name=node.name)
        try:
            with probing(node.name, scaled(PROBE_S)) as timeout_s:
                seen = await self.probe_node(
                    node.name,
                    lambda connection: views.within(connection, brief_survey(connection), timeout_s),
                )
            return replace(unseen, survey=seen)
        except (psycopg.Error, OSError) as error:
            return replace(unseen, error=one_line(error))

    async def view(self) -> ClusterView:
        """Return the state that the servers report, and whether the programs on the other hosts are running."""
        names = [node.name for node in self.spec.nodes]
        view = as_view(describe((), await asyncio.gather(*map(self.sighting, self.spec.nodes)), None), names)
        nodes = [replace(node, published_port=self.lab.published[node.name].port) for node in view.nodes]
        for member in self.spec.members()[len(names) :]:
            runs = all(
                [await self.process_ids(member.name, name) for name in self.process_names(member.name)]
            )
            role = Role.DCS if member in self.spec.dcs else Role.BALANCER
            if "pg_autoctl" in self.services(member.name):
                role = Role.MONITOR
            nodes.append(
                NodeView(member.name, role, member.address, 0, None, "running" if runs else "stopped", runs)
            )
        missing = view.missing or await returning_services.absent_services(self, view.primary)
        return replace(view, nodes=tuple(nodes), ready=not missing, missing=missing)

    async def primary(self) -> str | None:
        """Return the node that accepts writes. If several do, return the node on the newest timeline."""
        positions: dict[str, tuple[int, int]] = {}

        async def probe(node: str) -> None:
            with contextlib.suppress(psycopg.Error, OSError):
                seen = await self.probe_node(
                    node,
                    lambda connection: views.within(
                        connection, views.server_view(connection), scaled(PROBE_S)
                    ),
                )
                if not seen.in_recovery:
                    positions[node] = seen.timeline, seen.lsn

        await asyncio.gather(*(probe(node.name) for node in self.spec.nodes))
        return max(sorted(positions), key=positions.__getitem__, default=None)

    async def started_at(self, node: str) -> str | None:
        """Return when a node's server started, or None if it does not answer."""
        with contextlib.suppress(psycopg.Error, OSError):
            return str((await self.query_node(node, f"SELECT {SERVER_START}"))[0][0])
        return None

    async def restart(self, node: str) -> None:
        """Restart PostgreSQL through whatever has started it: the cluster manager, or its own unit."""
        before = await self.started_at(node)
        done = await self._request_restart(node)

        async def unchanged() -> str:
            is_new = await self.started_at(node) not in (None, before)
            return "" if is_new else summary_of(done) or "no new server answers"

        await wait_for(unchanged, 0 if done.code else 30, f"PostgreSQL on {node} to restart")

    async def _request_restart(self, node: str) -> Completed:
        return await self._run(node, "systemctl", "restart", self.services(node)["postgres"])

    async def confirm_recorded_roles(self) -> None:
        """Raise ClusterError unless the manager is as ready for a failover as it is in a new lab."""
        raise ClusterError(f"Outlast cannot see what {self.facts['manager']} remembers of a failover")

    async def patronictl(self, node: str, *arguments: str) -> Completed:
        """Run ``patronictl`` on a node, with the configuration file and the environment of that node's Patroni."""
        facts = self.facts["hosts"][node]
        argv = ["patronictl", "-c", facts["config"], *arguments]
        timeout_s = min(scaled(_LISTING_S), COMMAND_S) if arguments[0] == "list" else COMMAND_S
        unit = facts["units"]["patroni"]
        return await self._run(node, "outlast-with-environment", unit, *argv, timeout_s=timeout_s)

    async def _run(
        self, node: str, *argv: str, user: str = "postgres", timeout_s: float = COMMAND_S
    ) -> Completed:
        try:
            return await hosts.run_on(self.lab.hosts[node], *argv, user=user, timeout_s=timeout_s)
        except TimeoutError:
            raise StalledError(f"the command on {node} did not finish within {timeout_s:g} s") from None

    def runbook(self) -> LabRunbook:
        return LabRunbook(self)

    def log_files(self, node: str) -> Mapping[str, Path]:
        """Return the paths of a host's logs, by log name."""
        return {
            path.stem: path
            for path in sorted(self.lab.hosts[node].folder.glob("log/*.log"))
            if path.stem
            not in (ABSENT_HOSTS, EXECUTED_SCRIPTS, FAILED, OPENED_SCRIPTS, PRIVILEGES, TRACE_LOG)
        }

    def script_secrets(self) -> list[str]:
        return host_secrets.load(self.lab)

    def script_calls(self, start_ns: int, secrets: Sequence[str]) -> list[TracedCall]:
        started = datetime.now(UTC) - timedelta(seconds=seconds_between(start_ns, now_ns()))
        calls = []
        for name, host in self.lab.hosts.items():
            traced = TracedHost(name, host.folder, self.services(name), list(self.lab.hosts))
            calls += read_calls(traced, started, secrets)
        return sorted(calls, key=lambda call: call.at_s)

    def routes(self) -> tuple[RouteView, ...]:
        """Return the connection strings that clients use. Host names are resolved to their addresses in the lab."""
        dsn = self._client_dsn(self.stated_client_dsn)
        return tuple(RouteView(f"{ROUTE}-{role}", ROUTE, dsn, None) for role in (Role.PRIMARY, Role.STANDBY))

    def _client_dsn(self, stated: str) -> str:
        entry = conninfo_to_dict(stated)
        usual = {
            "dbname": self.spec.database,
            "user": self.spec.user,
            "connect_timeout": CONNECT_TIMEOUT_S,
            "tcp_user_timeout": TCP_USER_TIMEOUT_MS,
        }
        entry["hostaddr"] = ",".join(
            self.facts["names"].get(name, name) for name in str(entry["host"]).split(",")
        )
        if str(entry.get("sslmode")).startswith("verify"):
            entry["sslrootcert"] = str(self.lab.hosts[CLIENT_HOST].folder / hosts.AUTHORITY)
        return make_conninfo("", **{key: str(value) for key, value in (usual | entry).items()})

    def has_guessed_route(self) -> bool:
        return bool(guessed_routes(self.facts))

    async def try_routes(self) -> RouteLogins:
        """Log in through the clients' route and through each other one, at the same time."""
        others = [route["entry"] for route in guessed_routes(self.facts)[1:]]
        primary = self.facts["names"].get(await self.primary() or "", "")
        dsns = map(self._client_dsn, (self.stated_client_dsn, *others))
        own, *results = await asyncio.gather(*(try_login(self, CLIENT_HOST, dsn, primary) for dsn in dsns))
        return RouteLogins(
            own.error, {entry: result.error for entry, result in zip(others, results, strict=True)}
        )

    def swap_listed_servers(self, first: str, other: str) -> None:
        """Exchange two nodes in the clients' connection string, if it lists both. They must use the same port."""
        names = self.facts["names"]
        listed = str(conninfo_to_dict(self.stated_client_dsn)["host"]).split(",")
        addresses = [names.get(name, name) for name in listed]
        if names[first] in addresses and names[other] in addresses:
            left, right = addresses.index(names[first]), addresses.index(names[other])
            listed[left], listed[right] = listed[right], listed[left]
            self.stated_client_dsn = make_conninfo(self.stated_client_dsn, host=",".join(listed))

    def client_entries(self) -> Mapping[str, ClientEntry]:
        """Return the ports, databases and logins that the user's files name and the lab can test."""
        return probed_entries(self, self.named_features.entries, self.routes()[0].dsn)

    def _named_slots(self) -> Mapping[str, FeatureKind]:
        return {slot.name: slot.kind for slot in self.named_features.slots if not slot.obstacle}

    def _is_archive_named(self) -> bool:
        return self.named_features.archives

    async def _archive_trouble(self, primary: PrimarySession) -> str:
        if not archive_directories(stack_of(self.spec)):
            return ""
        return await archiver.shared_archive_trouble(self.lab.hosts[primary.name], primary)

    async def managed_slots(self) -> Collection[str]:
        """Wait until Patroni has copied its logical slots to the standbys, and return the slots' names.

        Patroni restarts each standby to copy a slot. A new lab must not fail over before the copies exist.
        """
        copies = self.facts.get("slot_copies")
        if copies is None:
            return ()

        async def uncopied() -> str:
            for node in copies["nodes"]:
                try:
                    rows = await self.query_node(node, "SELECT slot_name FROM pg_replication_slots")
                except (psycopg.Error, OSError) as error:
                    return one_line(error)
                if not {name for (name,) in rows}.issuperset(copies["slots"]):
                    return f"{node} lacks a slot"
            return ""

        if await uncopied():
            # A timeout is not an error here. If a slot was not copied, a later failover reports it as lost.
            with contextlib.suppress(ClusterError):
                await wait_for(uncopied, copies["wait_s"], "Patroni to copy its logical slots")
                await wait_until_ready(self, copies["wait_s"])
        return copies["slots"]

    async def stuck_hop(self, route: str = "") -> StuckHop | None:
        """Return the hop between the clients and the primary at which writes are stuck, or None."""
        return await find_stuck_hop(self, await asyncio.to_thread(self._hop_layout))

    def client_path(self, route: str = "") -> ClientPath:
        """Return the programs between the clients and the servers."""
        return trace_path(self._hop_layout())

    def _hop_layout(self) -> HopLayout:
        return current_layout(self.spec, self.routes()[0].dsn, self.path_on_this_machine)

    def confine(self, config: WorkerConfig) -> WorkerConfig:
        """Return a worker's settings, adapted to this cluster.

        The worker gets a table from server address to node name, because the user's servers cannot report Outlast's
        node names. Prepared statements are turned off if there is a pooler.
        """
        facts = self.facts["hosts"]
        names = {f"{node.address}/{facts[node.name]['port']}": node.name for node in self.spec.nodes}
        return replace(config, nodes=names, prepared=config.prepared and not self._is_pooled)

    @property
    def _is_pooled(self) -> bool:
        hosts = self.facts["hosts"].values()
        has_pooler_service = any(host["units"].keys() & {"pgbouncer", "pgpool"} for host in hosts)
        return has_pooler_service or self.facts.get("has_pooler_beside_patroni", False)

    def holding_a_client(self, node: str, route: str) -> contextlib.AbstractAsyncContextManager[bool]:
        """Implement ``HoldsClients``."""
        return holding_a_client(self, self.spec, node, is_pooled=self._is_pooled)

    def pinned_dsn(self, node: str) -> str:
        """Return the connection string of a client that stays on one server."""
        server = self.lab.hosts[node].address, self.facts["hosts"][node]["port"]
        return multi_host_dsn([server], self.spec.database, self.spec.user, "any")

    def guard(self, kind: Fault) -> Fault:
        """Return the fault, adapted where necessary to the sandboxed hosts that run the user's files."""
        return faults.adapted(kind)

    def restrict(self, drill: DrillSpec) -> DrillSpec:
        """Return the drill unchanged, because a lab needs no safety limits. Raises UnavailableError.

        If the user has chosen a standby site, only its own tests run. Any other would test its upstream.
        """
        site = chosen_site(self.facts)
        if site and not (drill.tour and drill.tour.is_of_site):
            raise UnavailableError(
                f"{site['name']} is a standby site, which accepts no writes",
                hint="test it with outlast assess, or test a copy of its files without standby_cluster",
            )
        return drill

    async def within_limits(self, recordings: Path, work: Coroutine[Any, Any, None]) -> None:
        """Await the run ``work``. Then record the differences from the user's files that the run revealed.

        Each server's start time is recorded during the run. Behind a pooler on the same host, the start time is the
        only way to tell which server a client reached.
        """
        self._recordings = recordings
        try:
            await asyncio.gather(*(self._note_server(node.name, recordings) for node in self.spec.nodes))
            found = await server_review_notes(self, self.spec, self.facts.get("ignore", ()))
            self.run_notes = {**self.run_notes, **found}
            await work
        finally:
            self._recordings = None
        met = MetDifferences(self, stack_of(self.spec).observed)
        self.add_differences(await asyncio.to_thread(met.differences))
        self.run_notes = {**self.run_notes, LAB_GAP: await asyncio.to_thread(met.gap)}
        await self.note_failing_archivers()
        if self.standby_site:
            await self.standby_site.note_differences()

    async def _note_server(self, node: str, recordings: Path) -> None:
        if started := await self._probed_value(node, f"SELECT {SERVER_START}"):
            note_servers(recordings, {started: node})

    async def note_failing_archivers(self) -> list[LabDifference]:
        """Record a ``LabDifference`` for each node whose archive_command keeps failing, and return these differences.

        If any node archives successfully, the lab is unlikely to be the cause. Nothing is recorded then, and earlier
        records of this kind are removed. The check ``still_works`` reports such a failure instead.
        """

        async def state_of(node: str) -> str:
            if self.shares_of(node).was_cut:
                return ""  # a partition cut the host off from the archive, so failures are expected
            return await self._probed_value(node, archiver.STATE)

        names, secrets = [node.name for node in self.spec.nodes], known_secrets(self)
        states = await asyncio.gather(*map(state_of, names))
        if archiver.WORKING in states:
            self._set_differences(known for known in self.spec.differences if known.yours != FAILING_ARCHIVER)
            return []
        failures = [
            archiver.failure_of(name, self.log_files(name), secrets)
            for name, state in zip(names, states, strict=True)
            if state == archiver.FAILING
        ]
        self.add_differences(failures)
        return failures

    def add_differences(self, added: Iterable[LabDifference]) -> None:
        """Record differences that only a running lab shows, for this run and later ones."""
        self._set_differences((*added, *self.spec.differences))

    def _set_differences(self, differences: Iterable[LabDifference]) -> None:
        distinct = tuple(dict.fromkeys(differences))
        if distinct != self.spec.differences:
            self.spec = replace(self.spec, differences=distinct)
            write_spec(self.lab.folder, self.spec)


def summary_of(done: Completed) -> str:
    """Return the end of a command's output, without tables."""
    lines = (done.stdout + done.stderr).splitlines()
    return " ".join(line for line in lines if not line.startswith(("|", "+")))[-400:]
