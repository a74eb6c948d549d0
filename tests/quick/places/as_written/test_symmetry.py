"""Which clusters may use a lab again after its primary has moved."""

import shutil

import pytest
from checkout import CHECKOUT

from outlast._internal.base.config import load_cluster
from outlast._internal.lab.clusters.capability_stub import unstarted
from outlast._internal.places.as_written.production.symmetry import are_nodes_alike
from outlast._internal.places.as_written.reading.reader import stack_of
from outlast._internal.places.as_written.section import facts_of

FILES = CHECKOUT / "benchmarks" / "sound_cluster"
ONE_FILE = CHECKOUT / "examples" / "patroni" / "patroni.yml"
OWN_RULE = "    - host replication replicator 172.28.0.21/32 scram-sha-256\n"


def _are_alike(directory, *settings):
    spec = load_cluster(directory, settings)
    return are_nodes_alike(stack_of(spec), facts_of(spec))


def test_nodes_that_differ_only_in_their_names_and_addresses_are_alike():
    assert _are_alike(FILES)


def test_clients_that_try_the_nodes_in_turn_tell_them_apart():
    assert not _are_alike(FILES, "stack.entry=host=db1,db2,db3 port=5432 target_session_attrs=read-write")


def test_copies_of_one_file_are_alike_unless_the_user_orders_the_servers():
    assert _are_alike(ONE_FILE)
    assert not _are_alike(ONE_FILE, "stack.entry=host=db2,db1,db3 target_session_attrs=read-write")


def test_swapping_two_servers_leaves_the_route_through_a_proxy_unchanged():
    cluster = unstarted(load_cluster(FILES), "client-1")
    routes = cluster.routes()
    cluster.swap_listed_servers("db1", "db3")
    assert cluster.routes() == routes


@pytest.mark.parametrize(
    ("files", "old", "new"),
    [
        ("db1.yml", "mode: required", "mode: automatic"),
        ("db3.yml", "nosync: false", "nosync: true"),
        ("haproxy.cfg", "172.28.0.21:5432 check", "172.28.0.21:5432 check inter 9s"),
        ("db?.yml", OWN_RULE, ""),
        ("db?.yml", "  pg_hba:\n", f"  pg_hba:\n{OWN_RULE}"),
        ("db?.yml", "172.28.0.0/16", "172.28.0.22/31"),
        ("db?.yml", "172.28.0.0/16", "172.28.0.22 255.255.255.254"),
    ],
)
def test_any_other_difference_counts(tmp_path, files, old, new):
    shutil.copytree(FILES, tmp_path / "files")
    for path in (tmp_path / "files").glob(files):
        path.write_text(path.read_text().replace(old, new))
    assert not _are_alike(tmp_path / "files")
