"""A read port is demanded during a fault only if the remaining members are meant to serve it."""

import shutil
from types import SimpleNamespace

import pytest
from checkout import CHECKOUT

from outlast._internal.drill.faults.losses import takes_only_its_targets
from outlast._internal.lab.interfaces.features import ClientEntry
from outlast._internal.places.as_written.production.client_ports import read_ports_of
from outlast._internal.places.as_written.reading.reader import read_stack
from outlast._internal.postgres.features.entries import entry_state
from outlast._internal.results.history.features import FeatureKind

EXAMPLE = CHECKOUT / "examples/patroni-keepalived"
SERVERS = [f"    server db{number} 192.0.2.1{number}:6432 check port 8008\n" for number in "123"]


def members(*names):
    return [SimpleNamespace(name=name) for name in names]


@pytest.mark.parametrize(
    ("affected", "standbys_min", "is_demanded"),
    [
        ({"db1"}, 1, True),
        ({"lb2", "etcd1"}, 2, True),
        ({"db1"}, 2, True),
        ({"db1", "db2"}, 0, True),
        ({"db1", "db2"}, 1, False),
        ({"lb1"}, 1, False),
        ({"etcd1", "etcd2"}, 1, False),
    ],
)
def test_a_port_needs_its_proxy_its_standbys_and_a_quorum(affected, standbys_min, is_demanded):
    spec = SimpleNamespace(nodes=members("db1", "db2", "db3"), dcs=members("etcd1", "etcd2", "etcd3"))
    assert (
        ClientEntry(FeatureKind.READ_PORT, None, ["lb1"], standbys_min).can_serve_without(affected, spec)
        is is_demanded
    )


@pytest.mark.parametrize(
    ("bind", "path", "servers", "facts"),
    [
        ("*", "replica", 3, {"hosts": [], "standbys_min": 1, "drops_primary_s": 6}),
        ("*", "read-only", 3, {"hosts": [], "standbys_min": 1, "drops_primary_s": 0}),
        ("*", "async", 3, {"hosts": ["db1", "db2", "db3"], "standbys_min": 1, "drops_primary_s": 6}),
        ("*", "replica", 1, {"hosts": ["db1", "db2", "db3"], "standbys_min": 1, "drops_primary_s": 6}),
        ("192.0.2.11", "replica", 3, {"hosts": ["db1"], "standbys_min": 1, "drops_primary_s": 6}),
    ],
)
def test_the_files_show_what_a_port_needs(tmp_path, bind, path, servers, facts):
    directory = shutil.copytree(EXAMPLE, tmp_path / "prod")
    with (directory / "db1/etc/haproxy/haproxy.cfg").open("a") as file:
        file.write(f"listen reads\n    bind {bind}:5001\n    option httpchk GET /{path}\n")
        file.writelines(SERVERS[:servers])
    assert list(read_ports_of(read_stack([str(directory)])).values()) == [facts]


@pytest.mark.parametrize(
    ("fault", "params", "expected"),
    [
        ("host_power_off", {}, True),
        ("net_partition", {"kind": "isolate", "peers": "all"}, True),
        ("net_partition", {"kind": "replication-only", "peers": "all"}, False),
        ("net_partition", {"kind": "isolate", "peers": "db2"}, False),
        ("cpu_starve", {}, False),
    ],
)
def test_only_a_plain_loss_leaves_the_other_members_able_to_serve(fault, params, expected):
    assert takes_only_its_targets(fault, params) is expected


@pytest.mark.parametrize(
    ("error", "advice"),
    [("Connection refused", "binds the port"), ("server closed the connection", "List every node")],
)
def test_the_advice_for_a_port_follows_from_its_error(error, advice):
    state = entry_state(FeatureKind.READ_PORT, "the read port", error)
    assert advice in state.advice
