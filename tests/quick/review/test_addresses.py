"""Names and addresses mean the same host only if the files show it."""

from pathlib import Path

import pytest
from sound_clusters import write_cluster

from outlast._internal.deployment.model.addresses import AddressBook
from outlast._internal.places.as_written.reading.reader import read_stack
from outlast._internal.review.files import corrected_files, review_files

NAMED = ["pg.dc1.example.com:5432", "pg.dc2.example.com", "pg.dc2", "https://etcd.example.com:2379"]
FORMS = ["pg.dc{}.example.com", "[fd00::{}]"]


@pytest.fixture(autouse=True)
def directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write_with_hosts(cluster, form):
    """Write a sound cluster whose hosts have another form, and whose pg_hba admits them all."""
    write_cluster(Path(), cluster)
    for path in filter(Path.is_file, Path().rglob("*")):
        text = path.read_text().replace("10.0.0.1/32", "all").replace("10.0.0.0/24", "all")
        text = text.replace("10.0.0.2/31", "fd00::/64")
        for number in "123":
            host = form.format(number)
            if path.suffix == ".yml":
                text = text.replace(f": 10.0.0.{number}:5432", f': "{host}:5432"')
            text = text.replace(f"10.0.0.{number}", host)
        path.write_text(text.replace("hosts: [", "hosts: http://["))


def reported():
    trade_offs = {"slots-unlimited", "etcd-no-compaction"}
    return {item.rule for item in review_files(["."]) if item.severity != "note"} - trade_offs


@pytest.mark.parametrize(
    ("endpoint", "machine"),
    [
        ("PG.dc1.example.com.:5432", "pg.dc1.example.com"),
        ("pg.dc2", "pg.dc2.example.com"),
        ("pg.dc3.example.com", "pg.dc3.example.com"),
        ("pg", ""),
        ("etcd", "etcd"),
        ("etcd.example.com", "etcd"),
        ("etcd.example.org", "etcd.example.org"),
        ("http://[FD00:0::11]:2379", "fd00::11"),
        ("fd00::11", "fd00::11"),
        ("::1", "localhost"),
        ("[::]:5432", ""),
        ("<first>:2379", ""),
        ("10.0.0.x", ""),
    ],
)
def test_each_host_has_one_spelling(endpoint, machine):
    assert AddressBook({}, {}, NAMED).machine(endpoint) == machine


@pytest.mark.parametrize(
    ("cluster", "form"),
    [("patroni", FORMS[0]), ("patroni", FORMS[1]), ("repmgr", FORMS[0]), ("pgpool", FORMS[0])],
)
def test_the_form_of_the_hosts_adds_no_finding(cluster, form):
    write_cluster(Path(), cluster)
    usual = reported()
    write_with_hosts(cluster, form)
    assert reported() == usual


@pytest.mark.parametrize("form", [*FORMS, "db{0}.dc{0}.example.com"])
def test_a_missing_server_is_added_with_its_own_host(form):
    write_with_hosts("patroni", form)
    proxy = Path("haproxy.cfg")
    complete = proxy.read_text()
    proxy.write_text(complete.partition("  server db3")[0])
    assert reported() == {"haproxy-missing-server"}
    assert list(corrected_files(["."], ["haproxy-missing-server"]).values()) == [complete.encode()]


@pytest.mark.parametrize("hosts", ["<a>:2379,<b>:2379,<c>:2379", "x.x.x.x:2379,x.x.x.x:2379,x.x.x.x:2379"])
def test_placeholders_are_not_counted_as_one_member(hosts):
    write_cluster(Path(), "patroni")
    for path in Path().glob("etcd*"):
        path.unlink()
    for path in Path().glob("db*.yml"):
        path.write_text(path.read_text().replace("10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379", hosts))
    assert reported() == set()


def test_directories_that_differ_only_in_their_domain_are_different_hosts():
    write_cluster(Path(), "repmgr by host")
    for number in "123":
        Path(f"db{number}").rename(f"pg.dc{number}")
    Path("hosts").write_text("10.0.0.1 pg.dc1\n10.0.0.2 pg.dc2\n10.0.0.3 pg.dc3\n")
    assert [host.name for host in read_stack(["."], None, None).hosts] == ["pg", "pg-dc2", "pg-dc3"]
