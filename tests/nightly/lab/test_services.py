"""The failures of services, and the fix for one that stays down, on real hosts."""

import json
import subprocess
from pathlib import Path

import pytest
from program import outlast
from skips import needs
from sound_clusters import write_cluster

from outlast._internal.assess.experiment import experiment_of
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.places.as_written.reading.reader import describe
from outlast._internal.places.as_written.remedies.fixes import changes_of
from outlast.sdk import ClusterSpec, to_document

pytestmark = [
    pytest.mark.lab,
    pytest.mark.slow,
    needs("ip", "haproxy", "keepalived", "pgbouncer"),
    pytest.mark.timeout(500),
]


@pytest.fixture(autouse=True)
def _example(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_cluster(Path("prod"), "by host")


def read():
    return ClusterSpec(**describe(["prod"]))


def run_failure(name, rto_s):
    """Run one failure of the list, and return the report."""
    spec = read()
    (failure,) = (failure for failure in system(spec.system).failures(spec) if failure.drill.name == name)
    Path("drill.yaml").write_text(json.dumps(to_document(experiment_of(failure, spec, rto_s).drill)))
    return outlast("drill", "drill.yaml", "--system", "prod", "--json").json


def failed_checks(report):
    return {check["name"]: check["summary"] for check in report["checks"] if check["verdict"] == "fail"}


def test_a_killed_pooler_stays_down_until_the_printed_patch_is_applied():
    for drop_in in Path("prod").glob("*/etc/systemd/system/pgbouncer.service.d/*"):
        drop_in.unlink()
    assert "outage" in failed_checks(run_failure("pgbouncer-kill", 8))
    patch = "".join(change.diff for change in changes_of(read(), {"unit.pgbouncer.Restart": "on-failure"}))
    subprocess.run(["git", "apply", "--unidiff-zero"], input=patch, text=True, check=True)
    assert run_failure("pgbouncer-kill", 8)["verdict"] == "pass"


def test_a_rolling_reboot_names_a_service_that_is_not_enabled():
    listing = Path("prod/db1/etc/outlast/started-by-hand")
    listing.parent.mkdir()
    listing.write_text("keepalived\n")
    assert "db1 has not started keepalived" in failed_checks(run_failure("rolling-reboot", 60))["recovery"]


def test_a_service_must_return_after_a_power_failure():
    for host in ("db2", "db3"):
        listing = Path("prod", host, "etc/outlast/started-by-hand")
        listing.parent.mkdir()
        listing.write_text("keepalived\n")
    recovery = failed_checks(run_failure("standby-power-off", 60))["recovery"]
    assert "has not started keepalived since it booted" in recovery


LATE_MONITOR = """\
cluster: {preset: pg_auto_failover, profile: fast, nodes: 2, sync: "on", dataset: null, services: [], ports: {}}
workload: {append: {clients: 4, rate: 40/s}}
timeline:
  - {at: 3s, fault: host_power_off, on: monitor, heal: 18s}
  - {at: 3s, fault: host_power_off, on: [pg-node-1, pg-node-2], heal: 4s}
duration: 50s
checks: {acked_lost: 0, outage_s: 35s}
"""


@needs("pg_autoctl")
def test_pg_autoctl_is_restarted_until_the_monitor_has_booted():
    Path("drill.yaml").write_text(LATE_MONITOR)
    assert outlast("drill", "drill.yaml", "--json").json["verdict"] == "pass"


def test_a_role_that_does_not_wait_for_standbys_is_the_cause_of_its_lost_writes():
    run = "psql -c 'ALTER ROLE ALL SET synchronous_commit = local'"
    for host in ("db1", "db2", "db3"):
        script = Path("prod", host, "etc/patroni/roles.sh")
        script.write_text(f"#!/bin/sh\nPGOPTIONS='-c synchronous_commit=local' {run} \"$1\"\n")
        script.chmod(0o755)
        config = script.with_name("patroni.yml")
        hook = "bootstrap:\n  post_bootstrap: /etc/patroni/roles.sh\n"
        synchronous = config.read_text().replace("  dcs:\n", "  dcs:\n    synchronous_mode: true\n")
        config.write_text(synchronous.replace("bootstrap:\n", hook))
    (lost,) = (
        check for check in run_failure("primary-partition", 60)["checks"] if check["name"] == "lost_writes"
    )
    assert lost["evidence"][0]["details"]["cause"] == "synchronous_commit-off"
