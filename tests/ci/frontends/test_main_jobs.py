"""What Outlast is mainly used for, from the command line. test_balancers.py covers the cluster manager."""

import pytest
from program import outlast
from skips import needs
from verdicts import assert_sound

pytestmark = [pytest.mark.lab, pytest.mark.timeout(900)]


def report_of(command, *more):
    done = outlast(*command.split(), *more, "--json", timeout_s=800)
    assert "verdict" in done.json, done.out + done.err
    assert outlast("ls", "labs", "--json").json == {"labs": []}
    return done.json


@pytest.mark.parametrize(
    "system",
    [
        "streaming",
        pytest.param("repmgr --profile fast", marks=needs("repmgr")),
        pytest.param("pgpool", marks=needs("pgpool")),
    ],
)
def test_each_manager_survives_the_loss_of_its_primary(system):
    """Patroni's failover is in tests/quick/drill/smoke."""
    light = "--set workload.append.rate=10/s --set workload.append.clients=2 --set duration=180 --set until=recovered"
    run = report_of(f"drill primary-power-off --system {system} {light}")
    assert_sound(run["checks"])
    promoted = {one["node"] for one in run["transitions"] if one["role"] == "primary"}
    assert (run["acked_lost"], run["replicas_equal"]) == (0, True) and len(promoted) > 1


@pytest.mark.alone
@needs("pg_autoctl")
def test_pg_auto_failover_keeps_the_clinics_data_through_a_failover():
    run = report_of(
        "drill primary-power-off --system pg_auto_failover --profile fast",
        "--set=workload={healthcare: {rate: 20/s}}",
    )
    assert_sound(run["checks"])
    assert (run["acked_lost"], run["replicas_equal"]) == (0, True) and run["outage_s"] > 1


@pytest.mark.parametrize(
    "command",
    [
        "suite replication --system patroni-3dcs --profile fast --set ports={}",
        "suite raft-failure --only raft-leader-kill",
    ],
)
def test_the_suites_of_patroni_and_raftlog_pass(command, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert_sound([check for run in report_of(command)["drills"] for check in run["checks"]])
