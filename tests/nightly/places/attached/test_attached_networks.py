"""Faults over SSH on hosts with IPv6, a VPN, a reverse tunnel or network storage. Independent clients judge them."""

from __future__ import annotations

import asyncio
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest
import skips
from program import outlast
from ssh_staging import Staging, staging_lab
from strangers import SSH_PORT, shell, start_sshd
from waiting import until

from outlast._internal.base.errors import FaultError, UnavailableError
from outlast._internal.frontends import api
from outlast._internal.lab.hosts.base import Program
from outlast._internal.lab.net import ruleset

pytestmark = [
    pytest.mark.lab,
    skips.needs("sshd", "ssh", "nft", "sshfs", "wg", "wireguard-go"),
    skips.unless("sshd needs root" if os.geteuid() else None),
]

OUTSIDE = "outside"
"""A host that is not attached. It serves the storage, and is the far end of the tunnels."""
ECHO = """
import socket, socketserver, sys
class Server(socketserver.ThreadingTCPServer):
    address_family = socket.AF_INET6
Server((sys.argv[1], int(sys.argv[2])), lambda client, *_: client.send(client.recv(8))).serve_forever()
"""
ASK = """
import socket, sys
server = socket.create_connection((sys.argv[1], int(sys.argv[2])), 2)
server.send(bytes.fromhex("0000000804d2162f"))
sys.exit(not server.recv(1))
"""


@dataclass
class Site:
    staging: Staging
    target: str
    peer: str
    dcs: str

    def ipv4(self, host: str) -> str:
        return self.staging.ours.lab.hosts[host].address

    def ipv6(self, host: str) -> str:
        return "fd00::" + self.ipv4(host).rpartition(".")[2]

    def succeeds(self, host: str, script: str) -> bool:
        output = asyncio.run(shell(self.staging.ours.lab.hosts[host], f"set -e\n{script}\necho succeeded"))
        print(host, output)
        return "succeeded" in output

    def start(self, host: str, *argv: str) -> None:
        asyncio.run(self.staging.ours.lab.hosts[host].spawn(Program(argv[0], argv, "log/helpers.log")))

    @contextmanager
    def running(self, host: str, *argv: str) -> Iterator[None]:
        self.start(host, *argv)
        try:
            yield
        finally:
            asyncio.run(self.staging.ours.lab.hosts[host].signal(signal.SIGTERM, name=argv[0]))

    def reaches(self, host: str, address: str, port: int = 5432) -> bool:
        return self.succeeds(host, f"{sys.executable} -ISc '{ASK}' {address} {port} 2>/dev/null")

    def folder(self, host: str) -> Path:
        return self.staging.ours.lab.hosts[host].folder

    def ssh_options(self) -> list[str]:
        """Give the target a login on the other hosts, and return the options that use it."""
        home, own = self.staging.home, self.folder(self.target)
        for name in ("user", "known_hosts"):
            shutil.copy(home / name, own)
        (own / "ssh_config").write_text((home / "ssh_config").read_text().replace(str(home), str(own)))
        return ["-F", str(own / "ssh_config"), "-p", str(SSH_PORT)]

    def through(self, jump_host: str, address: str, port: int = SSH_PORT, node: str = "") -> dict[str, Any]:
        """Return the keys of a cluster file whose SSH reaches a node, by default the target, through another host."""
        config = self.staging.home / "jump_config"
        jump = f"Host {node or self.target}\nHostName {address}\nPort {port}\nProxyJump {jump_host}\nHost *\n"
        config.write_text(jump + (self.staging.home / "ssh_config").read_text())
        return {"ssh_options": ["-F", str(config)]}

    @contextmanager
    def fault(self, name: str, keys: dict[str, Any] | None = None, **params: Any) -> Iterator[None]:
        with (
            api.attached(self.staging.file(**keys or {})) as cluster,
            cluster.inject(name, self.target, **params),
        ):
            yield

    @contextmanager
    def mounted(self, server: str) -> Iterator[None]:
        options = [*self.ssh_options(), "-o", "sftp_server=/usr/lib/openssh/sftp-server"]
        source = f"{self.ipv4(server)}:{self.folder(server)}"
        with self.running(self.target, "sshfs", "-f", *options, source, "/mnt"):
            until(lambda: self.succeeds(self.target, "test -e /mnt/ssh"), "the mount")
            yield
        until(lambda: not self.succeeds(self.target, "grep sshfs /proc/mounts"), "the mount to end")


