"""``tls=on``: all traffic is encrypted, and clients and servers verify each other's certificates."""

from __future__ import annotations

import asyncio
import random
import ssl
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import psycopg
import pytest
from program import outlast
from skips import require
from waiting import until_async

from outlast._internal.base.config import load_cluster
from outlast._internal.drill.faults.base import with_defaults
from outlast._internal.drill.faults.registry import fault
from outlast._internal.lab.clusters import lifecycle
from outlast._internal.lab.hosts import certificates
from outlast._internal.lab.hosts.base import Program
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.http import HttpConnection
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.postgres.builds.install import installed
from outlast._internal.results.checkers.overload import TOO_BUSY

pytestmark = [pytest.mark.lab, pytest.mark.timeout(400)]

CAPTURE = """
import socket
wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))
wire.bind(("eth0", 0))
with open("capture", "wb", buffering=0) as file:
    while True:
        file.write(wire.recv(65536))
"""
PLAINTEXT = (b"HTTP/1.", b"INSERT", b"SELECT", b"SCRAM-SHA", b"database\0", b"START_REPLICATION", b'"token"')
POOLED = "services=[{name: haproxy, kind: haproxy}, {name: pgbouncer, kind: pgbouncer}]"


@asynccontextmanager
async def cluster_of(preset: str, *sets: str) -> AsyncIterator[Cluster]:
    spec = load_cluster(preset, ["profile=fast", "dataset=null", "ports={}", *sets])
    require(system(spec.system).unavailable_reason(spec))
    async with lifecycle.temporary(spec, "tls", print, keep=False) as up:
        yield up.cluster


async def words_on_the_wires(cluster: Cluster, *options: str) -> set[bytes]:
    """Capture every host's packets during a load and a switchover; return which of PLAINTEXT they hold."""
    files = [host.folder / "capture" for host in cluster.lab.hosts.values()]
    for host in cluster.lab.hosts.values():
        await host.spawn(Program("capture", [sys.executable, "-c", CAPTURE], "log/capture.log"))
    await until_async(lambda: all(file.exists() for file in files), "the captures to begin")
    for words in (["load", "append", "--duration", "2s", "--rate", "50/s", *options], ["switchover"]):
        done = await asyncio.to_thread(outlast, *words, "--lab", cluster.lab.name)
        assert done.code == 0 or TOO_BUSY in done.out, done.out + done.err  # only its packets matter
    captures = [file.read_bytes() for file in files]
    assert min(map(len, captures)) > 1000
    return {word for word in PLAINTEXT for capture in captures if word in capture}


@pytest.mark.slow
@pytest.mark.parametrize("preset", ["streaming", "pgpool", "repmgr-witness", "pg_auto_failover"])
async def test_nothing_readable_crosses_the_wires(preset: str) -> None:
    async with cluster_of(preset, "tls=on") as cluster:
        assert await words_on_the_wires(cluster) == set()


@pytest.mark.slow
@pytest.mark.parametrize(("tls", "seen"), [("on", ()), ("off", PLAINTEXT[:-1])])
async def test_patroni_behind_a_pooler_is_readable_only_without_tls(
    tls: str, seen: tuple[bytes, ...]
) -> None:
    async with cluster_of("patroni", f"tls={tls}", "dcs=3", POOLED) as cluster:
        assert await words_on_the_wires(cluster, "--route", "pgbouncer") == set(seen)


async def connect(cluster: Cluster, user: str = "postgres", **parameters: str) -> None:
    """Connect to the primary from this machine, with verify-full unless parameters say otherwise."""
    dsn = psycopg.conninfo.make_conninfo(
        f"host=127.0.0.1 port={cluster.lab.published[cluster.spec.primary().name].port} user={user}",
        password=cluster.credentials.password(user),
        **certificates.libpq_parameters(cluster.lab.folder) | parameters,
    )
    await (await psycopg.AsyncConnection.connect(dsn)).close()


async def strangers_are_refused(cluster: Cluster) -> None:
    with pytest.raises(psycopg.OperationalError, match="no encryption"):
        await connect(cluster, sslmode="disable")
    with pytest.raises(psycopg.OperationalError, match="client certificate"):
        await connect(cluster, "replicator", replication="true")
    etcd = cluster.spec.dcs[0].address
    anonymous = ssl.create_default_context(cafile=cluster.lab.folder / certificates.TRUSTED)
    anonymous.maximum_version = ssl.TLSVersion.TLSv1_2  # 1.3 refuses a client only after the handshake
    with pytest.raises(ssl.SSLError, match="alert"):
        await HttpConnection.over(await cluster.lab.dial(etcd, 2379, 30), f"{etcd}:2379", anonymous)


async def it_bites_and_heals(cluster: Cluster, name: str, refusal: str, **params: bool) -> None:
    kind, targets = fault(name), (cluster.spec.primary().name,)
    injection = await kind.prepare(cluster, targets, with_defaults(kind, params), random.Random(1))

    async def bites(wanted: bool) -> bool:
        return (await kind.effective(cluster, injection)).bit is wanted

    assert await bites(False)
    await kind.act(cluster, injection)
    await until_async(lambda: bites(True), f"{name} to bite")
    if refusal:
        with pytest.raises(psycopg.OperationalError, match=refusal):
            await connect(cluster)
    else:
        await connect(cluster)
    await kind.heal(cluster, injection)
    await until_async(lambda: bites(False), f"{name} to be healed")
    await connect(cluster)


async def test_clients_and_servers_verify_each_other() -> None:
    async with cluster_of("patroni", "tls=on") as cluster:
        query = "SELECT count(*) FROM pg_stat_ssl JOIN pg_stat_replication USING (pid) WHERE client_dn <> ''"
        done = await asyncio.to_thread(outlast, "psql", "--", "-XAtc", query)
        assert done.out.strip() == "2", done.err
        await strangers_are_refused(cluster)
        await it_bites_and_heals(cluster, "cert_expired", "verify failed")
        await it_bites_and_heals(cluster, "cert_wrong_name", "does not match host name")
        await it_bites_and_heals(cluster, "ca_rotated", "verify failed", trusted=False)
        await it_bites_and_heals(cluster, "ca_rotated", "")


def test_a_postgresql_without_openssl_is_refused() -> None:
    wheel = next(install for install in installed() if install.source == "wheel")
    done = outlast("up", "--set", "tls=on", "--bin", f"postgres={wheel.bin_dir}")
    assert (done.code, "with OpenSSL support" in " ".join(done.err.split())) == (64, True), done.err
