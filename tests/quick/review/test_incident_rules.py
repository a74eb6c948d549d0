"""The rules that public incidents led to stay silent where the incident cannot happen."""

import pytest
from sound_clusters import write_cluster

from outlast._internal.review.files import review_files

APT = "db1/etc/apt/apt.conf.d"
NEEDRESTART = "db1/etc/needrestart"
NOBLE = {
    f"{APT}/20auto-upgrades": 'APT::Periodic::Unattended-Upgrade "1";',
    f"{NEEDRESTART}/needrestart.conf": "#$nrconf{restart} = 'l';\n$nrconf{override_rc} = {\n  qr(^dbus) => 0,\n};",
    "db1/etc/os-release": 'ID=ubuntu\nVERSION_ID="24.04"',
}
APPLIED_EVERYWHERE = "synchronous_commit = remote_apply\nsynchronous_standby_names = '2 (*)'"
WEIGHTS = "backend_weight0 = 1\nbackend_weight1 = 0.5\n"


def reported(directory, rule, cluster, additions):
    """Return a rule's findings in a sound cluster, after appending lines to some files."""
    write_cluster(directory, cluster)
    for name, text in additions.items():
        path = directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("a") as file:
            file.write(f"{text}\n")
    return [item for item in review_files([str(directory)]) if item.rule == rule]


@pytest.mark.parametrize(
    ("changes", "restarts_patroni"),
    [
        ({}, True),
        ({"db1/etc/os-release": 'ID=ubuntu\nVERSION_ID="22.04"'}, False),
        ({"db1/etc/os-release": "ID=debian"}, False),
        (
            {
                "db1/etc/os-release": "",
                f"{APT}/99needrestart": 'DPkg::Post-Invoke {"apt-pinvoke -m u || true";};',
            },
            True,
        ),
        ({f"{APT}/99off": 'APT::Periodic::Unattended-Upgrade "0";'}, False),
        ({f"{APT}/99off.disabled": 'APT::Periodic::Unattended-Upgrade "0";'}, True),
        ({f"{APT}/10periodic": 'APT::Periodic::Enable "0";'}, False),
        ({f"{NEEDRESTART}/conf.d/db.conf": "$nrconf{restart} = 'l';"}, False),
        (
            {f"{NEEDRESTART}/conf.d/db.conf": "$nrconf{override_rc}{qr(^(patroni|etcd)\\.service$)} = 0;"},
            False,
        ),
        ({f"{NEEDRESTART}/conf.d/db.conf": "$nrconf{override_rc}{qr(^patroni)} = 1;"}, True),
        ({f"{NEEDRESTART}/conf.d/db.conf": "$nrconf{override_rc}{qr(^[patroni)} = 0;"}, True),
    ],
)
def test_needrestart_is_reported_only_if_it_restarts_a_unit_unasked(tmp_path, changes, restarts_patroni):
    items = reported(tmp_path, "upgrades-restart-services", "by host", NOBLE | changes)
    assert any("patroni" in item.summary for item in items) == restarts_patroni


@pytest.mark.parametrize(
    ("version", "has_bug"),
    [("3.3.8", True), ("3.3.9", False), ("4.0.8", False), ("4.1.0", True), ("4.1.6", False)],
)
def test_a_release_with_a_backported_fix_lacks_the_bug(tmp_path, version, has_bug):
    files = {"versions.txt": f"db1 patroni: {version}", "db1/etc/sysctl.conf": "vm.overcommit_memory = 2"}
    items = reported(tmp_path, "known-bugs", "by host", files)
    assert ["shortage of memory" in item.consequence for item in items] == ([True] if has_bug else [])


def test_an_old_release_gets_one_finding_without_the_bugs_of_unused_features(tmp_path):
    (item,) = reported(tmp_path, "known-bugs", "by host", {"versions.txt": "db1 patroni: 1.4.3"})
    assert "paused cluster" in item.consequence
    assert "TLS" not in item.consequence
    assert "Consul" not in item.consequence
    assert item.correction.startswith("Upgrade to 4.1.6 ")


@pytest.mark.parametrize(
    ("rule", "pgpool", "server", "is_reported"),
    [
        ("pgpool-hasty-failover", "", "", True),
        ("pgpool-hasty-failover", "fail_over_on_backend_error = off", "", False),
        (
            "pgpool-hasty-failover",
            "\n".join(f"backend_flag{n} = 'DISALLOW_TO_FAILOVER'" for n in "012"),
            "",
            False,
        ),
        (
            "pgpool-hasty-failover",
            "failover_on_backend_error = off\nfailover_on_backend_shutdown = on",
            "",
            True,
        ),
        ("pgpool-stale-reads", WEIGHTS, "", True),
        ("pgpool-stale-reads", "backend_weight0 = 1\nbackend_weight1 = 0", "", False),
        ("pgpool-stale-reads", WEIGHTS, "synchronous_commit = remote_apply", True),
        (
            "pgpool-stale-reads",
            WEIGHTS,
            APPLIED_EVERYWHERE,
            False,
        ),
    ],
)
def test_pgpool_is_judged_with_its_defaults_and_its_servers(tmp_path, rule, pgpool, server, is_reported):
    items = reported(tmp_path, rule, "pgpool", {"pgpool.conf": pgpool, "postgresql.conf": server})
    assert bool(items) == is_reported


@pytest.mark.parametrize(("version", "is_reported"), [("12.9", False), ("13.1", True)])
def test_a_slot_limit_is_advised_only_where_it_exists(tmp_path, version, is_reported):
    versions = "\n".join(f"db{number} postgres: {version}" for number in (1, 2, 3))
    assert bool(reported(tmp_path, "slots-unlimited", "by host", {"versions.txt": versions})) == is_reported


@pytest.mark.parametrize(
    ("names", "is_reported"), [("FIRST 1 (b, c)", True), ("*", True), ("c", True), ("b", False)]
)
def test_remote_apply_must_cover_every_standby_that_serves_reads(tmp_path, names, is_reported):
    additions = {
        "pgpool.conf": f"{WEIGHTS}backend_application_name1 = 'b'\nbackend_application_name2 = 'c'",
        "postgresql.conf": f"synchronous_commit = remote_apply\nsynchronous_standby_names = '{names}'",
    }
    assert bool(reported(tmp_path, "pgpool-stale-reads", "pgpool", additions)) == is_reported
