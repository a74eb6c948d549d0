"""Starts a lab from the user's configuration files for the first time, in the order that an administrator would use."""

from __future__ import annotations

import asyncio
import contextlib
import math
import re
import time
from collections.abc import Awaitable, Coroutine, Iterable
from functools import partial
from typing import Any, Final

import psycopg
from psycopg import sql

from outlast._internal.base.errors import (
    ClusterError,
    OutlastError,
    RejectedFilesError,
    StalledError,
    UnavailableError,
)
from outlast._internal.base.polling import poll_interval_s
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.deployment.hosts import DATA_FILES, FIRST_BOOT, VERSIONS_FILE, Stack, StackHost
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.pgpool import PgpoolInstance
from outlast._internal.deployment.model.servers import CONFIG_FILES
from outlast._internal.deployment.services import SERVER_OWNERS, SERVERS, HostService, running, services_of
from outlast._internal.deployment.stack.facts import is_dcs_part_of_nodes
from outlast._internal.deployment.stack.passwords import RANDOM_PASSWORD, pgpool_logins
from outlast._internal.drill.workloads.config import CLIENT_HOST
from outlast._internal.lab.hosts.base import Program
from outlast._internal.lab.interfaces.base import Progress
from outlast._internal.lab.interfaces.credentials import PASSFILE
from outlast._internal.lab.interfaces.kept_probes import keeping_probes
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.lab.interfaces.start_copy import START_COPY
from outlast._internal.lab.interfaces.startup import ONLY_OWN_CLIENTS
from outlast._internal.lab.interfaces.wait import Unmet, stop_polling, wait_for
from outlast._internal.places.as_written.guest.init import INSTALLED
from outlast._internal.places.as_written.guest.journal import FOLLOW_S
from outlast._internal.places.as_written.guest.start_steps import INSTALLING
from outlast._internal.places.as_written.guest.timers import TIMERS
from outlast._internal.places.as_written.production.pgbackrest import pgbackrest_command
from outlast._internal.places.as_written.production.replica_methods import is_only_restored
from outlast._internal.places.as_written.running.cluster import StackCluster
from outlast._internal.places.as_written.running.met_differences import MetDifferences
from outlast._internal.places.as_written.running.pgbackrest_check import (
    PgBackRestCheck,
    is_archiver_seen_failing,
)
from outlast._internal.places.as_written.running.pgbackrest_errors import without_quoted_line
from outlast._internal.places.as_written.running.recovery import LabRecovery
from outlast._internal.places.as_written.sandbox import hosts
from outlast._internal.places.as_written.sandbox.patroni_files import config_directory
from outlast._internal.places.as_written.software.patroni_builds import DCS_VOTER
from outlast._internal.places.as_written.startup.awaited_checks import failing_checks
from outlast._internal.places.as_written.startup.blame import StartCause, blame_start
from outlast._internal.places.as_written.startup.comparison import FileWatch, setting_differences
from outlast._internal.places.as_written.startup.file_checks import objection
from outlast._internal.places.as_written.startup.first_bootstrap import founding_by_initdb
from outlast._internal.places.as_written.startup.initdb_copy import sharing_initdb
from outlast._internal.places.as_written.startup.lasting_errors import (
    LastingError,
    RepeatedErrors,
    UnchangedError,
    has_error,
)
from outlast._internal.places.as_written.startup.login_refusals import LoginRefusals, is_refusal
from outlast._internal.places.as_written.startup.named_objects import add_named_databases
from outlast._internal.places.as_written.startup.observed_roles import add_observed_roles
from outlast._internal.places.as_written.startup.pgpool_start import PgpoolStart
from outlast._internal.places.as_written.startup.rejected_handshake import rejected_handshake
from outlast._internal.places.as_written.startup.start_error import ENTRY_WAIT, shorten_error
from outlast._internal.places.as_written.startup.start_logs import ERROR_FILE, StartLogs, file_of
from outlast._internal.postgres.builds.install import PostgresInstall
from outlast._internal.postgres.servers.scram import verifier

