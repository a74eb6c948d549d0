"""A client for PCP, Pgpool-II's administration protocol. It runs the ``pcp_*`` tools on the balancer's host.

The password is passed in a file (``PCPPASSFILE``), never on the command line. A call takes about 0.1 s.

Source: Pgpool-II manual, "PCP commands".
"""

from __future__ import annotations

import re
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import ClusterError, HostError
from outlast._internal.lab.hosts.base import Completed, Host, Program
from outlast._internal.lab.interfaces.programs import program
from outlast._internal.postgres.servers.seed import POSTGRES_UID
from outlast._internal.systems.pgpool.settings import PCP_PASSFILE, PCP_PORT, PCP_USER

CALL_TIMEOUT_S: Final = 10.0
LONG_TIMEOUT_S: Final = 90.0
_LOGIN: Final = ("-h", "127.0.0.1", "-p", str(PCP_PORT), "-U", PCP_USER, "-w")
_DROPPED: Final = "unable to read data from socket"
_NOT_REPEATABLE: Final = ("pcp_detach_node", "pcp_promote_node", "pcp_recovery_node")
"""The tools that are never retried, because a second call could start a second failover or recovery."""
_FIELD: Final = re.compile(r"^\s*([A-Za-z][^:]*?)\s*:\s*(.*?)\s*$")


@dataclass(frozen=True, slots=True)
class NodeInfo:
    """A backend, as Pgpool-II reports it.

    Attributes:
        status: The backend's status in Pgpool-II, such as ``up``, ``down`` or ``waiting``.
        pg_status: The status of the server when Pgpool-II last checked it.
        role: The role that Pgpool-II assumes for the backend.
        pg_role: The role that the server reports.
        lag_bytes: The replication lag.
    """

    number: int
    address: str
    port: int
    status: str
    pg_status: str
    role: str
    pg_role: str
    weight: float
    lag_bytes: int

    @property
    def attached(self) -> bool:
        """Whether Pgpool-II routes clients to this backend."""
        return self.status in ("up", "waiting")


@dataclass(frozen=True, slots=True)
class WatchdogInfo:
    """The watchdog's status as one Pgpool-II instance reports it, with Pgpool-II's field names.

    The reporting instance is the first in ``members``.
    """

    cluster: dict[str, str]
    members: tuple[dict[str, str], ...]

    @property
    def status(self) -> str:
        """This member's status, such as ``LEADER``, ``STANDBY`` or ``JOINING``."""
        return self.members[0].get("Status Name", "") if self.members else ""

    @property
    def has_quorum(self) -> bool:
        """Whether the watchdog has the quorum that is needed for a failover and for the virtual IP."""
        return self.cluster.get("Quorum state") in ("QUORUM EXIST", "QUORUM IS ON THE EDGE")


class PcpError(ClusterError):
    """Pgpool-II rejected a request or did not respond."""


