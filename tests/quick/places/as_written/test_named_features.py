"""The ports, databases, logins and slots that the files of any host name become duties."""

import pytest
from many_entries import edit, many_entries, spec_of

from outlast._internal.places.as_written.production.named_features import NamedFeatures
from outlast._internal.places.as_written.reading.reader import stack_of


@pytest.fixture(scope="module")
def named(tmp_path_factory):
    directory = many_entries(tmp_path_factory.mktemp("files"))
    edit(directory, "db1/**/userlist.txt", "example-batch", "example-old")
    edit(directory, "db2/**/haproxy.cfg", "GET /primary", "GET /replica")
    edit(directory, "db3/**/pgbouncer.ini", "app_db1 =", "stale = host=db1\napp_db1 =")
    edit(directory, "db2/**/patroni.yml", "    - host stock", "    # host stock")
    misplaced = "  ignore_slots: [{name: lost}]\n  slots: {lost: {database: audit, plugin: wal2json}}\n"
    edit(directory, "db3/**/patroni.yml", "  callbacks:", misplaced + "  callbacks:")
    spec = spec_of(directory)
    return NamedFeatures.of(spec, stack_of(spec))


def test_only_what_a_lab_cannot_use_is_untestable(named):
    assert {duty.duty for duty in named.duties() if not duty.is_testable} == {
        "read port db-vip:5002 works",
        "login hashed works",
        "login alice works",
        "login office works",
    }


@pytest.mark.parametrize(
    ("subject", "writes", "hosts", "suspects"),
    [
        ("db-vip:5000", True, [], ["db2"]),
        ("db-vip:5001", False, [], []),
        ("db-vip:5011", False, ["db1"], []),
        ("billing", True, [], []),
        ("app_db1", False, ["db1"], []),
        ("stale", True, [], ["db3"]),
        ("loader", True, [], ["db2"]),
        ("batch", True, [], ["db1"]),
    ],
)
def test_the_files_show_what_an_entry_is_for_and_which_host_differs(named, subject, writes, hosts, suspects):
    (entry,) = (entry for entry in named.entries if entry.subject == subject)
    assert (entry.writes, list(entry.hosts), list(entry.suspects)) == (writes, hosts, suspects)


def test_the_lab_supplies_what_production_must_have(named):
    assert set(named.roles) == {"batch", "loader"}
    assert set(named.databases) == {"ledger", "stock", "stale", "audit"}
    assert {slot.name for slot in named.slots} == {"barman", "orders", "lost"}
    assert [(slot.name, slot.database) for slot in named.supplied_slots] == [("lost", "audit")]


def test_a_lab_stores_the_features_without_passwords(named, tmp_path):
    named.save(tmp_path)
    assert NamedFeatures.load(tmp_path).duties() == named.duties()
    assert "example-" not in next(tmp_path.iterdir()).read_text()
