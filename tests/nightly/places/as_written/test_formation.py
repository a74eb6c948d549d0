"""pg_auto_failover's files run as written, with the real pg_autoctl."""

import json
import shutil
from pathlib import Path

import pytest
from formation_files import CONFIG, DATA, NODES, write_formation, write_generated_rules
from program import outlast
from skips import needs

from outlast._internal.review.files import corrected_files

pytestmark = [pytest.mark.lab, pytest.mark.timeout(900), needs("pg_autoctl")]
TIMEOUTS = {
    "health_check_period": 1000,
    "health_check_timeout": 1000,
    "health_check_retry_delay": 500,
    "node_considered_unhealthy_timeout": 6000,
    "primary_demote_timeout": 2000,
}


@pytest.fixture
def site(tmp_path):
    write_formation(top := tmp_path / "site")
    lines = (f"pgautofailover.{name} = {value}\n" for name, value in TIMEOUTS.items())
    (top / f"mon/{DATA}/postgresql.auto.conf").write_text("".join(lines))
    return top


def edit(path, old, new):
    assert old in path.read_text()
    path.write_text(path.read_text().replace(old, new))


def duties(site, step):
    done = outlast(
        "assess", str(site), "--only", step, "--accept", step, "--rto", "30s", "--json", timeout_s=800
    )
    assert "coverage" in done.out, done.out + done.err
    return {(duty["host"], duty["duty"]): duty["state"] for duty in done.json["coverage"]}


def test_a_standby_takes_over_and_the_primary_rejoins_with_only_the_files_of_pg_autoctl(site):
    for host in NODES:
        shutil.rmtree(site / host / DATA)
        edit(site / host / CONFIG, "dbname = postgres", "dbname = shop\nhba_level = app")

    states = duties(site, "tour-db2-to-db3")

    assert states["db3", "takes over"] == states["db2", "rejoins"] == "proved"
    assert "failed" not in states.values()


def test_a_standby_that_refuses_the_clients_is_not_repaired_by_its_base_backup(site):
    edit(site / f"db2/{DATA}/pg_hba.conf", "host all all", "host all pgautofailover_monitor")

    states = duties(site, "tour-db1-to-db2")

    assert {host for (host, _), state in states.items() if state == "failed"} == {"db2"}


def test_a_read_only_default_that_the_promotion_resets_is_no_error(site):
    (site / f"db2/{DATA}/postgresql.auto.conf").write_text("default_transaction_read_only = on\n")

    done = outlast("assess", str(site), "--only", "tour-db1-to-db2", "--rto", "30s", "--json", timeout_s=800)

    assert done.json["selected_verdict"] == "pass", done.err


def test_a_primary_that_systemd_stops_rejoins_only_with_another_kill_mode(site):
    done = outlast("assess", str(site), "--only", "stale-node-boots-first", "--json", timeout_s=800)

    assert [bool(row["fails_with"]) for row in done.json["tested"]] == [True], done.err
    assert [row["fails_with"] for row in done.json["tested_with_fix"]] == [[]]
    assert "+KillMode=mixed" in done.out


def test_no_node_takes_over_when_the_monitor_is_lost_with_the_primary(site):
    config = (site / "mon" / CONFIG).read_text().replace("5432", "5000").replace("= mon\n", "= db1\n")
    unit = (site / "mon/etc/systemd/system/pgautofailover.service").read_text()
    shutil.move(site / "mon" / DATA, site / "db1/monitor")
    shutil.rmtree(site / "mon")
    (moved := site / "db1" / CONFIG.replace(DATA, "monitor")).parent.mkdir()
    moved.write_text(config.replace(DATA, "monitor"))
    (site / "db1/etc/systemd/system/monitor.service").write_text(unit.replace(DATA, "monitor"))
    edit(site / "db1/etc/systemd/system-preset/50-stack.preset", "enable", "enable monitor.service\nenable")
    edit(site / "hosts", "192.0.2.10 mon\n", "")
    for host in NODES:
        edit(site / host / CONFIG, "mon:5432", "db1:5000")

    assert duties(site, "tour-db1-to-db2")["db2", "takes over"] == "failed"


def test_the_monitor_gets_the_formation_and_the_units_keep_their_user(site):
    path = site / "pg_autoctl-settings.json"
    settings = json.loads(path.read_text())
    settings["formation"][0] |= {"nodename": "shop", "value": "0"}
    settings["nodes"][-1]["value"] = "90"
    path.write_text(json.dumps(settings))
    for host in (*NODES, "mon"):
        edit(site / host / "etc/systemd/system/pgautofailover.service", "User = postgres", "User = ha-admin")
    for host in NODES:
        edit(site / host / CONFIG, "formation = default", "formation = shop")
    query = (
        "SELECT string_agg(concat_ws(' ', formationid, number_sync_standbys, candidatepriority, current_user), ',' "
        "ORDER BY nodename) FROM pgautofailover.node JOIN pgautofailover.formation USING (formationid)"
    )
    expected = "shop 0 50 ha-admin,shop 0 50 ha-admin,shop 0 90 ha-admin"
    check = {"user": "ha-admin", "run": f'psql -Atc "{query}" pg_auto_failover | grep -x "{expected}"'}
    drill = {
        "name": "formation",
        "workload": {"append": {"rate": 20}},
        "duration": 25,
        "timeline": [
            {"at": 1, "action": "command", "on": "monitor", "params": check},
            {"at": 3, "action": "restart", "on": "db2"},
            {"at": 10, "action": "switchover", "on": "primary"},
        ],
        "checks": {"leader_changes": 1},
    }
    (file := site.parent / "drill.json").write_text(json.dumps(drill))

    done = outlast("drill", str(file), "--system", str(site), timeout_s=600)

    assert done.code == 0, done.out + done.err


@pytest.mark.parametrize("is_corrected", [False, True])
def test_the_first_node_follows_one_that_was_rewound_from_it_only_with_the_correction(site, is_corrected):
    write_generated_rules(site)
    if is_corrected:
        for name, content in corrected_files([str(site)], ["hba-copied-by-rewind"]).items():
            Path(name).write_bytes(content)
    settings = json.loads((path := site / "pg_autoctl-settings.json").read_text())
    settings["nodes"][-1]["value"] = "0"
    path.write_text(json.dumps(settings))
    drill = {
        "name": "there-and-back",
        "workload": {"append": {"rate": 20}},
        "duration": 75,
        "timeline": [
            {"at": 1, "action": "switchover", "on": "primary"},
            {"at": 20, "fault": "net_partition", "on": "db2", "heal": 25},
            {"at": 65, "action": "switchover", "on": "primary"},
        ],
    }
    (file := site.parent / "drill.json").write_text(json.dumps(drill))

    done = outlast("drill", str(file), "--system", str(site), timeout_s=600)

    assert done.code == (0 if is_corrected else 1), done.out + done.err
    assert ("no pg_hba.conf entry" in " ".join(done.out.split())) != is_corrected, done.out


def test_a_monitor_that_refuses_the_nodes_ends_the_start(site):
    edit(site / f"mon/{DATA}/pg_hba.conf", "host all all 192.0.2.0/24 trust\n", "")

    done = outlast("drill", "switchover", "--system", str(site), timeout_s=300)

    assert "mon keeps refusing pg_autoctl" in done.out + done.err
    assert done.code == 1
