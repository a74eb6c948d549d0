"""The probes of single hops. Each runs on the hop's own host, so that faults and pg_hba.conf apply to it."""

from __future__ import annotations

import re
import socket
from ipaddress import IPv4Address
from typing import Final, NamedTuple, cast

import psycopg
from psycopg.conninfo import conninfo_to_dict

from outlast._internal.base.errors import ClusterError, HostError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.base.wording import joined
from outlast._internal.lab.clusters.service_registry import process_ids
from outlast._internal.lab.hosts.base import Host, Program
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.hops import StuckHop
from outlast._internal.postgres.builds.clients import lab_build
from outlast._internal.postgres.hops.layout import Hop
from outlast._internal.postgres.servers.any_encoding import open_connection
from outlast._internal.postgres.servers.probed import ProbedServers
from outlast._internal.postgres.servers.remote_probe import one_line
from outlast._internal.postgres.servers.views import fetch_within

TIMEOUT_S: Final = 3.0
_LOG: Final = "log/fault.log"
_SESSION_STATE: Final = (
    "/*NO LOAD BALANCE*/ SELECT current_setting('transaction_read_only'), pg_catalog.pg_is_in_recovery()"
)
"""The comment makes Pgpool-II send the query where it sends writes."""
_WAITING_COMMITS: Final = """
SELECT current_setting('synchronous_standby_names') FROM pg_stat_activity
WHERE wait_event = 'SyncRep' AND query_start < now() - interval '1 second' LIMIT 1
"""
_READ_ONLY_DEFAULT: Final = """
SELECT source FROM pg_settings
WHERE name = 'default_transaction_read_only' AND setting = 'on' AND source IN ('configuration file', 'command line')
"""
_STREAMING: Final = "SELECT host(client_addr), application_name, sync_state FROM pg_stat_replication"
_ESTABLISHED: Final = "01"


class LoginResult(NamedTuple):
    """The result of a login and a query.

    Attributes:
        error: Why the session could not have written, or "".
        is_standby: Whether the server was in recovery. A session on the primary can be read-only too.
    """

    error: str = ""
    is_read_only: bool = False
    is_standby: bool = False


async def try_login(cluster: Cluster, host: str, dsn: str, address: str = "") -> LoginResult:
    """Log in from a host with the clients' password. Raises ClusterError or HostError if psql cannot run.

    Args:
        address: The address whose error matters, if `dsn` lists several and none of them works.
    """
    error, output = await _run_psql(cluster, host, dsn, _SESSION_STATE, address)
    if error:
        return LoginResult(error)
    read_only, _, in_recovery = output.strip().partition("|")
    return _judge_session(read_only, is_standby=in_recovery == "t")


async def try_statement(cluster: Cluster, host: str, dsn: str, statement: str) -> str:
    """Like ``try_login``, but run a statement. Return its error, or ""."""
    return (await _run_psql(cluster, host, dsn, statement))[0]


async def _run_psql(
    cluster: Cluster, host: str, dsn: str, statement: str, address: str = ""
) -> tuple[str, str]:
    """Return a statement's error or "", and its output."""
    build = lab_build(cluster.lab)
    if build is None:
        raise ClusterError("the lab's psql is not installed")
    options = conninfo_to_dict(dsn)
    timeout_s = TIMEOUT_S * len(str(options["host"]).split(","))
    environment = {"PGPASSWORD": cluster.credentials.password(cluster.spec.user)}
    psql = Program("psql", [build.program("psql"), "-XqwAt", "-c", statement, dsn], _LOG, environment)
    try:
        done = await cluster.lab.hosts[host].run(psql, timeout_s=scaled(timeout_s))
    except TimeoutError:
        return f"no answer within {scaled(timeout_s):.0f} s", ""
    if done.code:
        lines = done.stderr.strip().split("\n")
        about_address = (line for line in lines if f'"{address}"' in line or f"({address})" in line)
        error = next(about_address, lines[0]).split(" failed: ", 1)[-1]
        return " ".join(error.split()) or "psql failed", ""
    return "", done.stdout


