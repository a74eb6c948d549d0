"""Upgrades a Patroni cluster by rolling restart, pg_upgrade or logical replication.

Source: Patroni documentation, "Major Upgrade of PostgreSQL Version"; PostgreSQL manual, pg_upgrade.
"""

from __future__ import annotations

import asyncio
import shutil
import signal
from collections.abc import Callable
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import ClusterError
from outlast._internal.lab.interfaces.wait import wait_for_with_logs, wait_until_ready
from outlast._internal.postgres.builds.chosen import postgres_of
from outlast._internal.postgres.builds.install import PostgresInstall
from outlast._internal.postgres.servers import logical_copy
from outlast._internal.postgres.servers.bootstrap import make_empty_data
from outlast._internal.postgres.servers.logical_copy import LogicalPeer
from outlast._internal.postgres.servers.seed import SUPERUSER, initdb
from outlast._internal.postgres.servers.server import SOCKET_DIR, PostgresServer
from outlast._internal.postgres.servers.server_group import POSTGRES
from outlast._internal.systems.patroni.cluster import COPY_TIMEOUT_S, MOVE_TIMEOUT_S, PatroniCluster
from outlast._internal.systems.patroni.section import PATRONI
from outlast._internal.systems.patroni.servers import PROCESS

NEW_DATA: Final = "data.upgraded"
STOPPING: Final = "stopping"
"""A marker file on a host whose Patroni may be shutting down. That Patroni must not be treated as running."""
ASIDE: Final = "aside"
"""A marker file on a host whose server has every commit and runs, or is about to run, outside Patroni."""
REPLICATING: Final = "upgrade-replicates"
"""A marker file in the lab directory, present while an upgrade's publication, slot or subscription may exist."""