STEP_S: Final = 60.0
REPORT_S: Final = 20.0
POLL_S: Final = 0.25
_LIFE_CHECK_S: Final = 60.0
_SERVERS: Final = (*SERVERS, "repmgrd")
_AWAITS_LEADER: Final = re.compile("waiting for (standby_)?leader to bootstrap")
_PROXIES: Final = ("pgpool", "haproxy", "keepalived", "vip-manager")
"""The programs that start last, so that their first health check finds the servers running."""
_CLONE_ATTEMPTS: Final = 5
_NO_WAIT: Final = "PGOPTIONS=-c synchronous_commit=local"
"""An environment variable that keeps the commits of first-boot scripts from waiting for a synchronous standby.

No standby exists yet when the primary's script runs.
"""
_NEEDS_RESTART: Final = """
SELECT FROM pg_file_settings JOIN pg_settings USING (name)
WHERE error IS NOT NULL AND context = 'postmaster' AND source <> 'command line'
"""
_HAS_DEFAULT_SCRAM: Final = """
SELECT WHERE current_setting('password_encryption') = 'scram-sha-256'
AND coalesce(current_setting('scram_iterations', true), '4096') = '4096'
"""
_BOOTSTRAPPED: Final = re.compile(r"initialized a new cluster|the leader with the lock")
_ASK_DCS_EVERY_S: Final = 5.0
_ASK_STORE_EVERY_S: Final = 2.0
_CLOSED_BY_PROXY: Final = "closed the connection unexpectedly"
_UNKNOWN_TO_VERSION: Final = re.compile(
    r"(?i)unknown|unrecognized|unsupported|not (?:supported|defined)|invalid"
)
_NO_SYNC: Final = "no standby is synchronous"
REFUSED: Final = re.compile(
    r"FATAL: +(no pg_hba.conf entry|pg_hba.conf rejects|password authentication failed)"
)
OTHER_LOGIN: Final = (
    "check pg_hba and any pooler's users and databases, or choose a login that they admit "
    "with --set user=NAME and --set database=NAME. To connect from another address, add the line "
    "'ADDRESS client' to a file named hosts"
)


