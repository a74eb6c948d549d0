"""The name server answers for members and nobody else, and clusters that cannot go by names are refused."""

import pytest
from dns import message, rcode

from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import ConfigError
from outlast._internal.lab.hosts.agent.resolver import HOSTS
from outlast._internal.lab.interfaces.hostnames import illegal_hostnames, resolver_files
from outlast._internal.lab.routes.name_server import answer

WITH_DNS = "services=[{name: dns, kind: dns}]"


@pytest.mark.parametrize(
    ("name", "kind", "code", "addresses"),
    [
        ("PG-1", "A", rcode.NOERROR, ["10.0.0.1"]),
        ("pg-1", "AAAA", rcode.NOERROR, []),
        ("example.org", "A", rcode.NXDOMAIN, []),
    ],
)
def test_only_members_have_an_address(name, kind, code, addresses):
    reply = message.from_wire(answer(message.make_query(name, kind).to_wire(), {"pg-1": "10.0.0.1"}))
    assert (reply.rcode(), [str(record) for found in reply.answer for record in found]) == (code, addresses)


@pytest.mark.parametrize(("way", "is_listed"), [("files", True), ("dns", False)])
def test_the_hosts_file_lists_the_nodes_only_when_asked_to(way, is_listed):
    files = resolver_files(load_cluster("patroni", [f"hostnames={way}", WITH_DNS]))
    assert (b"pg-node-2" in files[HOSTS]) is is_listed


def test_names_need_patroni_and_a_name_server():
    assert "requires a DNS service" in illegal_hostnames(load_cluster("patroni", ["hostnames=dns"]))
    with pytest.raises(ConfigError, match="requires Patroni"):
        load_cluster("streaming", ["hostnames=dns", WITH_DNS])
