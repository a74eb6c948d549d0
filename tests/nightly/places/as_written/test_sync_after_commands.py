"""A drill's commands must not leave commits without a synchronous standby, even if they have one again in the end."""

import json
import shutil

import pytest
from checkout import CHECKOUT
from program import outlast
from skips import needs

pytestmark = [pytest.mark.lab, pytest.mark.timeout(600)]
CTL = "patronictl -c /etc/patroni/patroni.yml"
NAMES = 'psql -Atc "SHOW synchronous_standby_names"'
FOR_A_WHILE = f"""
{CTL} edit-config --force --set synchronous_mode=false
until [ -z "$({NAMES})" ]; do sleep 0.2; done
sleep 2
{CTL} edit-config --force --set synchronous_mode=true
"""
ASYNCHRONOUS = (
    """$(psql -Atc "SELECT application_name FROM pg_stat_replication WHERE sync_state = 'async'")"""
)
RESTART = f"{CTL} restart --force $({CTL} list --format tsv | awk 'NR == 2 {{print $1}}') {ASYNCHRONOUS}"


def lowered(alter, reload_after_reset=True):
    """Return a command that lowers synchronous_commit for three seconds."""
    reload = '-c "SELECT pg_reload_conf()"'
    return f"""
    psql -c "ALTER {alter} SET synchronous_commit = local" {reload}; sleep 3
    psql -c "ALTER {alter} RESET synchronous_commit" {reload * reload_after_reset}
    """


@pytest.fixture
def site(tmp_path):
    site = shutil.copytree(CHECKOUT / "examples/patroni-keepalived", tmp_path / "prod")
    for file in site.glob("db?/etc/patroni/patroni.yml"):
        file.write_text(file.read_text().replace("loop_wait: 10", "loop_wait: 2\n    synchronous_mode: true"))
    return site


@needs("ip", "haproxy", "keepalived", "pgbouncer")
@pytest.mark.parametrize(
    ("command", "verdict", "summary"),
    [
        (
            FOR_A_WHILE,
            "fail",
            "synchronous_standby_names was empty, although no synchronous standby had failed",
        ),
        (f"set -e; {RESTART}{FOR_A_WHILE}", "fail", "synchronous_standby_names was empty"),
        (lowered("SYSTEM"), "fail", "synchronous_commit was local"),
        (lowered("SYSTEM", reload_after_reset=False), "fail", "synchronous_commit was local"),
        (lowered("ROLE ALL"), "fail", "synchronous_commit was local"),
        (f"{CTL} pause --wait; {CTL} resume --wait", "pass", "still working: synchronous replication"),
    ],
    ids=["off-and-on", "after-a-restart", "system", "reset-not-loaded", "roles", "pause-and-resume"],
)
def test_commits_must_wait_for_a_standby_throughout(site, tmp_path, command, verdict, summary):
    step = {"at": 1, "action": "command", "on": "primary", "params": {"user": "postgres", "run": command}}
    drill = {"workload": {"append": {"clients": 2, "rate": 5}}, "timeline": [step], "duration": 20}
    (tmp_path / "runbook.json").write_text(json.dumps(drill))

    done = outlast("drill", str(tmp_path / "runbook.json"), "--system", str(site), "--json", timeout_s=400)

    checks = {check["name"]: check for check in done.json["checks"]}
    assert checks["fault_effects"]["verdict"] == "pass", checks["fault_effects"]
    assert checks["still_works"]["verdict"] == verdict
    assert summary in checks["still_works"]["summary"]
