"""A host in the place of one of upstream's Compose services: it lives for as long as its pg_autoctl does."""

from __future__ import annotations

import asyncio
import contextlib
import io
import re
import signal
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from outlast.errors import ClusterError, HostError
from outlast.hosts.base import Completed, Host, Process, Program
from outlast.pace import scaled
from outlast.plugins.pg_auto_failover.keeper import LOG, PROCESS
from outlast.plugins.pg_auto_failover.pgaf import autoctl
from outlast.plugins.pg_auto_failover.pgaf.autoctl import HOME, NODE_INI
from outlast.plugins.pg_auto_failover.pgaf.image import PROGRAM, RELEASES, PgafImage
from outlast.plugins.pg_auto_failover.pgaf.language import PgafFile, PgafMember
from outlast.plugins.pg_auto_failover.pgaf.mounts import FILES, ROOT
from outlast.plugins.postgres.servers.seed import POSTGRES_UID

COMMAND_TIMEOUT_S: Final = 300.0
STOP_GRACE_S: Final = 60.0
LIFETIME_S: Final = 86_400.0


class PgafService:
    """One member on its host."""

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
        if image.is_upgrade:  # or it would start its services by the path that the link once led to
            self._env["PG_AUTOCTL_DEBUG_BIN_PATH"] = ROOT + PROGRAM
        self._deferred = {"create", "launch"} & member.options.keys()
        self._plugged = True
        self._in_use = asyncio.Lock()
        self._main: tuple[Process, asyncio.Task[None]] | None = None

    @property
    def is_on(self) -> bool:
        """Whether it runs, or waits to be launched."""
        return self._host.is_on

    @property
    def log(self) -> Path:
        """What its pg_autoctl has printed, in all its starts."""
        return self._host.folder / LOG

    async def install(self, hosts_file: str) -> None:
        """Write its files."""
        await asyncio.to_thread(self._image.lay_out, self.member, self._outside("/"), hosts_file)
        await self._host.put(LOG, b"")
        self.write_ini()

    def read_ini(self) -> None:
        """Take in what pg_autoctl has changed in its file."""
        self.ini.clear()
        self.ini.read(self._outside(NODE_INI))

    def write_ini(self) -> None:
        """Write ``ini`` in place: pg_autoctl watches the file itself."""
        text = io.StringIO()
        self.ini.write(text)
        self._outside(NODE_INI).write_text(self._relocate(text.getvalue()))

    async def start(self) -> None:
        """Boot it and start pg_autoctl, unless it is on."""
        async with self._in_use:
            if self.is_on:
                return
            await self._boot()
        if "debian-cluster" in self.member.options and not self._outside(self._pgdata).exists():
            # `node run` would do this through sudo, which no host has.
            version, cluster = Path(self._pgdata).parts[-2:]
            await self.output("pg_createcluster", "--port=5432", version, cluster, "--", "--auth=trust")
        if not (self._image.is_older and self._deferred):
            await self._launch()
        elif "create" not in self._deferred:
            await self.output(*autoctl.create_words(self.ini))

    async def stop(self, *, kill: bool) -> None:
        """Switch it off; unless it is to be killed, pg_autoctl first has a minute to end."""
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
        """Connect it to the network or cut it off, also beyond a restart."""
        self._plugged = plugged
        if self.is_on:
            await self._host.plug(plugged)

    async def run(self, *argv: str, may_boot: bool = False) -> Completed:
        """Run a program to its end. may_boot: for so long, if it is off. Raises ClusterError, TimeoutError."""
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
        """Return all that a program prints. Raises as ``run`` does, and ClusterError when the program fails."""
        done = await self.run(*argv, may_boot=may_boot)
        if done.code:
            lines = (done.stderr or done.stdout).splitlines()
            cause = [line for line in lines[:-4] if " ERROR " in line][:1]  # pg_autoctl says much after it
            raise ClusterError(f"{argv[0]} exited with status {done.code}: {' '.join(cause + lines[-4:])}")
        return (done.stderr + done.stdout).strip()

    async def check_health(self) -> None:
        """Raise ClusterError unless its server runs."""
        if "node-active" not in await self.output(PROCESS, "status", "--json"):
            raise ClusterError(f"{self.member.name} is still being created")
        if (
            self._image.is_older
        ):  # its base backups would wait minutes for a spread checkpoint; standbys inherit this
            hurry = "ALTER SYSTEM SET checkpoint_completion_target = 0"
            await self.output(
                "psql", "-Xw", "-c", hurry, "-c", "SELECT pg_reload_conf()", "postgres", "docker"
            )

    def psql(self, sql: str) -> tuple[str, ...]:
        """Return the command that prints a statement's rows, a line each, or its error with the SQLSTATE."""
        login = () if self.member.formation else ("-U", "autoctl_node", "-d", "pg_auto_failover", "-F", "\n")
        return ("psql", "-XAtw", "-v", "VERBOSITY=verbose", *login, "-c", sql)

    async def _boot(self) -> None:
        await self._host.power_on()
        if not self._plugged:
            await self._host.plug(False)
        # Process ids begin anew, so the old server's would soon be another program's.
        self._outside(f"{self._pgdata}/postmaster.pid").unlink(missing_ok=True)
        argv = ["outlast.plugins.pg_auto_failover.pgaf.mounts:main", *self._image.own_folders(self.member)]
        mounts = Program("mounts", argv, LOG, module=True)
        if (done := await self._host.run(mounts, timeout_s=COMMAND_TIMEOUT_S)).code:
            raise HostError(f"cannot mount the files of {self.member.name}: {done.stderr[-200:]}")

    async def _launch(self) -> None:
        # A keeper that is told to reload before its server runs sends SIGHUP to all processes, by kill(-1).
        # In a container that spares `node run`, which is process 1 there.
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
        words = [
            self._relocate(word) for word in argv[argv[0] == "sudo" :]
        ]  # all files are this user's anyway
        if self._image.is_older and not self._image.is_upgrade:
            words = autoctl.older_spelling(words)
        return Program(Path(argv[0]).name, ["/usr/bin/env", *words], LOG, env=self._env, uid=POSTGRES_UID)

    def _relocate(self, text: str) -> str:
        """Return text with the folders of upstream's image moved below ROOT: the machine's are read-only."""
        folders = "|".join(map(re.escape, (HOME, "/etc/pgaf", RELEASES, *self.member.volumes)))
        return re.sub(rf"(?<![\w/])(?={folders})(?!/var/lib/postgresql)", ROOT, text)

    def _outside(self, path: str) -> Path:
        return self._host.folder / FILES / path.lstrip("/")
