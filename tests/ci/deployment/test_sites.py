"""A standby site is linked to the cluster that it follows, in every layout of the files."""

import shutil

import pytest
from two_sites import MAIN, STANDBY, UPSTREAM, edit, write_sites

from outlast._internal.deployment.facts.model import FACTS_FILE, ClusterFacts, dump_facts
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.stack.clusters import ClusterChoiceError, find_clusters, place
from outlast._internal.review.files import review_files

MAIN_HOSTS, STANDBY_HOSTS = ["db1", "db2", "db3"], ["dr1", "dr2", "dr3"]
ARCHIVING = (
    "  parameters:\n    archive_mode: 'on'\n    archive_command: pgbackrest --stanza=shop archive-push %p\n"
)
RESTORING = "restore_command: pgbackrest --stanza=shop archive-get %f %p"


@pytest.fixture
def top(tmp_path):
    return write_sites(tmp_path)


def names(stack):
    return [host.name for host in stack.hosts]


def sites_in(path):
    stack = place([str(path)])
    return [names(site) for site in (stack, *stack.standby_sites)]


def in_one_directory(top):
    both = top / "both"
    for site in ("main", "dr"):
        shutil.copytree(top / site, both, dirs_exist_ok=True)
    hosts = (top / "dr/hosts").read_text().replace(" client", " dr-client")
    (both / "hosts").write_text((top / "main/hosts").read_text() + hosts)
    return both


def as_loose_files(top):
    loose = top / "loose"
    loose.mkdir()
    for path in [*top.glob(MAIN), *top.glob(STANDBY)]:
        shutil.copy(path, loose / f"{path.parents[2].name}.yml")
    return loose


def rules_in(path):
    return {item.rule for item in review_files([str(path)]) if item.severity == "error"}


@pytest.mark.parametrize("scope", ["shop-dr", "shop"])
@pytest.mark.parametrize("layout", [lambda top: top, in_one_directory, as_loose_files])
def test_a_main_site_comes_with_its_standby_site(top, layout, scope):
    edit(top, STANDBY, "scope: shop-dr", f"scope: {scope}")
    path = layout(top)
    assert sites_in(path) == [MAIN_HOSTS, STANDBY_HOSTS]
    assert rules_in(path) == set()


@pytest.mark.parametrize("layout", [lambda top: top, in_one_directory, as_loose_files])
def test_sites_with_the_same_keys_in_one_dcs_stay_two_sites(top, layout):
    edit(top, STANDBY, "scope: shop-dr", "scope: shop")
    edit(top, STANDBY, "dr1:2379,dr2:2379,dr3:2379", "192.0.2.11:2379,192.0.2.12:2379,192.0.2.13:2379")
    edit(top, MAIN, "db1:2379,db2:2379,db3:2379", "192.0.2.11:2379,192.0.2.12:2379,192.0.2.13:2379")
    assert "site-shared-key" in rules_in(layout(top))


def test_either_name_keeps_the_link(top):
    assert list(map(names, place([str(top)], "shop").standby_sites)) == [STANDBY_HOSTS]
    standby = place([str(top)], "shop-dr")
    assert (names(standby), names(standby.main_site)) == (STANDBY_HOSTS, MAIN_HOSTS)


@pytest.mark.parametrize("host", ["db2", "db2.example.com", "db-vip", "192.0.2.100", '"db1, db2, db3"'])
def test_a_name_or_a_virtual_address_links_the_sites(top, host):
    edit(top, STANDBY, UPSTREAM, f"host: {host}")
    assert sites_in(top) == [MAIN_HOSTS, STANDBY_HOSTS]


@pytest.mark.parametrize("host", ["192.0.2.77", "192.0.2.50", "elsewhere.example.com", "localhost"])
def test_a_standby_site_of_another_cluster_stays_apart(top, host):
    edit(top, STANDBY, UPSTREAM, f"host: {host}")
    with pytest.raises(ClusterChoiceError):
        place([str(top)])


@pytest.mark.parametrize(("bucket", "clusters"), [("backups", 1), ("other", 2)])
def test_an_archive_links_the_sites_unless_their_buckets_differ(top, bucket, clusters):
    edit(top, MAIN, "  parameters:\n", ARCHIVING)
    edit(top, STANDBY, f"{UPSTREAM}, port: 5432", RESTORING)
    (top / "main/db1/etc/pgbackrest.conf").write_text("[global]\nrepo1-s3-bucket=backups\n")
    (top / "dr/dr1/etc/pgbackrest.conf").write_text(f"[global]\nrepo1-s3-bucket={bucket}\n")
    assert len(find_clusters([str(top)]).choices) == clusters


def test_no_site_is_guessed_among_equal_candidates(top):
    shutil.copytree(top / "main", top / "west")
    assert len(find_clusters([str(top)]).choices) == 3


def test_the_live_settings_decide_which_site_follows(top):
    (top / "main/patroni-live.yml").write_text("ttl: 30\nstandby_cluster: {host: dr-vip, port: 5000}\n")
    (top / "dr/patroni-live.yml").write_text("ttl: 30\n")
    assert sites_in(top) == [STANDBY_HOSTS, MAIN_HOSTS]


def test_a_standby_site_alone_has_its_upstream(top):
    edit(top, STANDBY, "port: 5432}", "port: 5433, primary_slot_name: dr, create_replica_methods: [own]}")
    stack = place([str(top / "dr")])
    upstream = Deployment.of(stack).patroni.upstream
    assert stack.main_site is None
    assert upstream.hosts == ["192.0.2.11", "192.0.2.12", "192.0.2.13"]
    assert (upstream.port, upstream.slot, upstream.replica_methods) == (5433, "dr", ["own"])


def test_a_change_in_the_standby_site_changes_the_digest(top):
    before = place([str(top)]).digest()
    edit(top, STANDBY, "ttl: 30", "ttl: 40")
    assert place([str(top)]).digest() != before


def test_two_collections_get_the_same_made_up_passwords(top):
    for site, files, digit in (("main", MAIN, "a"), ("dr", STANDBY, "b")):
        (top / site / FACTS_FILE).write_bytes(
            dump_facts(ClusterFacts(hosts=[], observed_at="2026-01-01T00:00:00Z"))
        )
        edit(top, files, "example-repl", f"pw{digit * 30}")
    stack = place([str(top)])
    members = Deployment.of(stack.standby_sites[0]).patroni.members.values()
    assert {local.login("replication")["password"].text for local in members} == {f"pw{'a' * 30}"}
    assert [difference for difference in stack.differences if difference.decisive] == []
    assert rules_in(top) == set()
