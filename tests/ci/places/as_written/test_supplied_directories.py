"""The lab lists each directory that it creates on a guess, and a command that uses one prevents a pass."""

import shutil

import pytest
from checkout import CHECKOUT
from lab_ssh import EXAMPLE

from outlast._internal.deployment.facts.model import (
    DOES_NOT_EXIST,
    ClusterFacts,
    ObservedHost,
    PermissionFact,
)
from outlast._internal.deployment.hosts import SHARED
from outlast._internal.places.as_written.production.archive import unconfirmed_shares
from outlast._internal.places.as_written.production.directories import (
    directories_to_create,
    supplied_directories,
)
from outlast._internal.places.as_written.reading.reader import read_stack
from outlast._internal.places.as_written.sandbox.directory_use import used_directories

HOOK = "/etc/patroni/role-change.sh"
BACKUPS = "/var/backups/patroni"
COPY = f"cp /etc/hostname {BACKUPS}/name.$(date +%s)\n"


@pytest.fixture
def prod(tmp_path):
    return shutil.copytree(EXAMPLE, tmp_path / "prod")


def read_with(prod, lines):
    with (prod / f"db1{HOOK}").open("a") as script:
        script.write(lines)
    stack = read_stack([str(prod)])
    return stack, stack.hosts[0]


def test_the_directories_of_packages_are_not_guesses(prod):
    assert supplied_directories(*read_with(prod, "date > /tmp/at; date > /var/log/postgresql/at\n")) == []


def test_a_supplied_directory_is_listed_and_decides_only_the_runs_that_use_it(prod, tmp_path):
    stack, host = read_with(prod, COPY)
    (listed,) = [difference for difference in stack.differences if BACKUPS in difference.yours]
    assert listed.file.endswith(f"db1{HOOK}") and not listed.decisive
    supplied = supplied_directories(stack, host)
    assert not list(used_directories(supplied, tmp_path, {"/etc/other.sh"}))
    (used,) = used_directories(supplied, tmp_path, {HOOK})
    assert used.decisive and used.is_guess and not stack.gaps


def test_a_written_file_shows_that_an_untraced_command_used_the_directory(prod, tmp_path):
    (tmp_path / BACKUPS[1:]).mkdir(parents=True)
    (tmp_path / BACKUPS[1:] / "name").touch()
    assert list(used_directories(supplied_directories(*read_with(prod, COPY)), tmp_path, ()))


def test_an_empty_directory_confirms_the_guess(prod):
    (prod / f"db1{BACKUPS}").mkdir(parents=True)
    stack, host = read_with(prod, COPY)
    assert supplied_directories(stack, host) == [] and BACKUPS in directories_to_create(stack, host)


def test_a_directory_that_systemd_creates_for_a_service_is_no_guess(prod):
    unit = prod / "db1/etc/systemd/system/patroni.service"
    unit.write_text(unit.read_text().replace("[Service]", "[Service]\nLogsDirectory=patroni"))
    assert supplied_directories(*read_with(prod, "date >> /var/log/patroni/roles.log\n")) == []


def test_a_script_that_creates_its_directory_gets_no_help(prod):
    assert BACKUPS not in directories_to_create(*read_with(prod, f"mkdir -p {BACKUPS}\n{COPY}"))


def test_a_directory_that_was_seen_to_be_absent_is_not_supplied(prod):
    stack, host = read_with(prod, COPY)
    absent = PermissionFact("patroni", "postgres", "write", f"{BACKUPS}/name", HOOK, DOES_NOT_EXIST)
    stack.observed = ClusterFacts(observed_at="", hosts=[ObservedHost(name="db1", permissions=[absent])])
    assert BACKUPS not in directories_to_create(stack, host)


@pytest.mark.parametrize("exists", [True, False])
def test_an_observed_directory_is_no_guess(prod, exists):
    stack, host = read_with(prod, COPY)
    stack.observed = ClusterFacts(
        observed_at="", hosts=[ObservedHost(name="db1", directories={BACKUPS: exists})]
    )
    assert supplied_directories(stack, host) == []
    assert (BACKUPS in directories_to_create(stack, host)) == exists


@pytest.mark.parametrize(("source", "guesses"), [("nas:/wal", []), ("nas:/wal-{}", ["/srv/wal-archive"])])
def test_one_export_on_all_hosts_confirms_a_shared_archive(source, guesses):
    stack = read_stack([str(CHECKOUT / "benchmarks/detection_corpus/clusters/patroni")])
    mounted = [
        ObservedHost(name=host.name, network_mounts={"/srv": source.format(host.name)})
        for host in stack.hosts
    ]
    stack.observed = ClusterFacts(observed_at="", hosts=mounted)
    for host in stack.hosts:
        del host.files[SHARED]
    assert unconfirmed_shares(stack) == guesses


@pytest.mark.parametrize(
    ("names", "advice"),
    [
        (["a.sql"], "db3 has a.sql there; if this host has the directory too, add it with its files"),
        (list("abcde"), "db3 has a, b, c and 2 more there;"),
        ([".keep"], f"add the empty directory HOST{BACKUPS}"),
    ],
)
def test_the_advice_names_what_a_peer_has_in_the_directory(prod, names, advice):
    (prod / f"db3{BACKUPS}").mkdir(parents=True)
    for name in names:
        (prod / f"db3{BACKUPS}" / name).write_text("SELECT 1;\n")
    (supplied,) = supplied_directories(*read_with(prod, COPY))
    assert advice in supplied.as_used().lab


@pytest.mark.parametrize(("prefix", "expected"), [("ssh $1 ", []), ("", ["/var/lib/postgresql/15"])])
def test_a_proxy_does_not_get_the_data_directory_that_it_names_for_ssh(tmp_path, prefix, expected):
    servers = "backend_hostname0 = 'north'\nbackend_hostname1 = 'south'\n"
    (tmp_path / "pgpool.conf").write_text(f"{servers}failover_command = '/etc/pgpool2/failover.sh %H'\n")
    (tmp_path / "postgresql.conf").write_text("data_directory = '/var/lib/postgresql/15/main'\n")
    (tmp_path / "failover.sh").write_text(
        f"#!/bin/sh\n{prefix}pg_ctl -D /var/lib/postgresql/15/main promote\n"
    )
    stack = read_stack([str(tmp_path)])
    (proxy,) = [host for host in stack.hosts if host.matching("*/pgpool.conf")]
    assert [directory.path for directory in supplied_directories(stack, proxy)] == expected
