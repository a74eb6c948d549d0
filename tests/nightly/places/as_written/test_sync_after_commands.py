"""A drill's commands must not leave commits without a synchronous standby, even if they have one again in the end."""

import json
import shutil

import pytest
from changed_files import sound_cluster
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
CLUSTER = f"$({CTL} list --format tsv | awk 'NR == 2 {{print $1}}')"
SYNCHRONOUS = "SELECT application_name FROM pg_stat_replication WHERE sync_state = 'sync'"
RESTART = f'set -e; {CTL} restart --force {CLUSTER} $(psql -Atc "{SYNCHRONOUS}")'
NOT_STRICT = f"{CTL} edit-config --force --set synchronous_mode_strict=false"
UNLOADED = 'psql -c "ALTER SYSTEM SET fsync = off"'
IN_PATRONIS_FILE = r"""sed -i 's/^  parameters:/&\n    synchronous_commit: "off"/' /etc/patroni/patroni.yml"""
WITHOUT_NAMES = """psql -c "ALTER SYSTEM SET synchronous_standby_names = ''" -c "SELECT pg_reload_conf()" """
COMMENTED_OUT = """sed -i 's/^synchronous_standby_names/# &/' "$(psql -Atc 'SHOW config_file')" """
STRAY_STANDBY = """
set -e
programs=$(pg_config --bindir) copy=/var/lib/postgresql/scratch
"$programs/pg_basebackup" -h db3 -U repmgr -D $copy -c fast
cp "$(psql -Atc 'SHOW hba_file')" $copy; echo "port = 5433" >$copy/postgresql.conf
"$programs/pg_ctl" -D $copy -l /tmp/scratch.log start
sleep 4
"$programs/pg_ctl" -D $copy stop
"""
CONFIRMED_BY_A_COPY = """
copy="$(pg_config --bindir)/pg_receivewal"
timeout 8 "$copy" -d "host=db1 user=repmgr application_name=copy" --synchronous -D "$(mktemp -d)" &
psql -c "ALTER SYSTEM SET synchronous_standby_names = 'FIRST 1 (copy, db2, db3)'" -c "SELECT pg_reload_conf()"
sleep 6
psql -c "ALTER SYSTEM RESET synchronous_standby_names" -c "SELECT pg_reload_conf()"
"""
IN_THE_RESET_QUERIES = """
echo "reset_query_list = 'ABORT; DISCARD ALL; SET synchronous_commit TO off'" >>/etc/pgpool2/pgpool.conf
"""
NO_REQUIRED_STANDBY = "pg_autoctl set formation number-sync-standbys 0 --pgdata /var/lib/postgresql/15/ha"
IN_THE_POOLER = """
sed -i "/host=127.0.0.1/s/$/ connect_query='SET synchronous_commit=off'/" /etc/pgbouncer/pgbouncer.ini
systemctl restart pgbouncer
"""


def lowered(alter, setting="synchronous_commit", value="local", reload_after_reset=True):
    """Return a command that lowers a setting for three seconds."""
    reload = '-c "SELECT pg_reload_conf()"'
    return f"""
    psql -c "ALTER {alter} SET {setting} = {value}" {reload}; sleep 3
    psql -c "ALTER {alter} RESET {setting}" {reload * reload_after_reset}
    """


def judge_command(site, tmp_path, command, on="primary", user="postgres"):
    """Run a command in a lab, and return the result of still_works."""
    step = {"at": 1, "action": "command", "on": on, "params": {"user": user, "run": command}}
    drill = {"workload": {"append": {"clients": 2, "rate": 5}}, "timeline": [step], "duration": 30}
    (tmp_path / "runbook.json").write_text(json.dumps(drill))

    done = outlast("drill", str(tmp_path / "runbook.json"), "--system", str(site), "--json", timeout_s=400)

    checks = {check["name"]: check for check in done.json["checks"]}
    assert checks["fault_effects"]["verdict"] == "pass", checks["fault_effects"]
    return checks["still_works"]


def edit_patroni_files(site, old, new):
    for file in site.glob("db?/etc/patroni/patroni.yml"):
        file.write_text(file.read_text().replace(old, new))


@pytest.fixture
def site(tmp_path):
    site = shutil.copytree(CHECKOUT / "examples/patroni-keepalived", tmp_path / "prod")
    edit_patroni_files(site, "loop_wait: 10", "loop_wait: 2\n    synchronous_mode: true")
    return site


