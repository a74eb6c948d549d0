"""Tests HAProxy's ports for read queries, by running psql on the lab's client host."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import Final

from psycopg.conninfo import conninfo_to_dict, make_conninfo

from outlast._internal.base.errors import ClusterError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.workloads.config import CLIENT_HOST
from outlast._internal.lab.hosts.base import Program
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.credentials import PASSFILE
from outlast._internal.places.as_written.section import facts_of
from outlast._internal.postgres.builds.clients import lab_build
from outlast._internal.postgres.features.read_ports import ReadPort

TIMEOUT_S: Final = 10.0
_IS_STANDBY: Final = "SELECT pg_is_in_recovery()"
_OF_THE_WRITE_PORT: Final = ("host", "hostaddr", "port", "target_session_attrs")


def probed_ports(cluster: Cluster, entry_dsn: str) -> dict[str, ReadPort]:
    """Return a ``ReadPort``, which can run a test query, for each of HAProxy's ports for reads.

    The keys describe the ports. The queries log in with the options of `entry_dsn`, the clients' connection string
    for writes.
    """
    facts = facts_of(cluster.spec)
    login = {
        key: value for key, value in conninfo_to_dict(entry_dsn).items() if key not in _OF_THE_WRITE_PORT
    }
    ports: dict[str, ReadPort] = {}
    for end, stated in facts.get("read_ports", {}).items():
        host, _, port = end.rpartition(":")
        dsn = make_conninfo("", **login, host=host, hostaddr=facts["names"].get(host, host), port=port)
        read = partial(_read, cluster, dsn, stated["drops_primary_s"])
        ports[f"the read port {end}"] = ReadPort(read, stated["hosts"], stated["standbys_min"])
    return ports


async def _read(cluster: Cluster, dsn: str, drops_primary_s: float = 0) -> str:
    """Query a read port, and return the error, or "" if it works.

    If only the primary answers, wait `drops_primary_s` and try again. HAProxy may still be treating a newly promoted
    node as a standby.
    """
    client, build = cluster.lab.hosts[CLIENT_HOST], lab_build(cluster.lab)
    if build is None:
        raise ClusterError("the lab's psql is no longer installed")
    commands = ["-c", _IS_STANDBY]
    for _node in cluster.spec.nodes[1:]:
        commands += ["-c", r"\connect", "-c", _IS_STANDBY]
    argv = [build.program("psql"), "-XqwAt", "-v", "ON_ERROR_STOP=1", *commands, dsn]
    psql = Program("psql", argv, "log/entry.log", {"PGPASSFILE": str(client.folder / PASSFILE)})
    try:
        done = await client.run(psql, timeout_s=scaled(TIMEOUT_S))
    except TimeoutError:
        return f"no answer within {scaled(TIMEOUT_S):.0f} s"
    if done.code:
        return done.stderr.strip().partition("\n")[0].rpartition("failed: ")[2] or "psql failed"
    if drops_primary_s and "t" not in done.stdout.split():
        await asyncio.sleep(drops_primary_s)
        return await _read(cluster, dsn)
    return ""
