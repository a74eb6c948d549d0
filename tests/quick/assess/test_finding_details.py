"""What the reading of a cluster's run says about its outage, its failover and its scripts."""

from dataclasses import replace
from functools import cache

import pytest
from scripted_labs import Happening, report_of

from outlast._internal.assess.experiment import Experiment
from outlast._internal.assess.reading.run import read_outcome
from outlast._internal.assess.reading.scripts import add_script_lines
from outlast._internal.assess.reading.shown_run import ShownRun
from outlast._internal.base.config import load_cluster
from outlast._internal.base.config.loader import stored_drill
from outlast._internal.experiments.campaigns.outcome import RunEnd
from outlast._internal.lab.interfaces.assessment import FailureMode
from outlast._internal.results.history.assessment import FindingKind
from outlast._internal.results.history.scripts import TracedCall, TracedStep
from outlast._internal.results.report.run_report import FaultReport

SLOW = FindingKind.SLOW_RECOVERY
FAULT = FaultReport("host_power_off", ("db1",), {}, 2.0, 2.0, 60.0, True, "", (), 2.0, 60.0)


@cache
def experiment():
    document = {"workload": {"append": {}}, "checks": {"acked_lost": 0, "outage_s": 10}}
    mode = FailureMode(drill=stored_drill(document, "switchover"))
    return Experiment(mode, load_cluster("patroni"), mode.drill, 10, 10)


def report(*primaries, **happening):
    roles = [{"at_s": 0.0, "node": node, "source": "node", "role": "primary"} for node in primaries]
    return {**report_of(experiment().drill, Happening(**happening)).document, "transitions": roles}


def test_an_outage_is_summarised_with_its_length_and_the_allowance():
    outcome = read_outcome(RunEnd(1, report(outage_s=20)), replace(experiment(), allowance_s=2), 1)
    assert outcome.found[SLOW].summary.startswith("Writes stopped for 20.0 s, and up to 2 s more if")


def test_a_run_that_did_not_start_has_no_failing_archiver():
    outcome = read_outcome(RunEnd(1, {"error": {"message": "etcd did not start"}}), experiment(), 1)
    assert (outcome.gap, outcome.archiver_error) == ("etcd did not start", "")


@pytest.mark.parametrize(("healed_s", "is_unaided"), [(None, False), (21, False), (22, False), (23, True)])
def test_a_recovery_is_unaided_only_if_it_came_before_a_healing(healed_s, is_unaided):
    run = ShownRun.from_document(report(outage_s=20))
    assert replace(run, faults=(replace(FAULT, healed_s=healed_s),)).has_recovered_unaided is is_unaided


@pytest.mark.parametrize(
    ("primaries", "kind"), [(["db1"], FindingKind.NO_REJOIN), ([], FindingKind.NO_FAILOVER)]
)
def test_a_failed_recovery_is_a_finding(primaries, kind):
    document = report(*primaries) | {"replicas_equal": None}
    checks = [check for check in document["checks"] if check["name"] != "recovery"]
    document["checks"] = [*checks, {"name": "recovery", "verdict": "fail", "summary": "db2 is down"}]
    assert list(read_outcome(RunEnd(1, document), experiment(), 1).found) == [kind]


def test_after_a_failover_only_the_successors_slow_script_explains_the_outage():
    document = report("db1", "db2", outage_s=40)
    sleep = TracedStep(2, "sleep 30", 5.0, duration_s=30.0)
    calls = tuple(TracedCall(host, f"/etc/{host}.sh", (), 5.0, 35.0, 0, (sleep,)) for host in ("db1", "db2"))
    fault = replace(FAULT, fault="net_partition")
    run = replace(ShownRun.from_document(document), faults=(fault,), scripts=calls)
    outcome = add_script_lines(read_outcome(RunEnd(1, document), experiment(), 1), run)
    assert [line.path for line in outcome.found[SLOW].script_lines] == ["/etc/db2.sh"]
