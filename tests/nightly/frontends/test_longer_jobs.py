"""The jobs that take too long for CI, from the command line."""

import pytest
from tests.ci.frontends.test_main_jobs import report_of
from verdicts import assert_sound

pytestmark = [pytest.mark.lab, pytest.mark.timeout(900)]


@pytest.mark.parametrize(
    "command",
    [
        "chaos random-node --duration 24 --seed 7 --profile fast --set ports={}",
        "suite raft-recovery --only raft-crash-recovery",
    ],
)
def test_random_faults_and_crash_recovery_pass(command, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert_sound([check for run in report_of(command)["drills"] for check in run["checks"]])


@pytest.mark.alone
def test_a_soak_moves_the_primary_through_all_six_nodes_and_they_agree(tmp_path):
    times = "--duration 70 --failover-interval 12 --validation-interval 20"
    (run,) = report_of(f"soak {times} --profile fast --set ports={{}} --log-dir {tmp_path}")["drills"]
    assert_sound(run["checks"])
    assert [failover["done"] for failover in run["soak"]["failovers"]] == [True] * 5
    promoted = {change["node"] for change in run["transitions"] if change["role"] == "primary"}
    assert promoted == {f"pg-node-{number}" for number in range(1, 7)}
    assert "All nodes consistent" in "".join(path.read_text() for path in tmp_path.glob("*.*"))


@pytest.mark.alone
def test_a_short_assessment_tests_every_standard_failure():
    result = report_of("assess streaming --profile fast --set sync=strict --rto 60s --accept-differences")
    assert (result["verdict"], result["ended"]) == ("pass", "complete"), result
    assert [one["acked_lost"] for one in result["tested"]] == [0] * 9