class UpgradablePatroni(PatroniCluster):
    """A Patroni cluster that can be upgraded. It is used unless the lab also has a standby cluster.

    It implements ``postgres.servers.upgradable.Upgradable``.
    """

    async def manager_version(self, node: str) -> str:
        """Return the version that a node's Patroni reports."""
        answer = await self.manager(node)
        manager = answer and answer.field("patroni")
        return f"Patroni {manager['version'] if isinstance(manager, dict) else '?'}"

    async def restart_in_turn(self, primary: str) -> None:
        """Restart Patroni and its server on each standby, then on the primary after a switchover."""
        standbys = self._others(primary)
        for node in (*standbys, primary):
            if node == primary and standbys:
                await self.switchover(None)
                # Wait before stopping the old primary. If Patroni is stopped while it is starting PostgreSQL, it
                # can leave PostgreSQL running.
                await wait_until_ready(self, MOVE_TIMEOUT_S)
            await self._stop(node)
            await self._start(node)
            await wait_until_ready(self, MOVE_TIMEOUT_S)

    async def convert(self, primary: str, install: PostgresInstall) -> None:
        """Stop all nodes, and run pg_upgrade to copy the primary's data. The original data is kept."""
        host = self.lab.hosts[primary]
        old, new = PostgresServer(host, postgres_of(self.spec)), PostgresServer(host, install)
        copy = host.folder / NEW_DATA
        await initdb(self.lab, install, copy, checksums=self.spec.checksums)
        await asyncio.gather(*(self._stop(node) for node in self._others(primary)))
        await self._stop(primary)
        folders = ("-b", str(old.install.bin_dir), "-d", "data", "-D", NEW_DATA)
        await new.utility("pg_upgrade", *folders, "-U", SUPERUSER, "-s", SOCKET_DIR, timeout_s=COPY_TIMEOUT_S)
        shutil.copy(old.data / "pg_hba.conf", copy)
        # pg_upgrade resets the timeline to 1, so restore the old timeline ID. Otherwise new writes would have a lower
        # timeline than earlier writes, and the checkers would attribute them to a second primary.
        if histories := sorted(old.data.glob("pg_wal/*.history")):
            for history in histories:
                shutil.copy(history, copy / "pg_wal")
            await new.utility(
                "pg_resetwal", "-l", f"{histories[-1].stem:0<24}", NEW_DATA, timeout_s=MOVE_TIMEOUT_S
            )
            # Start the server once in single-user mode. pg_resetwal leaves wal_level=minimal in the control file
            # until the next start. Patroni would start the server in recovery mode, which needs a higher wal_level.
            await new.utility("postgres", "--single", "-D", NEW_DATA, "postgres", timeout_s=MOVE_TIMEOUT_S)

    async def make_subscriber(self, primary: str, install: PostgresInstall) -> str:
        """Rebuild a standby as a logical subscriber and return its name. An asynchronous standby is preferred."""
        source = self._peer(primary, postgres_of(self.spec))
        if lacking := await source.ask(logical_copy.NOT_REPLICATED):
            raise ClusterError(
                f"logical replication would not copy {'; '.join(lacking.splitlines())}",
                hint="use the major_upgrade fault instead",
            )
        obstacles, synchronous = await self.obstacles(), (await self.sync_record()).split(",")
        able = [node for node in self._others(primary) if node not in obstacles]
        if not able:
            raise ClusterError("cannot upgrade: no standby is eligible for promotion")
        node = min(able, key=synchronous.__contains__)
        (self.lab.folder / REPLICATING).touch()
        # Protect logical slots from Patroni, which drops unknown slots. The subscription uses one slot, and
        # the initial copy of each table uses another.
        await self._ignore_slots({"type": "logical"})
        await self._stop(node)
        await self._discard(node)
        target = self._peer(node, install)
        await make_empty_data(self.lab, self.spec, self.credentials, target.server, MOVE_TIMEOUT_S)
        target = await target.start_aside()
        await target.copy_schema(source)
        await target.subscribe(source, copy_data=True)
        return node

    async def switch_to_subscriber(
        self, primary: str, subscriber: str, install: PostgresInstall, commit: Callable[[], None]
    ) -> None:
        """Make the subscriber the new primary.

        The old primary is restarted outside Patroni until the subscriber has caught up. The subscription is
        then reversed, and Patroni takes over the subscriber. Patroni starts and promotes that server, so
        the subscriber writes on a later timeline than the old primary did.
        """
        source = self._peer(primary, postgres_of(self.spec))
        target = self._peer(subscriber, install)
        await target.server.stop(MOVE_TIMEOUT_S)
        target = await target.start_aside(await source.timeline())
        await source.wait_for_subscriber()
        await asyncio.gather(*(self._stop(node) for node in self._others(primary, subscriber)))
        self._file(primary, ASIDE).touch()
        await self._stop(primary)  # the outage begins
        source = await source.start_aside()
        await source.wait_for_subscriber()
        await target.copy_sequences(source)
        await target.unsubscribe()
        await source.unpublish()
        await source.subscribe(target, copy_data=False)
        self._file(subscriber, ASIDE).touch()
        commit()
        await self._take_over(subscriber)
        for node in self._others(primary, subscriber):
            await self._discard(node)
            await self._start(node)
            await self.wait_until_streaming(node)

    async def resume_upgrade(self, primary: str) -> None:
        """Start all nodes with the PostgreSQL version in the spec, after an upgrade. This is idempotent.

        An upgrade may have left a data directory made by pg_upgrade, or a server that runs outside Patroni. If that
        data has the spec's major version, Patroni takes it over and the other nodes clone it. Data of any other
        version is discarded, unless Patroni is running on it.
        """
        major = str(postgres_of(self.spec).major)
        copy = self._file(primary, NEW_DATA)
        if copy.exists():
            await self._kill_strays(primary)  # an interrupted pg_upgrade leaves its servers running
            if _version(copy) == major:
                await self.discard_data()
                copy.rename(copy.with_name("data"))
            await asyncio.to_thread(shutil.rmtree, copy, ignore_errors=True)
        stale = [node for node in self._others() if _version(self._file(node, "data")) != major]
        if stale == self._others():
            raise ClusterError(f"cannot start the cluster: no node has a PostgreSQL {major} data directory")
        for node in stale:
            if not await self._runs_patroni(node):
                await self._discard(node)
        for node in self._others():
            if self._file(node, ASIDE).exists():
                await self._take_over(node)
        await self._start(primary)
        leader = await self._wait_for_primary(primary)
        for node in self._others(primary):
            await self._start(node)
        if (self.lab.folder / REPLICATING).exists():
            peer = self._peer(leader, postgres_of(self.spec))
            await peer.unsubscribe()
            await peer.unpublish()
            await self._ignore_slots()
            (self.lab.folder / REPLICATING).unlink()

    # Helpers

    def _others(self, *names: str) -> list[str]:
        return [node.name for node in self.spec.nodes if node.name not in names]

    def _file(self, node: str, name: str) -> Path:
        return self.lab.hosts[node].folder / name

    def _peer(self, node: str, install: PostgresInstall) -> LogicalPeer:
        return LogicalPeer(self.spec, self.node(node), PostgresServer(self.lab.hosts[node], install))

    async def _ignore_slots(self, *more: object) -> None:
        """Set Patroni's ``ignore_slots`` to the spec's entries plus ``more``."""
        own = PATRONI.of(self.spec).get("ignore_slots")
        await self.configure({"ignore_slots": [*(own if isinstance(own, list) else ()), *more] or None})

    async def _take_over(self, node: str) -> None:
        """Clear the cluster's state in etcd, and make a server that ran outside Patroni the new primary."""
        for other in self._others():
            if await self._runs_patroni(other):
                await self._stop(other)
        await PostgresServer(self.lab.hosts[node], postgres_of(self.spec)).stop(MOVE_TIMEOUT_S)
        await self.forget_data()
        await self._start(node)
        await self._wait_for_primary(node)
        self._file(node, ASIDE).unlink()

    async def _wait_for_primary(self, suspect: str) -> str:
        primary: str | None = None

        async def unmet() -> str:
            nonlocal primary
            primary = await self.primary()
            return "" if primary else "no node accepts writes"

        await wait_for_with_logs(unmet, MOVE_TIMEOUT_S, "a primary", self, [suspect])
        assert primary is not None
        return primary

    async def _kill_strays(self, node: str) -> None:
        host = self.lab.hosts[node]
        if host.is_on and not await self.process_ids(node, PROCESS):
            strays = [process.pid for process in await host.processes() if process.name == POSTGRES]
            await host.signal(signal.SIGKILL, pids=strays)

    async def _discard(self, node: str) -> None:
        """Delete the data of a node whose Patroni is stopped."""
        await self._kill_strays(node)
        self._file(node, ASIDE).unlink(missing_ok=True)
        await asyncio.to_thread(shutil.rmtree, self._file(node, "data"), ignore_errors=True)

    async def _runs_patroni(self, node: str) -> bool:
        return self.lab.hosts[node].is_on and bool(await self.process_ids(node, PROCESS))

    async def _stop(self, node: str) -> None:
        mark = await self.lab.hosts[node].put(STOPPING, b"")
        await self.stop_node(node)
        mark.unlink()

    async def _start(self, node: str) -> None:
        if self._file(node, STOPPING).exists():
            await self._stop(node)
        if (await self.make_host(self.node(node))).is_on:  # this also rewrites the node's files
            await self.start_node(node)


def _version(data: Path) -> str:
    """Return the major version of a data directory, or "" if it has no PG_VERSION file."""
    file = data / "PG_VERSION"
    return file.read_text().strip() if file.exists() else ""