async def add_outside_host(staging: Staging) -> None:
    lab = staging.ours.lab
    host = await lab.add_host(OUTSIDE, next(iter(staging.ours.spec.spare_addresses())))
    await host.put("ssh/key", (staging.home / "host").read_bytes())
    await host.put("ssh/users", (staging.home / "user.pub").read_bytes())
    await start_sshd(host)
    port = (await lab.publish(f"{OUTSIDE}/ssh", host.address, SSH_PORT, None)).port
    with (staging.home / "ssh_config").open("a") as config:
        config.write(f"Host {OUTSIDE}\nHostName 127.0.0.1\nPort {port}\n")


@pytest.fixture(scope="module")
def _site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with staging_lab(tmp_path_factory) as staging:
        asyncio.run(add_outside_host(staging))
        site = Site(
            staging, staging.spare(), str(asyncio.run(staging.ours.primary())), staging.ours.spec.dcs[0].name
        )
        for host, port in ((site.target, 5432), (site.peer, 5432), (site.dcs, 2379), (OUTSIDE, 5432)):
            assert site.succeeds(host, "echo 0 >/proc/sys/net/ipv6/conf/all/disable_ipv6")
            assert site.succeeds(host, f"ip address add {site.ipv6(host)}/64 dev eth0 nodad")
            site.start(host, sys.executable, "-ISc", ECHO, site.ipv6(host), str(port))
            until(lambda host=host, port=port: site.reaches(site.target, site.ipv6(host), port), "IPv6")
        yield site


@pytest.fixture
def site(_site: Site) -> Iterator[Site]:
    yield _site
    _site.staging.wait_until_as_before()


@pytest.mark.parametrize(
    ("fault", "params", "reachable"),
    [
        ("net_partition", {}, ["outside"]),
        ("net_partition", {"kind": "dcs-only"}, ["peer", "outside"]),
        ("net_partition", {"kind": "replication-only"}, ["dcs", "outside"]),
        ("net_blackhole", {"peers": "all"}, ["outside"]),
        ("host_frozen", {}, []),
    ],
    ids=str,
)
def test_a_fault_cuts_its_links_over_ipv6_and_no_others(
    site: Site, fault: str, params: Any, reachable: list[str]
) -> None:
    ends = {"peer": (site.peer, 5432), "dcs": (site.dcs, 2379), "outside": (OUTSIDE, 5432)}
    with site.fault(fault, site.through(OUTSIDE, site.ipv6(site.target)), **params):
        assert site.succeeds(site.target, "ip neighbour flush all; nft list ruleset >/dev/null")
        reached = {
            end for end, (host, port) in ends.items() if site.reaches(site.target, site.ipv6(host), port)
        }
    assert reached == set(reachable)