class Installation:
    """Performs the first start of a lab cluster that runs the user's configuration files.

    If a program fails during the start, the ClusterError quotes that program's output or logs.
    """

    def __init__(
        self, cluster: StackCluster, stack: Stack, postgres: PostgresInstall, progress: Progress
    ) -> None:
        self._cluster, self._stack, self._postgres, self._progress = cluster, stack, postgres, progress
        self._lab, self._logs = cluster.lab, StartLogs(cluster)
        self._nodes = [host for host in stack.hosts if cluster.facts["hosts"][host.name]["port"]]
        self._services = {host.name: services_of(host) for host in stack.hosts}
        self._patroni = Deployment.of(stack).patroni
        self._files = FileWatch(cluster, stack)
        self._cause = StartCause.UNCLEAR
        self._ask_dcs_at_s = self._ask_leader_at_s = math.inf
        self._ask_store_at_s = 0.0
        self._errors: dict[str, RepeatedErrors] = {}

    async def run(self) -> None:
        """Return once the cluster is healthy and takes writes at its entry point."""
        try:
            await self._watching(self._steps())
        except (TimeoutError, psycopg.Error) as error:
            raise self._explained(ClusterError(f"{error}{self._logs.errors(self._stack.hosts)}")) from error
        except ClusterError as error:
            self._explained(error)
            raise

    async def _watching(self, work: Coroutine[object, object, None]) -> None:
        """Do some work, but raise ClusterError as soon as the logs show that the cluster cannot start."""
        steps, failure = asyncio.create_task(work), asyncio.create_task(self._first_failure())
        try:
            done, _ = await asyncio.wait((steps, failure), return_when=asyncio.FIRST_COMPLETED)
            (failure if failure in done else steps).result()
        finally:
            await stop_polling(steps, failure)

    def _explained(self, error: ClusterError) -> ClusterError:
        """Shorten `error` to its cause, and add whose fault it is. The whole error is saved with the hosts' logs."""
        differences = (*MetDifferences(self._cluster).met_gaps(), *self._cluster.spec.differences)
        spec = self._cluster.spec
        blame = blame_start(error, self._stack, differences, system(spec.system).review_files(spec) or ())
        if isinstance(error, RejectedFilesError | LastingError) or blame.cause is not StartCause.UNCLEAR:
            error.file = self._stack.origin  # another attempt would fail too
        self._cause, hints = blame.cause, blame.hints()
        short = str(shorten_error(error.message, [host.name for host in self._stack.hosts]))
        hints += filter(None, [error.hint, self._version_hint(short)])
        try:
            folder = self._logs.keep(self._stack.hosts, error.message)
            hints.append(f"the hosts' logs are in {folder} (start with {ERROR_FILE})")
        except OSError as problem:
            hints.append(f"cannot keep the hosts' logs: {problem}")
        error.message, error.args, error.hint = short, (short,), "\n".join(hints)
        return error

    def _version_hint(self, error: str) -> str:
        """Return the lab's versions of the programs in an error, if another version might accept what they reject."""
        if not _UNKNOWN_TO_VERSION.search(error):
            return ""
        versions = self._cluster.facts.get("versions", {})
        involved = [name for name in versions if name.lower().removesuffix("-ii") in error.lower()]
        if "patroni" in error and "PostgreSQL" in versions and "PostgreSQL" not in involved:
            involved.append("PostgreSQL")
        listed = ", ".join(f"{name} {versions[name]}" for name in involved or versions)
        return f"the lab runs {listed}; if your version accepts this, state it in {VERSIONS_FILE} beside your files"

    async def _check_files(self) -> None:
        """Let the programs check their own files. A file that several hosts share is reported once."""
        services = [service for own in self._services.values() for service in own]
        outputs = await asyncio.gather(*(objection(self._lab, service) for service in services))
        rejected: dict[str, str] = {}
        for service, output in zip(services, outputs, strict=True):
            if output:
                file = file_of(service)
                what = f"{service.program} on {service.host.name} rejects {file}"
                rejected.setdefault(file, f"{what}:{self._logs.quoted(output)}")
        if rejected:
            raise RejectedFilesError("\n".join(rejected.values()))

    async def _create_primary(self) -> None:
        """Start the services that the servers need, run the first-boot scripts, and start the first node."""
        await _together(self._start(host, *_SERVERS, *_PROXIES) for host in self._stack.hosts)
        await self._create_servers()
        await self._start_primary(self._nodes[0])

    async def _create_servers(self) -> None:
        for host in self._stack.hosts:
            await self._run_first_boot(host)
            if host is self._nodes[0] and self._cluster.facts["manager"] != "patroni":
                await self._create_stanza(host)

    async def _run_first_boot(self, host: StackHost) -> None:
        if FIRST_BOOT in host.files:
            script = host.origin_of(FIRST_BOOT) or "the lab's setup of replication"
            await self._command(host, script, "env", _NO_WAIT, "bash", FIRST_BOOT)

    async def _join_standbys(self) -> None:
        await _together(self._start(host, "pgpool") for host in self._stack.hosts)

    @keeping_probes()
    async def _steps(self) -> None:
        cluster, everyone, first = self._cluster, self._stack.hosts, self._nodes[0]
        await _together(map(self._boot, everyone))
        if START_COPY.get() is None:  # an assessment checks the files once, before its labs
            await self._check_files()
        self._progress("the hosts are sealed; starting their services")
        await self._create_primary()
        if cluster.facts["manager"] == "patroni":
            await self._create_stanza(first)
        await self._add_application(first)
        await self._reconfigure(first)
        if any(is_only_restored(self._stack, node.name) for node in self._nodes[1:]):
            await self._take_first_backup(first)
        self._progress("waiting for the standbys to join")
        await self._join_standbys()
        await self._wait(self._unhealthy, "the cluster to become healthy", self._nodes)
        if any(await asyncio.gather(*map(self._configure_standby, self._nodes[1:]))):
            await self._wait(self._unhealthy, "the standbys to restart with their own settings", self._nodes)
        await self._wait_for_slot_copies()
        await self._pause(first)
        await self._start_pgpool()
        self._progress(
            f"clients connect to {cluster.facts['entry']} as {cluster.spec.user} (see the setting stack.entry)"
        )
        await self._wait_for_entry()
        self._end_installing()
        await self._note_differences()
        for host in everyone:
            if TIMERS in host.files:
                await hosts.run_on(self._lab.hosts[host.name], "outlast-start-timers")
        for failure in await cluster.note_failing_archivers():
            self._progress(f"{failure.file}: {failure.yours}: {failure.lab}")

    async def _wait_for_slot_copies(self) -> None:
        """Patroni restarts a standby to copy a logical slot, and its next loop drops it from the synchronous set."""
        if self._patroni.dynamic.is_synchronous and await self._cluster.managed_slots():
            await asyncio.sleep(self._patroni.dynamic.timing["loop_wait"] + 1)
            await self._wait(self._unhealthy, "the standbys to restart with their slots", self._nodes)

    def _end_installing(self) -> None:
        for host in self._stack.hosts:
            (hosts.root_of(self._lab, host.name) / INSTALLING.lstrip("/")).unlink(missing_ok=True)

    async def _note_differences(self) -> None:
        """Report the recorded changes to the user's files, and whatever else differs from them now."""
        recorded = [difference for host in self._stack.hosts for difference in host.changes]
        observed = [*self._files.differences(), *await setting_differences(self._cluster, self._stack)]
        observed += await failing_checks(self._lab, self._stack)
        self._cluster.add_differences(
            difference
            for difference in (*observed, *recorded)
            if difference not in self._cluster.spec.differences
        )

    async def _start_primary(self, first: StackHost) -> None:
        await self._start_first(first, f"{first.name} to become the primary")

    async def _start_first(self, first: StackHost, what: str) -> None:
        """Start the first node, and wait until it leads.

        If the DCS starts with Patroni, start the other nodes too, because the DCS needs a quorum.
        """
        voters = self._nodes[1:] if is_dcs_part_of_nodes(self._stack) else []
        marks = [hosts.root_of(self._lab, host.name) / DCS_VOTER.lstrip("/") for host in voters]
        for mark in marks:
            mark.touch()
        with (
            sharing_initdb(hosts.root_of(self._lab, first.name)),
            founding_by_initdb(self._cluster, self._stack, first),
        ):
            await _together(self._start(host, *_PROXIES) for host in (first, *voters))
            await self._wait(self._no_primary, what, [first])
        for mark in marks:
            mark.unlink()

    async def _boot(self, host: StackHost) -> None:
        await self._lab.hosts[host.name].power_on()
        await hosts.boot(self._lab.hosts[host.name])
        await hosts.wait_for_init(self._lab, host.name)
        for mark in (INSTALLED, INSTALLING):
            (hosts.root_of(self._lab, host.name) / mark.lstrip("/")).touch()

    async def _start(self, host: StackHost, *later: str) -> None:
        services = self._services[host.name]
        waiting = {service.unit.name for service in services if service.program in later}
        for _ in services:
            waiting |= {
                service.unit.name
                for service in services
                if service.program not in _SERVERS
                and waiting & set(service.unit.related("After", "Requires"))
            }
        await hosts.run_on(self._lab.hosts[host.name], "outlast-install", *waiting, timeout_s=STEP_S)

    async def _start_pgpool(self) -> None:
        """Start the Pgpool-II instances one at a time, and wait until they could handle a failure."""
        start = PgpoolStart(self._cluster, self._stack, self._progress)
        if not start.pools:
            return
        for pool in start.pools:
            await self._start(pool.host)
            if start.watchdogs and pool is start.watchdogs[0]:
                await self._wait(partial(start.still_searching, pool), "the watchdog's leader", [pool.host])
            elif start.watchdogs:
                await asyncio.sleep(1)  # of members with equal priority, the watchdog prefers the oldest
        instance = PgpoolInstance.as_run(start.pools[0])
        if start.watchdogs and instance.value("wd_lifecheck_method") != "external":
            await self._wait_for_life_check(start, instance)
        await self._wait(start.disagreement, "every Pgpool-II to name the same primary", self._stack.hosts)

    async def _wait_for_life_check(self, start: PgpoolStart, instance: PgpoolInstance) -> None:
        """Go on without heartbeats that never start, as real hosts do. A query may lack its role only in a lab."""
        what = "Pgpool-II's life check"
        self._progress(f"waiting for {what}, which starts after ten times wd_interval")
        more_s = 20 * instance.number("wd_interval")
        if instance.value("wd_lifecheck_method") == "query":
            await self._wait(start.without_life_check, what, self._stack.hosts, more_s)
            return
        try:
            await wait_for(start.without_life_check, more_s + _LIFE_CHECK_S, what)
        except StalledError:
            self._progress(
                f"{what} has not started on {await start.without_life_check()}; going on without it"
            )

    async def _command(
        self, host: StackHost, file: str, *argv: str, stdin: bytes = b"", user: str = "postgres"
    ) -> None:
        runs_own_programs = argv[0] in ("systemctl", "patronictl") or file == host.origin_of(FIRST_BOOT)
        try:
            with contextlib.nullcontext() if runs_own_programs else self._files.lab_command(host):
                done = await hosts.run_on(
                    self._lab.hosts[host.name], *argv, user=user, timeout_s=STEP_S, stdin=stdin
                )
        except TimeoutError as error:
            raise ClusterError(f"{file}: {error}{self._logs.errors(self._nodes)}") from error
        if done.code:
            await asyncio.sleep(2 * FOLLOW_S)
            if any(map(self._logs.has_failed, self._services[host.name])):
                await (
                    self._first_failure()
                )  # the service's own log says more than the command that started it
            output = self._logs.quoted(done.stdout + done.stderr)
            raise RejectedFilesError(f"{file} failed on {host.name}:{output}{self._logs.errors([host])}")

    async def _create_stanza(self, host: StackHost) -> None:
        """Create pgBackRest's stanza. A failure is only reported, because the cluster can run without its archive."""
        # If the user's archiver is failing, maybe for lack of a stanza, creating the stanza would hide that.
        if not pgbackrest_command(self._stack, host) or is_archiver_seen_failing(self._stack):
            return
        done = await PgBackRestCheck(self._cluster, self._stack).create_stanza(host.name)
        if done.code:
            output = without_quoted_line(done.stdout + done.stderr)
            self._progress(f"cannot create pgBackRest's stanza:{self._logs.quoted(output)}")

    async def _take_first_backup(self, host: StackHost) -> None:
        self._progress("taking the backup from which Patroni creates the standbys")
        try:
            await LabRecovery(self._cluster).back_up(host.name)
        except UnavailableError as error:
            raise ClusterError(f"the standbys need a backup, but {error.message}") from error

    async def _reconfigure(self, host: StackHost) -> None:
        """Apply the user's Patroni settings from the DCS, and PostgreSQL's configuration files, to the new primary.

        If anything was applied, Patroni is restarted, because some settings need a restart.
        """
        facts, live = self._cluster.facts["hosts"][host.name], self._stack.live_settings
        if "patroni" not in facts["units"]:
            return
        if live:
            edit = ("patronictl", "-c", facts["config"], "edit-config", "--force", "--replace", "-")
            await self._command(host, live.origin, *edit, "--set", "pause=null", stdin=live.content)
        if await self._restore_files(host) or live:
            await self._command(host, "the restart", "systemctl", "restart", facts["units"]["patroni"])
            await self._wait(self._no_primary, f"{host.name} to restart with its current settings", [host])

    async def _pause(self, host: StackHost) -> None:
        """Pause Patroni if it is paused in production.

        Call this after the standbys have been cloned, because a paused Patroni does not clone.
        """
        if (live := self._stack.live_settings) and self._patroni.dynamic.is_paused:
            self._progress(f"pausing Patroni, as {live.origin} says")
            config = self._cluster.facts["hosts"][host.name]["config"]
            await self._command(host, live.origin, "patronictl", "-c", config, "pause", "--wait")

    async def _restore_files(self, host: StackHost) -> bool:
        """Copy the user's files into a node's new data and configuration directories, and reload PostgreSQL.

        The files waited in staging directories while Patroni initialised the node. Return whether there were any files
        to copy.
        """
        data = self._cluster.facts["hosts"][host.name]["data"]
        patroni = next(
            (service for service in self._services[host.name] if service.program == "patroni"), None
        )
        places = {DATA_FILES: data, CONFIG_FILES: config_directory(patroni) if patroni else ""}
        places = {held: place for held, place in places.items() if host.matching(f"{held}/*")}
        for held, place in places.items():
            script = 'cp -R "$0"/* "$1" && pg_ctl reload -D "$2"'
            await self._command(host, place, "sh", "-c", script, held, place, data)
        return bool(places)

    async def _configure_standby(self, host: StackHost) -> bool:
        """Copy the user's files to a new standby, and restart it if a setting needs that.

        Return whether it restarted.
        """
        if not await self._restore_files(host):
            return False
        async with await self._cluster.connect(host.name, timeout_s=STEP_S) as connection:
            if not (await connection.execute(_NEEDS_RESTART)).rowcount:
                return False
        unit = self._cluster.facts["hosts"][host.name]["units"]["patroni"]
        await self._command(host, "the restart", "systemctl", "restart", unit)
        return True

    async def _add_application(self, host: StackHost) -> None:
        spec = self._cluster.spec
        role, database = sql.Identifier(spec.user), sql.Identifier(spec.database)
        password = sql.Literal(self._cluster.credentials.password(spec.user))
        async with await self._cluster.connect(host.name, timeout_s=STEP_S) as connection:
            await connection.execute("SET log_statement = none; SET log_min_duration_statement = -1")
            if not (
                await connection.execute("SELECT FROM pg_roles WHERE rolname = %s", [spec.user])
            ).rowcount:
                await connection.execute(sql.SQL("CREATE ROLE {}").format(role))
                # Key stretching takes most of a login's CPU time, and only Outlast's clients use this role.
                if ONLY_OWN_CLIENTS.get() and (await connection.execute(_HAS_DEFAULT_SCRAM)).rowcount:
                    password = sql.Literal(
                        verifier(self._cluster.credentials.password(spec.user), iterations=1)
                    )
            await connection.execute(sql.SQL("ALTER ROLE {} LOGIN PASSWORD {}").format(role, password))
            if not (
                await connection.execute("SELECT FROM pg_database WHERE datname = %s", [spec.database])
            ).rowcount:
                # The default strategy of PostgreSQL 15 and later is slower, because it also writes every page to the
                # WAL.
                strategy = " STRATEGY FILE_COPY" if connection.info.server_version >= 150000 else ""
                await connection.execute(sql.SQL("CREATE DATABASE {}{}").format(database, sql.SQL(strategy)))
            await connection.execute(sql.SQL("ALTER DATABASE {} OWNER TO {}").format(database, role))
            if running(self._stack, *SERVER_OWNERS):
                await self._add_pgpool_roles(connection)
            await add_named_databases(self._cluster, connection)
            await add_observed_roles(self._cluster, self._stack, host.name)
            # Checkpoint now. Otherwise the first base backup can wait 90 s for a spread checkpoint of the new database.
            await connection.execute("CHECKPOINT")

    async def _add_pgpool_roles(self, connection: psycopg.AsyncConnection[Any]) -> None:
        for user, password in pgpool_logins(self._stack).items():
            if not (await connection.execute("SELECT FROM pg_roles WHERE rolname = %s", [user])).rowcount:
                create = sql.SQL("CREATE USER {} IN ROLE pg_monitor PASSWORD {}")
                await connection.execute(
                    create.format(sql.Identifier(user), None if password == RANDOM_PASSWORD else password)
                )

    async def _no_primary(self) -> str:
        cluster, first = self._cluster, self._nodes[0]
        if not await cluster.process_ids(first.name, "postgres"):
            self._require_founder(first)
            await self._require_progress(first)
            return "PostgreSQL is not running"
        seen = await cluster.sighting(cluster.spec.nodes[0])
        if seen.survey is None or seen.survey.view.in_recovery:
            return seen.error or "it is a standby"
        return (
            ""
            if await self._is_bootstrapped()
            else f"Patroni on {first.name} has not initialised the cluster"
        )

    async def _require_progress(self, host: StackHost) -> None:
        """Raise LastingError if Patroni keeps failing to start a server, although its DCS is healthy."""
        if "patroni" not in self._cluster.facts["hosts"][host.name]["units"]:
            return
        log = self._logs.text(host, "patroni") + self._logs.text(host, "postgresql")
        errors = self._errors.get(host.name)
        if errors and errors.is_lasting(log, time.monotonic()):
            raise LastingError(f"Patroni keeps failing on {host.name}:{self._logs.errors([host])}")
        if errors is None and has_error(log) and await self._is_dcs_healthy():
            self._errors[host.name] = RepeatedErrors(log, time.monotonic())

    async def _is_dcs_healthy(self) -> bool:
        """Ask the store's own members, and not too often, because each answer starts a process on every host."""
        if time.monotonic() < self._ask_store_at_s:
            return False
        self._ask_store_at_s = time.monotonic() + _ASK_STORE_EVERY_S
        try:
            return await self._cluster.dcs_leader() is not None
        except OutlastError, TimeoutError:
            return False

    def _require_founder(self, first: StackHost) -> None:
        """Raise ClusterError if Patroni on the first node cannot bootstrap the cluster and is waiting for a leader.

        No leader would ever appear.
        """
        member = self._patroni.members.get(first.name)
        if member and not member.can_bootstrap and _AWAITS_LEADER.search(self._logs.text(first, "patroni")):
            raise RejectedFilesError(
                f"Patroni on {first.name} waits for another node to create the cluster, but none can"
                + ("" if member.may_lead else ", because of the tag nofailover"),
                hint="add bootstrap.dcs to the file of a node that does not have the tag nofailover",
            )

    async def _is_bootstrapped(self) -> bool:
        """Return whether Patroni is known to have taken the leader key. Without Patroni, return True.

        Patroni does that after it has run post_bootstrap and written the key ``config`` to the DCS.
        """
        first = self._nodes[0]
        if "patroni" not in self._cluster.facts["hosts"][first.name]["units"]:
            return True
        if _BOOTSTRAPPED.search(self._logs.text(first, "patroni")):
            return True
        # Patroni's log level may hide the messages about the bootstrap, so ask patronictl too. Do that rarely: each
        # call takes a second of CPU time.
        self._ask_leader_at_s = min(self._ask_leader_at_s, time.monotonic() + _ASK_DCS_EVERY_S)
        if time.monotonic() < self._ask_leader_at_s:
            return False
        self._ask_leader_at_s = math.inf
        return '"Leader"' in (await self._cluster.patronictl(first.name, "list", "--format", "json")).stdout

    def _was_refused(self, standby: StackHost) -> bool:
        """Return whether a standby's logs show that the primary keeps refusing it."""
        return (
            sum(len(REFUSED.findall(self._logs.text(standby, name))) for name in ("patroni", "postgresql"))
            > 3
        )

    async def _unhealthy(self) -> str:
        for host in self._nodes[1:]:
            if self._was_refused(host) and not await self._cluster.process_ids(host.name, "postgres"):
                raise RejectedFilesError(
                    f"{host.name} cannot log in to the primary:{self._logs.errors([host])}"
                )
            if not await self._cluster.process_ids(host.name, "postgres"):
                if self._logs.text(host, "patroni").count("ERROR: failed to bootstrap") > _CLONE_ATTEMPTS:
                    raise RejectedFilesError(f"Patroni cannot clone {host.name}:{self._logs.errors([host])}")
                await self._require_progress(host)
                return f"PostgreSQL is not running on {host.name}"
        cluster = self._cluster
        awaits_sync = cluster.spec.sync != "off" and len(self._nodes) > 1
        # Patroni takes two cycles of its main loop to choose a synchronous standby. While the primary reports every
        # standby as asynchronous, the cluster is not ready, so the other nodes need not be polled.
        if awaits_sync and (first := (await cluster.sighting(cluster.spec.nodes[0])).survey):
            states = [standby.sync for standby in first.standbys if standby.state == "streaming"]
            if states == ["async"] * (len(self._nodes) - 1):
                return _NO_SYNC
        view = await cluster.view()
        awaits_sync = awaits_sync and not any(node.sync in ("sync", "quorum") for node in view.nodes)
        return view.missing or _NO_SYNC * awaits_sync or await self._unrecorded_sync()

    async def _unrecorded_sync(self) -> str:
        """Return a message if the DCS does not list a synchronous standby yet, or else "".

        In synchronous mode, Patroni fails over only to a listed standby. The DCS may lag one loop behind PostgreSQL.
        """
        if (
            len(self._nodes) == 1
            or not self._patroni.dynamic.is_synchronous
            or self._cluster.spec.sync == "off"
        ):
            return ""
        log = self._logs.text(self._nodes[0], "patroni")
        log = re.split("Updating (?:synchronous privilege|/sync key) temporarily", log)[-1]
        if re.search(r"Synchronous standby status assigned to \[?'?\w", log):
            return ""
        # While the log shows that Patroni is assigning a standby, wait up to twice loop_wait before asking
        # patronictl, because each call takes a second of CPU time.
        loop_s = self._patroni.dynamic.timing["loop_wait"]
        self._ask_dcs_at_s = min(self._ask_dcs_at_s, time.monotonic() + scaled(2 * loop_s))
        is_assigning = not self._patroni.dynamic.is_quorum and "Assigning synchronous" in log
        is_pending = is_assigning and time.monotonic() < self._ask_dcs_at_s
        if not is_pending:
            done = await self._cluster.patronictl(self._nodes[0].name, "list", "--format", "json")
            is_pending = '"Replica"' in done.stdout and not re.search("(Sync|Quorum) Standby", done.stdout)
        return "the DCS names no synchronous standby" if is_pending else ""

    async def _wait_for_entry(self) -> None:
        """Wait until the entry point takes writes. Give up early if it keeps refusing the login."""
        entry, user = self._cluster.facts["entry"], self._cluster.spec.user
        poolers = running(self._stack, "pgbouncer")
        primary = self._nodes[0]
        healthy_since_s = time.monotonic()
        earlier_lines = self._logs.refusal_lines(primary)
        has_scripts = any(not service.program for own in self._services.values() for service in own)
        refusals = LoginRefusals(may_be_repaired=has_scripts)
        unchanged = UnchangedError(self._cluster.failback_s)

        async def unmet() -> str:
            error = self._logs.with_pooler_cause(await self._no_entry(), poolers)
            if _CLOSED_BY_PROXY in error and not has_scripts:
                self._require_handshake(time.monotonic() - healthy_since_s)
            if not is_refusal(error):
                if not has_scripts and unchanged.is_lasting(error, time.monotonic()):
                    self._refuse_entry(error)
                return error
            refusals.add(error, self._logs.refusal_lines(primary) - earlier_lines, time.monotonic())
            if refusals.are_lasting or self._logs.is_refusal_final(poolers):
                raise RejectedFilesError(
                    f"{user} cannot log in through {entry}: {error}{self._logs.refusals(self._stack.hosts)}",
                    hint=OTHER_LOGIN,
                )
            return error

        await self._wait(unmet, f"{ENTRY_WAIT} {entry}", self._stack.hosts)

    def _refuse_entry(self, error: str) -> None:
        """Raise LastingError, unless a health check has timed out. A busy machine may be the cause of that."""
        checks = self._logs.failed_checks(self._stack.hosts) if _CLOSED_BY_PROXY in error else ""
        if "timeout" not in checks:
            what = f"the cluster is healthy, but {ENTRY_WAIT} {self._cluster.facts['entry']} keeps failing"
            raise LastingError(f"{what}: {error}{checks}")

    def _require_handshake(self, waited_s: float) -> None:
        """Raise RejectedFilesError if HAProxy's checks of the primary keep failing in the TLS handshake."""
        primary = self._nodes[0]
        if line := rejected_handshake(self._stack, primary, self._logs.text, waited_s):
            raise RejectedFilesError(
                f"HAProxy sends no client to the primary, {primary.name}:{self._logs.quoted(line)}",
                hint="check the dates and the issuer of the certificate that HAProxy's health check verifies",
            )

    async def _no_entry(self) -> str:
        """Try writes through the entry point, and return the error, or "" if they succeed.

        Several connections in a row must work, because a proxy that has just started treats every server as healthy.
        """
        client, dsn = self._lab.hosts[CLIENT_HOST], self._cluster.routes()[0].dsn
        write = ["-c", "CREATE TEMP TABLE outlast_probe () ON COMMIT DROP"]
        reconnect = ["-c", r"\connect"]
        probes = write + (reconnect + write) * len(self._nodes)
        argv = [self._postgres.program("psql"), "-Xqw", "-v", "ON_ERROR_STOP=1", *probes, dsn]
        done = await client.run(
            Program("psql", argv, "log/entry.log", {"PGPASSFILE": str(client.folder / PASSFILE)}),
            timeout_s=STEP_S,
        )
        if not done.code:
            return ""
        return " ".join(done.stderr.split()) or "psql failed"

    async def _wait(self, unmet: Unmet, what: str, suspects: Iterable[StackHost], more_s: float = 0) -> None:
        report_s = time.monotonic() + REPORT_S
        self._errors.clear()

        async def slowly() -> str:
            nonlocal report_s
            if missing := await unmet():
                if time.monotonic() > report_s:
                    self._progress(f"still waiting for {what}: {missing}")
                    report_s = math.inf
                await asyncio.sleep(poll_interval_s(POLL_S))
            return missing

        try:
            await wait_for(
                slowly,
                more_s + STEP_S / 2 + 3 * self._patroni.dynamic.timing["loop_wait"],
                what,
            )
        except StalledError as error:
            checks = self._logs.failed_checks(suspects) if _CLOSED_BY_PROXY in error.message else ""
            raise ClusterError(error.message + (checks or self._logs.errors(suspects))) from error

    async def _first_failure(self) -> None:
        services = [service for own in self._services.values() for service in own]
        while not any(map(self._logs.has_failed, services)):  # noqa: ASYNC110 - the logs are files
            await asyncio.sleep(poll_interval_s(POLL_S))
        await asyncio.sleep(2 * FOLLOW_S)  # wait until the last log lines have been forwarded
        by_file: dict[str, HostService] = {}
        for service in filter(self._logs.has_failed, services):
            by_file.setdefault(service.host.origin_of(service.config) or service.unit.name, service)
        messages = list(map(self._logs.failure_of, by_file.values()))
        if all(map(self._logs.has_timed_out, by_file.values())):
            raise ClusterError("\n".join(messages))
        raise RejectedFilesError("\n".join(messages))


async def _together(steps: Iterable[Awaitable[object]]) -> None:
    await asyncio.gather(*steps)