@needs("ip", "haproxy", "keepalived", "pgbouncer")
@pytest.mark.parametrize(
    ("command", "verdict", "summary"),
    [
        pytest.param(FOR_A_WHILE, "fail", "synchronous_mode was off", id="off-and-on"),
        pytest.param(RESTART + FOR_A_WHILE, "fail", "synchronous_mode was off", id="after-a-restart"),
        pytest.param(lowered("SYSTEM"), "fail", "synchronous_commit was local", id="system"),
        pytest.param(lowered("SYSTEM", reload_after_reset=False), "fail", "was local", id="reset-not-loaded"),
        pytest.param(lowered("ROLE ALL", value="remote_write"), "fail", "was remote_write", id="roles"),
        pytest.param(lowered("SYSTEM", "fsync", "off"), "fail", "fsync was off on db", id="fsync"),
        pytest.param(
            RESTART + lowered("SYSTEM", "synchronous_standby_names", "''"),
            "fail",
            "had overridden",
            id="overridden",
        ),
        pytest.param(RESTART, "pass", "still working: synchronous replication", id="restart"),
        pytest.param(
            f"{CTL} pause --wait; {CTL} resume --wait", "pass", "still working", id="pause-and-resume"
        ),
    ],
)
def test_commits_must_wait_for_a_standby_throughout(site, tmp_path, command, verdict, summary):
    finding = judge_command(site, tmp_path, command)
    assert finding["verdict"] == verdict
    assert summary in finding["summary"]


@needs("ip", "haproxy", "keepalived", "pgbouncer")
@pytest.mark.parametrize(
    ("on", "user", "command", "summary"),
    [
        pytest.param("all", "root", IN_THE_POOLER, "was off in the clients' sessions", id="pooler"),
        pytest.param(
            "sync-standby", "postgres", lowered("SYSTEM"), "synchronous_commit was local on db", id="standby"
        ),
        pytest.param(
            "sync-standby",
            "postgres",
            lowered("SYSTEM", "synchronous_standby_names", "''"),
            "had overridden",
            id="overridden-on-a-standby",
        ),
        pytest.param(
            "sync-standby",
            "root",
            IN_THE_POOLER,
            "the pooler sets synchronous_commit = off on db",
            id="spare-pooler",
        ),
        pytest.param(
            "primary", "postgres", UNLOADED, "had fsync = 'off', which the next reload", id="unloaded"
        ),
        pytest.param(
            "primary",
            "root",
            IN_PATRONIS_FILE,
            "would set synchronous_commit = 'off' on db",
            id="patroni-file",
        ),
        pytest.param("primary", "postgres", NOT_STRICT, "synchronous_mode_strict was off", id="not-strict"),
    ],
)
def test_a_weakness_counts_although_the_primary_still_waits(site, tmp_path, on, user, command, summary):
    edit_patroni_files(site, "loop_wait: 2", "loop_wait: 2\n    synchronous_mode_strict: true")
    finding = judge_command(site, tmp_path, command, on, user)
    assert finding["verdict"] == "fail"
    assert summary in finding["summary"]


@needs("ip", "repmgr", "pgbouncer")
@pytest.mark.parametrize(
    ("on", "command", "verdict", "summary"),
    [
        pytest.param("db2", WITHOUT_NAMES, "fail", "was empty on the standby db2", id="standby"),
        pytest.param("primary", CONFIRMED_BY_A_COPY, "fail", "such as pg_receivewal", id="wal-copy"),
        pytest.param("db3", STRAY_STANDBY, "fail", "or a stray copy", id="stray-standby"),
        pytest.param("db2", COMMENTED_OUT, "fail", "which the next reload would apply", id="commented-out"),
        pytest.param("all", 'psql -c "SELECT pg_reload_conf()"', "pass", "still working", id="reload"),
    ],
)
def test_names_that_no_manager_maintains_must_stay_as_safe(tmp_path, on, command, verdict, summary):
    finding = judge_command(sound_cluster("repmgr", tmp_path), tmp_path, command, on)
    assert finding["verdict"] == verdict
    assert summary in finding["summary"]


@pytest.mark.parametrize(
    ("manager", "on", "user", "command", "summary"),
    [
        pytest.param(
            "pgpool",
            "db2",
            "root",
            IN_THE_RESET_QUERIES,
            "sets synchronous_commit = off on db2",
            marks=needs("ip", "pgpool"),
            id="pgpool",
        ),
        pytest.param(
            "pg_auto_failover",
            "primary",
            "postgres",
            NO_REQUIRED_STANDBY,
            "number-sync-standbys is 0",
            marks=needs("ip", "pg_autoctl"),
            id="monitor",
        ),
    ],
)
def test_a_managers_own_settings_must_stay_as_safe(tmp_path, manager, on, user, command, summary):
    finding = judge_command(sound_cluster(manager, tmp_path), tmp_path, command, on, user)
    assert finding["verdict"] == "fail"
    assert summary in finding["summary"]