@pytest.mark.parametrize(("fault", "module"), [("net_partition", "network"), ("host_frozen", "silence")])
def test_a_fault_that_leaves_ipv6_open_is_ineffective(
    site: Site, fault: str, module: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def leaky_table(name: str, dropped: Any, spared: Any, *_muted: Any) -> Any:
        leak = replace(dropped[0], remote=(site.ipv6(site.peer),), sent=True, received=True)
        return ruleset.flow_table(name, dropped, [*spared, leak])

    monkeypatch.setattr(f"outlast._internal.places.attached.faults.{module}.flow_table", leaky_table)
    monkeypatch.setattr("outlast._internal.drill.run.injections.EFFECT_TIMEOUT_S", 0)
    with pytest.raises(FaultError, match=r"still .* at fd00::"):
        site.fault(fault).__enter__()


def test_an_unlisted_address_at_which_patroni_reaches_the_dcs_is_cut_too(site: Site) -> None:
    with site.running(OUTSIDE, "python3", "-ISc", ECHO, "::", "2379"):
        until(lambda: site.reaches(site.target, site.ipv4(OUTSIDE), 2379), "the listed address")
        connects = "timeout 2 bash -c '</dev/tcp/{}/2379'"
        scripts = [connects.format(member.address) for member in site.staging.ours.spec.dcs]
        assert all(site.succeeds(site.target, script) for script in scripts)
        with site.fault("net_partition", {"dcs": [f"{site.ipv4(OUTSIDE)}:2379"]}, kind="dcs-only"):
            assert not all(site.succeeds(site.target, script) for script in scripts)


@contextmanager
def wireguard(site: Site, far_end: str) -> Iterator[None]:
    """Join the target, at 10.99.0.1, and another host."""
    hosts = site.target, far_end
    for name in ("key1", "key2"):
        key = subprocess.check_output(["wg", "genkey"])
        for host in hosts:
            (site.folder(host) / name).write_bytes(key)
    with (
        site.running(hosts[0], "wireguard-go", "-f", "wg1"),
        site.running(hosts[1], "wireguard-go", "-f", "wg2"),
    ):
        for own, other in ((1, 2), (2, 1)):
            host = hosts[own - 1]
            home = site.folder(host)
            until(lambda host=host, own=own: site.succeeds(host, f"wg show wg{own}"), "WireGuard")
            assert site.succeeds(
                host,
                f"wg set wg{own} listen-port 4000{own} private-key {home}/key{own} peer $(wg pubkey <{home}/key{other})"
                f" allowed-ips 10.99.0.0/24 endpoint {site.ipv4(hosts[other - 1])}:4000{other}\n"
                f"ip address add 10.99.0.{own}/24 dev wg{own}; ip link set wg{own} up",
            )
        yield


@pytest.mark.parametrize("fault", ["host_frozen", "net_partition"])
def test_the_vpn_of_our_ssh_is_spared_but_other_traffic_inside_it_is_cut(site: Site, fault: str) -> None:
    with wireguard(site, site.peer):
        assert site.reaches(site.peer, "10.99.0.1", SSH_PORT)
        with site.fault(fault, site.through(site.peer, "10.99.0.1")):
            assert site.succeeds(site.target, "ip neighbour flush all")
            assert not site.reaches(site.peer, "10.99.0.1", SSH_PORT)


def test_a_frozen_jump_host_still_carries_our_ssh_to_its_peers(site: Site) -> None:
    with site.fault("host_frozen", site.through(site.target, site.ipv4(site.peer), node=site.peer)):
        assert not site.reaches(site.target, site.ipv4(site.peer), SSH_PORT)


def test_storage_stays_writable_during_a_power_off_but_its_server_sees_a_dead_host(site: Site) -> None:
    with site.mounted(OUTSIDE), site.fault("host_power_off"):
        assert site.succeeds(site.target, "ip neighbour flush all; echo kept >/mnt/written")
        assert (site.folder(OUTSIDE) / "written").read_text() == "kept\n"
        assert not site.reaches(OUTSIDE, site.ipv4(site.target), SSH_PORT)


def test_storage_on_a_peer_refuses_only_the_partitions_that_would_cut_it(site: Site) -> None:
    with site.mounted(site.peer):
        with pytest.raises(UnavailableError, match=f"sshfs's storage connection with {site.ipv4(site.peer)}"):
            site.fault("net_partition").__enter__()
        with site.fault("net_partition", kind="replication-only"):
            assert site.succeeds(site.target, "echo kept >/mnt/written")


def test_a_reverse_tunnel_refuses_a_power_off_in_advance_but_allows_a_partition(site: Site) -> None:
    refusal = (
        f"host_power_off on {site.target} would cut Outlast's SSH, which cannot be spared: ssh relays it"
    )
    tunnel = ["ssh", *site.ssh_options(), "-N", "-R", f"2200:127.0.0.1:{SSH_PORT}", site.ipv4(OUTSIDE)]
    with site.running(site.target, *tunnel):
        until(lambda: site.reaches(OUTSIDE, "127.0.0.1", 2200), "the tunnel")
        keys = site.through(OUTSIDE, "127.0.0.1", 2200)
        with site.fault("net_partition", keys):
            assert not site.reaches(site.target, site.ipv4(site.peer))
        site.staging.attach(**keys)
        for words in (
            ["drill", "primary-power-off", "--lab=staging", "--dry-run"],
            ["drill", "primary-power-off", "--lab=staging"],
            ["assess", "staging", "--in-place", "--dry-run"],
        ):
            done = outlast(*words)
            print(done.out, done.err)
            assert refusal in " ".join((done.out + done.err).split()), done
            assert "starting the workload" not in done.err


def test_attaching_warns_of_a_host_on_which_the_agent_cannot_start(site: Site) -> None:
    done = outlast("attach", site.staging.file(python="no-python"))
    assert done.code == 0 and f"faults cannot run yet: {site.target}: the agent did not start" in done.err, (
        done
    )
