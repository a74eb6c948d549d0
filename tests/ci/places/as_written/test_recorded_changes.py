"""The lab overrides nothing in silence: a change is recorded, or the comparison after the start reports it."""

import shutil
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace

import pytest
import trustme
from checkout import CHECKOUT
from formation_files import write_formation
from lab_ssh import EXAMPLE
from many_entries import edit

from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.deployment.formats.certificates import expiry_of
from outlast._internal.deployment.hosts import HostFile
from outlast._internal.deployment.stack.passwords import fill_passwords
from outlast._internal.lab.hosts.certificates import Authority
from outlast._internal.places.as_written.reading.reader import read_stack
from outlast._internal.places.as_written.sandbox import roots
from outlast._internal.places.as_written.sandbox.script_marks import mark_scripts
from outlast._internal.places.as_written.sandbox.stand_in_certificates import supply_certificates
from outlast._internal.places.as_written.startup.comparison import (
    FileWatch,
    changed_settings,
    stated_settings,
)
from outlast._internal.review.files import review_clusters

CLUSTERS = sorted(path.parent for path in CHECKOUT.glob("benchmarks/detection_corpus/clusters/*/hosts"))
HAPROXY = "/etc/haproxy/haproxy.cfg"
CERTIFICATE = "/etc/patroni/api.crt"


@pytest.fixture
def prod(tmp_path):
    return shutil.copytree(EXAMPLE, tmp_path / "prod")


def written(stack, top):
    """Write the hosts' files as a lab does, and return a watch over them."""
    fill_passwords(stack)
    supply_certificates(stack, Authority(()))
    for host in stack.hosts:
        roots.supply_system(host, stack, {})
        mark_scripts(host)
        roots.write_root(top / host.name, host, {})
    cluster = SimpleNamespace(path_on_this_machine=lambda host, path: top / host / path.relative_to("/"))
    return FileWatch(cluster, stack)


def reported(watch):
    return [(difference.yours, difference.decisive) for difference in watch.differences()]


@pytest.mark.parametrize("cluster", CLUSTERS, ids=lambda path: path.name)
def test_every_change_to_the_users_files_is_recorded(cluster, tmp_path):
    prod = shutil.copytree(cluster, tmp_path / "prod")
    for name in ("passwd", "group", "hosts", "nsswitch.conf", "ssh/ssh_config"):
        (prod / "db1/etc" / name).parent.mkdir(exist_ok=True)
        (prod / "db1/etc" / name).write_text("# the user's\n")
    stack = read_stack([str(prod)])
    assert reported(written(stack, tmp_path / "lab")) == []
    assert {"/etc/passwd", "/etc/hosts"} <= {change.yours for change in stack.hosts[0].changes}


def test_a_change_without_a_record_is_decisive_even_below_a_recorded_one(prod, tmp_path):
    stack = read_stack([str(prod)])
    host = stack.hosts[0]
    host.files[HAPROXY] = HostFile(b"repaired")
    host.change(HAPROXY, HostFile(b"repaired and scaled"), LabDifference(file="f", yours="size", lab="less"))
    assert reported(written(stack, tmp_path / "lab")) == [(HAPROXY, True)]


def test_only_what_changes_during_a_command_of_the_lab_is_reported(prod, tmp_path):
    stack = read_stack([str(prod)])
    watch = written(stack, tmp_path / "lab")
    watch._cluster.facts = {"hosts": {"db1": {"units": {}}}}
    (tmp_path / "lab/db1/etc/pgbouncer/pgbouncer.ini").write_text("by the user's hook")
    with watch.lab_command(stack.hosts[0]):
        (tmp_path / f"lab/db1{HAPROXY}").unlink()
    assert reported(watch) == [(HAPROXY, True)]


def test_a_name_in_the_users_hosts_file_keeps_its_only_address(prod):
    (prod / "db1/etc/hosts").write_text("192.0.2.23 DB3\n# 192.0.2.9 db2\n")
    stack = read_stack([str(prod)])
    roots.supply_system(stack.hosts[0], stack, {})
    lines = stack.hosts[0].text("/etc/hosts").splitlines()
    assert "192.0.2.12 db2" in lines and "192.0.2.13 db3" not in lines


@pytest.mark.parametrize(("address", "is_mistake"), [("192.0.2.23", True), ("198.51.100.13", False)])
def test_another_address_for_a_host_is_a_mistake_unless_the_lab_lacks_its_network(prod, address, is_mistake):
    (prod / "db1/etc/hosts").write_text(f"127.0.1.1 db1\n192.0.2.12 db2\n{address} db3\n")
    lines = [item.line for item in review_clusters([str(prod)]).items if item.rule == "hosts-file-address"]
    assert lines == ([3] if is_mistake else [])
    assert bool(read_stack([str(prod)]).gaps) != is_mistake


@pytest.mark.parametrize(
    ("days", "check", "severity"),
    [
        (-2, "verify required", "error"),
        (-2, "verify none", "warning"),
        (9, "verify required", "warning"),
        (99, "", None),
    ],
)
def test_an_expired_certificate_is_reported_and_stays_expired(prod, days, check, severity):
    now = datetime.now(UTC)
    issued = trustme.CA().issue_cert("db1", not_after=now + timedelta(days=days))
    issued.cert_chain_pems[0].write_to_path(prod / f"db1{CERTIFICATE}")
    edit(prod, "db1/**/patroni.yml", "restapi:", f"restapi:\n  certfile: {CERTIFICATE}")
    edit(prod, "db1/**/haproxy.cfg", "check port 8008", f"check port 8008 check-ssl {check}")
    found = [item for item in review_clusters([str(prod)]).items if item.rule == "certificate-file-expired"]
    assert [item.severity for item in found] == ([severity] if severity else [])
    stack = read_stack([str(prod)])
    supply_certificates(stack, Authority(()))
    stand_in = stack.hosts[0].files[CERTIFICATE].content
    assert b"PRIVATE KEY" in stand_in and (expiry_of(stand_in, is_authority=False) < now) == (days < 0)


def test_first_in_place_of_the_monitors_any_is_an_error_and_a_difference(tmp_path):
    write_formation(tmp_path)
    edit(tmp_path, "db1/**/postgresql.auto.conf", "ANY 1", "FIRST 1")
    errors = [item.rule for item in review_clusters([str(tmp_path)]).items if item.severity == "error"]
    assert errors == ["standby-names-overridden"]
    assert any(difference.decisive for difference in read_stack([str(tmp_path)]).differences)


def test_a_stated_parameter_with_another_value_is_decisive_unless_a_script_sets_it():
    stated = stated_settings(read_stack([str(CLUSTERS[0].with_name("repmgr"))]))["db2"]
    values = {name: at.text for name, at in stated.items()}
    assert not list(changed_settings(stated, values, ""))
    values["wal_log_hints"] = "off"
    (found,) = changed_settings(stated, values, "")
    assert (found.yours, Path(found.file).name, found.decisive) == ("wal_log_hints", "postgresql.conf", True)
    assert not list(changed_settings(stated, values, "ALTER SYSTEM SET wal_log_hints = off"))


@pytest.mark.parametrize(("directory", "is_linked"), [("pgpool-II", True), ("pgpool2", False)])
def test_debians_pgpool_finds_the_files_in_red_hats_directory(directory, is_linked):
    stack = read_stack([str(EXAMPLE)])
    host = stack.hosts[0]
    host.supply(f"/etc/{directory}/pgpool.conf", "")
    roots.supply_system(host, stack, {})
    assert (
        any(b'"/etc/pgpool2": "/etc/pgpool-II"' in file.content for file in host.files.values()) is is_linked
    )
