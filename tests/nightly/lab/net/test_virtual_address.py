"""Network faults also cover a virtual address that a host acquires, as Pgpool-II's watchdog does."""

from __future__ import annotations

import sys

import pytest
from waiting import until_async

from outlast._internal.lab.hosts.base import Program
from outlast._internal.lab.net.base import CUT, Conditions, Rule

pytestmark = [pytest.mark.lab, pytest.mark.slow]

ONE, TWO, CLIENT = "pg-node-1", "pg-node-2", "client-1"
VIRTUAL = "172.28.0.2"
DELAY_MS = 200

HOLD = """
import sys
from outlast._internal.systems.pgpool.virtual_address import announce, hold
hold(sys.argv[1], held=sys.argv[2] == 'take')
if sys.argv[2] == 'take':
    announce(sys.argv[1])
"""
PING = """
import sys
from outlast._internal.systems.pgpool.virtual_address import ping
try:
    print(ping(sys.argv[1]).split('/')[4])
except TimeoutError:
    print('inf')
"""
SERVE = """
import socket, signal
server = socket.create_server(('', 5432))
print(flush=True)
signal.pause()
"""
TALK = """
import socket, signal, sys
talk = socket.create_connection((sys.argv[1], 5432))
print(flush=True)
signal.pause()
"""


async def python(cluster, host: str, source: str, *arguments: str) -> str:
    program = Program("python", [sys.executable, "-c", source, *arguments], "log/test.log")
    done = await cluster.lab.hosts[host].run(program, timeout_s=30)
    assert done.code == 0, done.stderr
    return str(done.stdout)


async def start(cluster, name: str, source: str) -> None:
    host = cluster.lab.hosts[name]
    await host.spawn(Program("python", [sys.executable, "-c", source, VIRTUAL], "log/started.log"))
    log = host.folder / "log/started.log"
    await until_async(lambda: log.exists() and log.read_text() == "\n", f"the program on {name}", 10)


@pytest.mark.parametrize(
    "conditions",
    [CUT, Conditions(delay_ms=DELAY_MS), Conditions(delay_ms=DELAY_MS + 1, jitter_ms=1)],
    ids=["cut", "delay", "queue"],
)
@pytest.mark.parametrize("ends", [(CLIENT, ONE), (ONE, CLIENT)], ids=["to", "from"])
async def test_a_rule_covers_the_address_for_as_long_as_its_host_has_it(
    make_netns_cluster, conditions: Conditions, ends: tuple[str, str]
) -> None:
    async with make_netns_cluster() as cluster:
        net = cluster.lab.net
        await python(cluster, ONE, HOLD, VIRTUAL, "take")
        await net.apply((await net.plan([Rule(ends[:1], ends[1:], conditions)])).rules)
        assert float(await python(cluster, CLIENT, PING, VIRTUAL)) >= DELAY_MS
        await python(cluster, ONE, HOLD, VIRTUAL, "drop")
        await python(cluster, TWO, HOLD, VIRTUAL, "take")
        assert await python(cluster, CLIENT, PING, VIRTUAL) != "inf\n"


async def test_a_reset_breaks_connections_to_the_address_at_its_holder_alone(make_netns_cluster) -> None:
    async with make_netns_cluster() as cluster:
        net = cluster.lab.net
        await python(cluster, ONE, HOLD, VIRTUAL, "take")
        await start(cluster, ONE, SERVE)
        await start(cluster, CLIENT, TALK)
        assert await net.reset([TWO], [CLIENT]) == ()
        (broken,) = await net.reset([ONE], [CLIENT])
        assert f"{VIRTUAL}:5432" in broken
        assert await net.connections([ONE], [CLIENT]) == ()


LISTEN_TO_GROUP = """
import socket
listener = socket.socket(type=socket.SOCK_DGRAM)
listener.bind(('', 5000))
print(flush=True)
while True:
    listener.sendto(b'here', listener.recvfrom(16)[1])
"""
ASK_ALL_HOSTS = """
import socket, sys
asker = socket.socket(type=socket.SOCK_DGRAM)
asker.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, socket.inet_aton(sys.argv[1]))
asker.settimeout(2)
asker.sendto(b'who', ('224.0.0.1', 5000))
try:
    print(asker.recv(16).decode())
except TimeoutError:
    print('nobody')
"""


async def test_a_cut_stops_multicast_such_as_vrrp_in_its_direction(make_netns_cluster) -> None:
    async with make_netns_cluster() as cluster:
        await start(cluster, TWO, LISTEN_TO_GROUP)
        address = cluster.lab.hosts[ONE].address
        assert await python(cluster, ONE, ASK_ALL_HOSTS, address) == "here\n"
        net = cluster.lab.net
        await net.apply((await net.plan([Rule((ONE,), (TWO,), CUT)])).rules)
        assert await python(cluster, ONE, ASK_ALL_HOSTS, address) == "nobody\n"