class Pcp:
    """A PCP client for the Pgpool-II on a host. Every method raises PcpError if it fails or the host is down."""

    def __init__(self, host: Host) -> None:
        self._host = host

    async def nodes(self) -> tuple[NodeInfo, ...]:
        """Return all backends, in the order of their numbers."""
        said = await self._call("pcp_node_info", "-a", "-v")
        blocks = [block for block in re.split(r"\n(?=\s*Hostname)", said) if "Hostname" in block]
        return tuple(_node_info(number, _fields(block)) for number, block in enumerate(blocks))

    async def node(self, number: int) -> NodeInfo:
        """Return one backend."""
        return _node_info(number, _fields(await self._call("pcp_node_info", "-n", str(number), "-v")))

    async def attach(self, number: int) -> None:
        """Attach a backend. It takes effect shortly after Pgpool-II responds."""
        await self._call("pcp_attach_node", "-n", str(number))

    async def detach(self, number: int, *, gracefully: bool = False) -> None:
        """Detach a backend. Detaching the primary causes a failover.

        Args:
            gracefully: Whether to wait until all clients have disconnected.
        """
        await self._call("pcp_detach_node", "-n", str(number), *(["-g"] if gracefully else []))

    async def promote(self, number: int, *, switchover: bool) -> None:
        """Make a backend the primary.

        Args:
            switchover: Whether to run the failover command. Without it, Pgpool-II treats the backend as the
                primary, but does not promote the server.
        """
        await self._call("pcp_promote_node", "-n", str(number), *(["-s"] if switchover else []))

    async def recover(self, number: int) -> None:
        """Rebuild a backend from the primary (online recovery)."""
        await self._call("pcp_recovery_node", "-n", str(number), timeout_s=LONG_TIMEOUT_S)

    async def processes(self) -> tuple[int, ...]:
        """Return the pids of the processes that serve clients."""
        return tuple(int(word) for word in (await self._call("pcp_proc_count")).split() if word.isdigit())

    async def process_info(self, pid: int | None = None) -> tuple[dict[str, str], ...]:
        """Return the activity of all processes, or of the one with ``pid``, with Pgpool-II's field names."""
        which = ["-a"] if pid is None else ["-P", str(pid)]
        said = await self._call("pcp_proc_info", *which, "-v")
        blocks = [block for block in re.split(r"\n(?=\s*Database)", said) if ":" in block]
        return tuple(_fields(block) for block in blocks)

    async def pool_status(self) -> dict[str, str]:
        """Return the effective settings, by name."""
        said = await self._call("pcp_pool_status")
        return setting_values(said)

    async def health_check_stats(self, number: int) -> dict[str, str]:
        """Return the counts and times of a backend's health checks, by name."""
        return _fields(await self._call("pcp_health_check_stats", "-n", str(number), "-v"))

    async def watchdog_info(self) -> WatchdogInfo:
        """Return the watchdog's status. The watchdog must be enabled."""
        cluster, *members = re.split(r"\n(?=Node Name)", await self._call("pcp_watchdog_info", "-v"))
        return WatchdogInfo(_fields(cluster), tuple(map(_fields, members)))

    async def reload(self) -> None:
        """Reload the configuration."""
        await self._call("pcp_reload_config")

    async def stop(self, mode: str = "fast") -> None:
        """Stop Pgpool-II. ``mode`` is ``smart``, ``fast`` or ``immediate``."""
        await self._call("pcp_stop_pgpool", "-m", mode)

    async def _call(self, tool: str, *arguments: str, timeout_s: float = CALL_TIMEOUT_S) -> str:
        done = await self._run(tool, arguments, timeout_s)
        if done.code != 0 and _DROPPED in done.stderr + done.stdout and tool not in _NOT_REPEATABLE:
            # Retry once. Pgpool-II restarts its PCP process a second after each failover or attach, and drops
            # a connection that it has only just accepted.
            done = await self._run(tool, arguments, timeout_s)
        if done.code != 0:
            lines = (done.stderr or done.stdout).strip().splitlines()
            raise PcpError(f"{tool} failed: {lines[-1] if lines else f'exit code {done.code}'}")
        return done.stdout

    async def _run(self, tool: str, arguments: tuple[str, ...], timeout_s: float) -> Completed:
        argv = [program(tool, self._host.image), *_LOGIN, *arguments]
        env = {"PCPPASSFILE": str(self._host.folder / PCP_PASSFILE)}
        try:
            return await self._host.run(
                Program(tool, argv, "log/pcp.log", env=env, uid=POSTGRES_UID), timeout_s=timeout_s
            )
        except TimeoutError as error:
            raise PcpError(str(error)) from error
        except HostError as error:
            raise PcpError(f"host {self._host.name} is down: {error.message}") from error


def with_pcp_login(host: Host, command: Program) -> Program:
    """Return a user's command with the login to the host's Pgpool-II. The user's options come last, so they win."""
    command = command.with_env({"PCPPASSFILE": str(host.folder / PCP_PASSFILE)})
    tool, *arguments = command.argv
    # The tools recognise these options only as their first argument.
    asks_for_help = not {"--help", "-?", "--version", "-V"}.isdisjoint(arguments)
    if asks_for_help or not Path(tool).name.startswith("pcp_"):
        return command
    return replace(command, argv=[tool, *_LOGIN, *arguments])


def setting_values(text: str) -> dict[str, str]:
    """Parse the output of pcp_pool_status into settings by name. A value may be empty, as many are."""
    names = re.findall(r"^name[ \t]*:[ \t]*(.*?)[ \t]*$", text, re.MULTILINE)
    values = re.findall(r"^value[ \t]*:[ \t]*(.*?)[ \t]*$", text, re.MULTILINE)
    return dict(zip(names, values, strict=False))


def _fields(text: str) -> dict[str, str]:
    """Parse the ``name : value`` lines of a tool's verbose output."""
    matches = (_FIELD.match(line) for line in text.splitlines())
    return {match.group(1): match.group(2) for match in matches if match is not None}


def _node_info(number: int, fields: dict[str, str]) -> NodeInfo:
    return NodeInfo(
        number,
        fields.get("Hostname", ""),
        int(fields.get("Port", "0")),
        fields.get("Status Name", ""),
        fields.get("Backend Status Name", ""),
        fields.get("Role", ""),
        fields.get("Backend Role", ""),
        float(fields.get("Weight", "0")),
        int(fields.get("Replication Delay", "0").split(".")[0] or 0),
    )