async def try_login_from_here(dsn: str, user: str, password: str) -> LoginResult:
    """Log in from this process, for a cluster that has no host for its clients."""
    timeout_s = scaled(TIMEOUT_S)
    try:
        async with await open_connection(
            dsn,
            user=user,
            password=password,
            connect_timeout=int(timeout_s),
            autocommit=True,
            prepare_threshold=None,
        ) as connection:
            ((read_only, is_standby),) = await fetch_within(connection, _SESSION_STATE, timeout_s)
    except (psycopg.Error, OSError) as error:
        return LoginResult(one_line(error).rpartition("failed: ")[2] or "no answer")
    return _judge_session(read_only, is_standby=is_standby)


def _judge_session(read_only: str, *, is_standby: bool) -> LoginResult:
    if is_standby:
        return LoginResult("the server is a standby", is_read_only=True, is_standby=True)
    if read_only == "on":
        return LoginResult("the session is read-only", is_read_only=True)
    return LoginResult()


async def held_addresses(host: Host) -> set[str]:
    """Return the IPv4 addresses that a host has now, without loopback. A host that is off or frozen has none."""
    try:
        routes = await _output(host, "cat", "/proc/net/fib_trie")
    except HostError, TimeoutError:
        return set()
    return set(re.findall(r"-- (?!127\.)([\d.]+)\n(?: +/.*\n)*? +/32 host LOCAL", routes))


async def sends_elsewhere(sender: Host, address: str, holder: Host) -> bool:
    """Return whether a host's ARP cache is seen to map an address to a MAC address that its holder does not have."""
    try:
        cache = await _output(sender, "cat", "/proc/net/arp")
        interfaces = await _output(holder, "ip", "-o", "link", "show")
    except HostError, TimeoutError:
        return False
    cached = re.search(
        rf"^{re.escape(address)} +\S+ +0x2 +(\S+)", cache, re.MULTILINE
    )  # 0x2 is ATF_COM, complete
    return bool(cached and interfaces and cached[1] not in interfaces)


async def connected_ends(cluster: Cluster, hop: Hop) -> set[tuple[str, int]]:
    """Return the remote address and port of each of a program's connections. Source: Linux's proc_net_tcp.rst."""
    host = cluster.lab.hosts[hop.host]
    directories = [f"/proc/{pid}/fd" for pid in await process_ids(cluster, hop.host, hop.program)]
    descriptors = await _output(host, "ls", "-l", "/dev/null", *directories)
    ends = set()
    for fields in map(str.split, (await _output(host, "cat", "/proc/net/tcp")).splitlines()[1:]):
        remote, state, inode = fields[2], fields[3], fields[9]
        if state == _ESTABLISHED and f"socket:[{inode}]" in descriptors:
            address, port = (int(part, 16) for part in remote.split(":"))
            ends.add((str(IPv4Address(socket.ntohl(address))), port))
    return ends


async def waiting_commit(servers: ProbedServers, primary: str) -> StuckHop | None:
    """Return the stuck hop if the primary's commits wait for a standby. Raises psycopg.Error or OSError.

    That is the primary, unless it waits for a node that streams under another name.
    """
    rows = await servers.query_node(primary, _WAITING_COMMITS)
    if not rows:
        return None
    ((wanted,),) = rows
    nodes = {node.address: node.name for node in cast("Cluster", servers).spec.nodes}
    host, connected = primary, []
    for address, name, state in await servers.query_node(primary, _STREAMING):
        node = nodes.get(address, name)
        connected.append(node if node == name else f'{node} as "{name}"')
        if state == "async" and node != name and node in re.findall(r"[\w.-]+", wanted):
            host = node
    sentence = f"{primary} needed {wanted} to confirm its commits, and was connected to "
    return StuckHop(host, "postgres", f"{sentence}{joined(connected) or 'no standby'}.", "commit-waits")


async def read_only_primary(servers: ProbedServers, primary: str) -> StuckHop | None:
    """Return the stuck hop if the primary is configured to refuse writes. Raises psycopg.Error or OSError."""
    if not await servers.query_node(primary, _READ_ONLY_DEFAULT):
        return None
    sentence = f"PostgreSQL on {primary} was the primary, but default_transaction_read_only was on."
    return StuckHop(primary, "postgres", sentence, "read-only")


async def _output(host: Host, *argv: str) -> str:
    return (await host.run(Program(argv[0], argv, _LOG), timeout_s=scaled(TIMEOUT_S))).stdout
