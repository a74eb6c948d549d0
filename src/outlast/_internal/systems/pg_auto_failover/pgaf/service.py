"""Runs one container of pg_auto_failover's own Docker Compose tests on a lab host instead.

Like a container, the host powers off when its pg_autoctl exits.
"""

from __future__ import annotations

import asyncio
import contextlib
import io
import re
import signal
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import ClusterError, HostError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.base import Completed, Host, Process, Program
from outlast._internal.postgres.servers.seed import POSTGRES_UID
from outlast._internal.systems.pg_auto_failover.keeper import LOG, PROCESS
from outlast._internal.systems.pg_auto_failover.pgaf import autoctl
from outlast._internal.systems.pg_auto_failover.pgaf.autoctl import HOME, NODE_INI
from outlast._internal.systems.pg_auto_failover.pgaf.image import PROGRAM, RELEASES, PgafImage
from outlast._internal.systems.pg_auto_failover.pgaf.language import PgafFile, PgafMember
from outlast._internal.systems.pg_auto_failover.pgaf.mounts import FILES, ROOT

COMMAND_TIMEOUT_S: Final = 300.0
STOP_GRACE_S: Final = 60.0
LIFETIME_S: Final = 86_400.0


class PgafService:
    """One monitor or data node of a ``.pgaf`` test, running on its own host."""

    def __init__(self, file: PgafFile, member: PgafMember, host: Host, image: PgafImage) -> None:
        self.member = member
        self._host, self._image, self._pgdata = host, image, image.pgdata(member)
        self.ini = autoctl.node_ini(file, member, self._pgdata)
        self._env = {
            "PATH": f"{ROOT}/bin:{image.postgres.bin_dir}:/usr/bin:/bin",
            "HOME": ROOT + HOME,
            "PGDATA": self._relocate(self._pgdata),
            "PG_AUTOCTL_DEBUG": "1",
            "USER": "docker",
        }
        if member.formation:
            self._env |= {"PGUSER": "demo", "PGDATABASE": "demo"}
        elif version := member.options.get("extension-version"):
            self._env["PG_AUTOCTL_EXTENSION_VERSION"] = version
        if "suspended" in member.options:
            self._env["PG_AUTOCTL_SUSPENDED"] = "1"
        # In an upgrade test, PROGRAM is a symlink that later resolves to the new release. Make pg_autoctl start
        # its subprocesses through that symlink, so that they run the new release when they restart.
        if image.is_upgrade:
            self._env["PG_AUTOCTL_DEBUG_BIN_PATH"] = ROOT + PROGRAM
        self._deferred = {"create", "launch"} & member.options.keys()
        self._plugged = True
        self._in_use = asyncio.Lock()
        self._main: tuple[Process, asyncio.Task[None]] | None = None

    @property
    def is_on(self) -> bool:
        """Whether the host is on. If the test defers this member's launch, its server may not be running yet."""
        return self._host.is_on

    @property
    def log(self) -> Path:
        """The log file with pg_autoctl's output from all of its starts."""
        return self._host.folder / LOG

    async def install(self, hosts_file: str) -> None:
        """Write the member's files to its host."""
        await asyncio.to_thread(self._image.lay_out, self.member, self._outside("/"), hosts_file)
        await self._host.put(LOG, b"")
        self.write_ini()

    def read_ini(self) -> None:
        """Reload ``ini`` from the file, which pg_autoctl may have changed."""
        self.ini.clear()
        self.ini.read(self._outside(NODE_INI))

    def write_ini(self) -> None:
        """Write ``ini`` to the existing file instead of replacing it, because pg_autoctl watches that file."""
        text = io.StringIO()
        self.ini.write(text)
        self._outside(NODE_INI).write_text(self._relocate(text.getvalue()))

    async def start(self) -> None:
        """Boot the host and launch the member, unless the test defers that. Do nothing if the host is already on."""
        async with self._in_use:
            if self.is_on:
                return
            await self._boot()
        if "debian-cluster" in self.member.options and not self._outside(self._pgdata).exists():
            # Create the Debian cluster here, because `node run` would need sudo for that and the hosts have
            # no sudo.
            version, cluster = Path(self._pgdata).parts[-2:]
            await self.output("pg_createcluster", "--port=5432", version, cluster, "--", "--auth=trust")
        if not (self._image.is_older and self._deferred):
            await self._launch()
        elif "create" not in self._deferred:
            await self.output(*autoctl.create_words(self.ini))

    async def stop(self, *, kill: bool) -> None:
        """Power the host off. Unless ``kill`` is set, first give pg_autoctl up to ``STOP_GRACE_S`` to shut down."""
        if self._main is not None:
            process, supervisor = self._main
            if not kill and self.is_on:
                await self._host.signal(signal.SIGTERM, pids=[process.pid])
                await asyncio.wait([supervisor], timeout=scaled(STOP_GRACE_S))
            async with self._in_use:
                supervisor.cancel()
            await asyncio.wait([supervisor])
        if self.is_on:
            await self._host.power_off()

    async def plug(self, plugged: bool) -> None:
        """Connect the host to the network or disconnect it. The setting survives a restart."""
        self._plugged = plugged
        if self.is_on:
            await self._host.plug(plugged)

    async def run(self, *argv: str, may_boot: bool = False) -> Completed:
        """Run a program on the host and wait for it.

        Args:
            may_boot: If the host is off, whether to boot it for the duration of the program.

        Raises:
            ClusterError: The host is off, and ``may_boot`` is false.
            TimeoutError: The program did not finish in time.
        """
        if argv[:3] == (PROCESS, "node", "start"):
            if self._image.is_older:
                if self._deferred:
                    await self._launch()
                return Completed(0, "", "")
            argv = (*argv, NODE_INI)[:4]
        async with self._in_use, contextlib.AsyncExitStack() as after:
            if not self.is_on:
                if not may_boot:
                    raise ClusterError(f"{self.member.name} is not running")
                await self._boot()
                after.push_async_callback(self._host.power_off)
            return await self._host.run(self._program(argv), timeout_s=COMMAND_TIMEOUT_S)

    async def output(self, *argv: str, may_boot: bool = False) -> str:
        """Run a program like ``run``, and return its stderr and stdout. Raises ClusterError if the program fails."""
        done = await self.run(*argv, may_boot=may_boot)
        if done.code:
            lines = (done.stderr or done.stdout).splitlines()
            # also quote the first error, which may precede the last four lines
            cause = [line for line in lines[:-4] if " ERROR " in line][:1]
            raise ClusterError(f"{argv[0]} exited with status {done.code}: {' '.join(cause + lines[-4:])}")
        return (done.stderr + done.stdout).strip()

    async def check_health(self) -> None:
        """Raise ClusterError unless the member has been created and its server is running."""
        if "node-active" not in await self.output(PROCESS, "status", "--json"):
            raise ClusterError(f"{self.member.name} is still being created")
        if self._image.is_older:
            # Disable spread checkpoints, which delay base backups by minutes. Standbys inherit the setting.
            hurry = "ALTER SYSTEM SET checkpoint_completion_target = 0"
            await self.output(
                "psql", "-Xw", "-c", hurry, "-c", "SELECT pg_reload_conf()", "postgres", "docker"
            )

    def psql(self, sql: str) -> tuple[str, ...]:
        """Return a psql command that prints a statement's rows, one per line, or its error with the SQLSTATE."""
        login = () if self.member.formation else ("-U", "autoctl_node", "-d", "pg_auto_failover", "-F", "\n")
        return ("psql", "-XAtw", "-v", "VERBOSITY=verbose", *login, "-c", sql)

    async def _boot(self) -> None:
        await self._host.power_on()
        if not self._plugged:
            await self._host.plug(False)
        # Remove the stale pid file. Process ids restart at each boot, so another program would soon get the old
        # server's id, and the server would appear to be running.
        self._outside(f"{self._pgdata}/postmaster.pid").unlink(missing_ok=True)
        argv = [
            "outlast._internal.systems.pg_auto_failover.pgaf.mounts:main",
            *self._image.own_folders(self.member),
        ]
        mounts = Program("mounts", argv, LOG, module=True)
        if (done := await self._host.run(mounts, timeout_s=COMMAND_TIMEOUT_S)).code:
            raise HostError(f"cannot mount the files of {self.member.name}: {done.stderr[-200:]}")

    async def _launch(self) -> None:
        # If pg_autoctl's keeper process is asked to reload before PostgreSQL is running, it sends SIGHUP to all
        # processes with kill(-1). In a container, `node run` is spared because it is process 1. On a lab host it is
        # not process 1, so it needs nohup.
        argv = ["nohup", PROCESS, "node", "run", NODE_INI]
        if self._image.is_older:
            exists = any(self._outside(f"{HOME}/.config").rglob("pg_autoctl.cfg"))
            argv = [PROCESS, "run"] if exists else [*autoctl.create_words(self.ini), "--run"]
        self._deferred = set()
        process = await self._host.spawn(self._program(argv))
        self._main = process, asyncio.create_task(self._supervise(process))

    async def _supervise(self, process: Process) -> None:
        with contextlib.suppress(HostError, TimeoutError):
            await process.wait(LIFETIME_S)
            async with self._in_use:
                await self._host.power_off()

    def _program(self, argv: Sequence[str]) -> Program:
        # Drop a leading sudo, because the user that runs the program already owns all files.
        words = [self._relocate(word) for word in argv[argv[0] == "sudo" :]]
        if self._image.is_older and not self._image.is_upgrade:
            words = autoctl.older_spelling(words)
        return Program(Path(argv[0]).name, ["/usr/bin/env", *words], LOG, env=self._env, uid=POSTGRES_UID)

    def _relocate(self, text: str) -> str:
        """Prefix the container paths in ``text`` with ``ROOT``, because the host's system directories are read-only."""
        folders = "|".join(map(re.escape, (HOME, "/etc/pgaf", RELEASES, *self.member.volumes)))
        return re.sub(rf"(?<![\w/])(?={folders})(?!/var/lib/postgresql)", ROOT, text)

    def _outside(self, path: str) -> Path:
        return self._host.folder / FILES / path.lstrip("/")
