"""A correction that changes how a cluster fails over gives the list of failures no new finding."""

import pytest
from advised_clusters import EACH_CORRECTION, change, findings, follow, write_cluster
from program import outlast
from skips import needs

from outlast._internal.assess.experiment import experiment_of
from outlast._internal.assess.reading.run import read_outcome
from outlast._internal.base.config import load_cluster
from outlast._internal.base.config.writing import written_drill
from outlast._internal.experiments.campaigns.outcome import RunEnd
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.places.as_written.section import facts_of
from outlast._internal.results.history.assessment import FindingKind

pytestmark = [
    pytest.mark.lab,
    pytest.mark.slow,
    pytest.mark.timeout(1200),
    needs("haproxy", "repmgr", "pgpool", "sshd", "ping", "arping"),
]
FAILURES = ("standby-power-off", "primary-power-off", "primary-partition", "network-blip")


def run_failure(directory, name, rto_s=None):
    """Run one failure of a cluster's list as an assessment does, and return the outcome."""
    spec = load_cluster(str(directory))
    failure = next(failure for failure in system(spec.system).failures(spec) if failure.drill.name == name)
    experiment = experiment_of(failure, spec, rto_s)
    drill = directory.with_suffix(".yaml")
    drill.write_text(written_drill(experiment.drill, spec))
    done = outlast("drill", str(drill), "--system", str(directory), "--json", timeout_s=500)
    outcome = read_outcome(RunEnd(done.code, done.json), experiment, 0, None)
    assert not outcome.gap, done.err
    print(directory.name, outcome.outage_s, outcome.acked_lost, outcome.two_writers_s, outcome.store)
    return outcome


@pytest.mark.parametrize("failure", FAILURES)
@pytest.mark.parametrize(
    ("manager", "topology", "rule", "given"), EACH_CORRECTION.values(), ids=list(EACH_CORRECTION)
)
def test_a_correction_causes_no_new_finding(tmp_path, manager, topology, rule, given, failure):
    corrected = write_cluster(tmp_path / "corrected", manager, topology, given)
    follow(corrected, rule)
    # With a stated RTO, writes that wait for a lost node are a finding, even if the settings intend that.
    rto_s = facts_of(load_cluster(str(corrected)))["outage_s"]

    after = run_failure(corrected, failure, rto_s)

    if after.found:
        before = run_failure(write_cluster(tmp_path / "before", manager, topology, given), failure, rto_s)
        new = after.found.keys() - before.found.keys() - before.open_kinds
        assert not new, [after.found[kind].summary for kind in new]


def test_the_advised_consensus_still_lets_a_hasty_standby_replace_a_crashed_primary(tmp_path):
    cluster = write_cluster(tmp_path / "hasty", "repmgr", "witness", {"reconnect_attempts": "1"})
    follow(cluster, "repmgr-no-consensus")

    assert run_failure(cluster, "postgres-kill").failed_over


@pytest.mark.parametrize("topology", ["witness", "three"])
def test_the_advised_fence_prevents_a_split_brain(tmp_path, topology):
    cluster = write_cluster(tmp_path / "fenced", "repmgr", topology)
    follow(cluster, "repmgr-no-fencing")

    outcome = run_failure(cluster, "primary-partition")

    assert outcome.failed_over
    assert outcome.found.keys() <= {FindingKind.LOST_WRITES}, outcome.found


@pytest.mark.parametrize("failure", ["standby-power-off", "primary-power-off"])
def test_strict_mode_on_two_nodes_has_the_cost_that_the_review_states(tmp_path, failure):
    cluster = write_cluster(tmp_path / "strict", "patroni", "two", {"synchronous_mode": "true"})
    assert "losing either stops writes" in findings(cluster)["patroni-not-strict"].cost
    change(cluster, {"synchronous_mode_strict": "true"})

    outcome = run_failure(cluster, failure, rto_s=35)

    assert outcome.found.keys() == {FindingKind.SLOW_RECOVERY}
    assert not outcome.outage_ended
