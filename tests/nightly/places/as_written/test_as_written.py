"""Longer drills on labs that run the user's own files."""

import json
import shutil
from importlib import metadata

import pytest
from checkout import CHECKOUT
from program import outlast
from skips import needs
from tests.ci.places.as_written.test_as_written import EXAMPLE, power_off

from outlast._internal.base.lab_differences import name_of

pytestmark = [pytest.mark.lab, pytest.mark.timeout(600)]
STACKS = CHECKOUT / "tests/support/stacks"


@pytest.mark.slow
@needs("haproxy", "pgbouncer", "keepalived", "ip")
def test_the_standbys_wait_twice_when_the_watchdog_resets_the_leader_of_etcd(tmp_path):
    hang = {"at": 2, "fault": "process_pause", "on": "primary", "params": {"process": "manager"}, "heal": 75}
    drill = {"workload": {"append": {"clients": 2, "rate": 5}}, "timeline": [hang], "worst_timing": True}
    checks = {"leader_changes": 1, "outage_s": 45}
    (tmp_path / "drill.json").write_text(json.dumps(drill | {"duration": 85, "checks": checks}))

    done = outlast("drill", str(tmp_path / "drill.json"), "--system", str(EXAMPLE), "--json", timeout_s=400)

    verdicts = {check["name"]: check["verdict"] for check in done.json["checks"]}
    assert (verdicts["leader_changes"], verdicts["outage"]) == ("pass", "fail"), done.json["checks"]
    assert "leader-key-renewed-after-reset" in done.out


@pytest.mark.slow
@needs("haproxy", "pgbouncer", "keepalived", "ip")
def test_each_host_runs_its_own_version_of_patroni(tmp_path, monkeypatch):
    monkeypatch.setenv("OUTLAST_CACHE", str(tmp_path / "cache"))
    monkeypatch.setenv("OUTLAST_FETCH", "yes")
    stack = shutil.copytree(EXAMPLE, tmp_path / "prod")
    # The former primary must not run Patroni 2, which never rewinds from a leader that runs Patroni 4 or later.
    versions = {"db1": "3.0.2", "db2": "2.1.7", "db3": metadata.version("patroni")}
    lines = [f"{host} patroni: patroni {version}\n" for host, version in versions.items()]
    (stack / "versions.txt").write_text("".join(lines))
    with (stack / "db3/etc/systemd/system/patroni.service").open("a") as unit:
        unit.write("[Service]\nType=notify\n")
    library = name_of("with Type=notify, systemd kills a Patroni that lacks python3-systemd")
    done = power_off(tmp_path, stack, options=("--set", f"accepted_differences={library}"))
    assert done.json["versions"]["Patroni"].startswith("2.1.7, 3.0.2, 5.")


@pytest.mark.slow
@needs("pgpool", "pgbouncer", "repmgr", "sshd", "ping", "arping")
@pytest.mark.parametrize(("stack", "role"), [("repmgr-ssh", "repmgr"), ("pgpool-ssh", "repl")])
def test_the_users_scripts_fail_over_and_a_runbook_brings_the_node_back(tmp_path, stack, role):
    data = "/var/lib/postgresql/15/main"
    runbook = (
        f"sudo systemctl stop postgresql; rm -r {data}; pg_basebackup -h db2 -U {role} -c fast -R -D {data}"
    )
    params = {"user": "postgres", "run": f"{runbook}; sudo systemctl start postgresql"}
    done = power_off(tmp_path, STACKS / stack, {"at": 70, "action": "command", "on": "db1", "params": params})
    assert done.json["operator"]["actions"] == []
