"""While a fault is in force, the host's administrator and her tools can still list the packet filter."""

import os
import subprocess
import sys

import pytest
import skips

from outlast._internal.lab.net.base import CUT, Packets, Rule
from outlast._internal.lab.net.flows import Flow
from outlast._internal.lab.net.netlink import encode_batch
from outlast._internal.lab.net.ruleset import arp_silence_table, cut_table, flow_table, silence_table

pytestmark = [skips.needs("nft", "unshare"), skips.unless("needs root" if os.geteuid() else None)]

OWN, PEER = "192.0.2.1", "192.0.2.2"
CALLERS = [("192.0.2.9", 40000), ("192.0.2.10", 0), ("2001:db8::9", 0)]
LOAD_AND_LIST = """
import subprocess, sys
from outlast._internal.lab.hosts.attached.remote_agent import _nft
_nft(sys.stdin.buffer.read())
subprocess.run(["nft", "--json", "list", "ruleset"], check=True)
subprocess.run(["nft", "list", "ruleset"], check=True)
"""


def cut(**narrowed):
    rules = [Rule((OWN,), (PEER,), CUT, **narrowed), Rule((PEER,), (OWN,), CUT, **narrowed)]
    return cut_table("fault", rules, OWN, virtual=["192.0.2.100"], open_ports=[22], callers=CALLERS)


TABLES = {
    "partition": cut(),
    "ports": cut(ports=(5432,)),
    "black-hole": cut(packets=Packets.DATA),
    "silence": silence_table("fault", [22], CALLERS),
    "flows": flow_table(
        "fault",
        [
            Flow(remote=(PEER, "2001:db8::2"), packets=Packets.DATA),
            Flow(remote=("2001:db8::2",), other_ipv6=True, protocols=("tcp", "udp"), remote_ports=(2379,)),
            Flow(local=("224.0.0.18", "ff02::12")),
        ],
        [Flow(protocols=("esp",)), Flow(protocols=("udp",), local_ports=(51820,))],
        ["2001:db8::100"],
    ),
    "arp": arp_silence_table("fault", [(OWN, PEER)]),
}


@pytest.mark.parametrize("name", TABLES)
def test_nft_lists_the_table_of_a_fault(name):
    command = ["unshare", "--net", sys.executable, "-c", LOAD_AND_LIST]
    done = subprocess.run(
        command, input=encode_batch(TABLES[name]), capture_output=True, timeout=60, check=False
    )
    assert done.returncode == 0, done.stderr
    assert b" fault {" in done.stdout
