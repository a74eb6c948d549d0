"""The list of failures and the remedies follow from a Cluster's settings."""

import pytest

from outlast._internal.assess.kubernetes.failures import FailureList
from outlast._internal.lab.interfaces.assessment import ObservedSymptom
from outlast._internal.places.kubernetes.cloudnative.remedies import remedies
from outlast._internal.places.kubernetes.cloudnative.settings import (
    ClusterSettings,
    stated_settings,
    with_fix,
)
from outlast._internal.places.kubernetes.operators.cloudnative import expected_outage_s
from outlast._internal.results.history.assessment import FindingKind

SYNC = "spec.postgresql.synchronous"
ANY_ONE = {"synchronous": {"method": "any", "number": 1}}


def settings_of(**spec):
    return ClusterSettings(stated=stated_settings({"spec": {"instances": 3, **spec}}))


def failures_of(settings):
    listed = FailureList.of_cloudnative(settings.as_cluster("shop")).failures()
    return {failure.drill.name: failure for failure in listed}


def offered(kind, failure, causes=(), **spec):
    settings = settings_of(**spec)
    symptom = ObservedSymptom(kind=kind, drill=failures_of(settings)[failure].drill, causes=causes)
    return [remedy.settings for remedy in remedies(settings, symptom)]


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ({}, {f"{SYNC}.method": "any", f"{SYNC}.number": 1}),
        ({"instances": 2}, {f"{SYNC}.method": "any", f"{SYNC}.number": 1, "spec.instances": 3}),
        (
            {"minSyncReplicas": 1, "maxSyncReplicas": 1},
            {
                f"{SYNC}.method": "any",
                f"{SYNC}.number": 1,
                "spec.minSyncReplicas": 0,
                "spec.maxSyncReplicas": 0,
            },
        ),
        (
            {"postgresql": {"synchronous": {"method": "any", "number": 1, "dataDurability": "preferred"}}},
            {f"{SYNC}.dataDurability": "required"},
        ),
        (
            {"postgresql": {**ANY_ONE, "parameters": {"synchronous_commit": "local"}}},
            {"spec.postgresql.parameters.synchronous_commit": "on"},
        ),
    ],
)
def test_lost_writes_get_synchronous_replication_that_one_lost_instance_does_not_block(spec, expected):
    assert offered(FindingKind.LOST_WRITES, "primary-partition", **spec) == [expected]


def test_a_cluster_that_has_every_remedy_is_offered_none():
    assert (
        offered(FindingKind.TWO_WRITERS, "primary-partition", postgresql=ANY_ONE, smartShutdownTimeout=0)
        == []
    )


def test_the_smart_shutdown_is_shortened_only_where_it_was_the_cause():
    kind = FindingKind.SLOW_RECOVERY
    assert offered(kind, "pod-delete", ("smart-shutdown",)) == [{"spec.smartShutdownTimeout": 0}]
    assert offered(kind, "node-lost", ("node-marked-lost",)) == []


def test_commits_that_wait_for_the_only_standby_get_a_third_instance():
    found = offered(FindingKind.SLOW_RECOVERY, "standby-partition", instances=2, postgresql=ANY_ONE)
    assert found == [{"spec.instances": 3}]


def test_a_fix_that_adds_instances_adds_the_failures_of_a_standby():
    single = settings_of(instances=1).as_cluster("shop")
    fixed = ClusterSettings.of(with_fix(single, {"spec.instances": 3}))
    added = failures_of(fixed).keys() - failures_of(ClusterSettings.of(single)).keys()
    assert added == {"standby-evict", "standby-partition", "switchover", "primary-partition", "node-drain"}


def test_a_supervised_update_is_listed_as_not_tested():
    settings = settings_of(primaryUpdateStrategy="supervised")
    assert "rolling-update" not in failures_of(settings)
    untested = FailureList.of_cloudnative(settings.as_cluster("shop")).untested()
    assert any("supervised" in item.reason for item in untested)


@pytest.mark.parametrize(
    ("spec", "extra_s"), [({}, 180), ({"smartShutdownTimeout": 15}, 15), ({"stopDelay": 60}, 0)]
)
def test_the_default_limit_of_a_deletion_includes_the_smart_shutdown_that_the_operator_uses(spec, extra_s):
    assert failures_of(settings_of(**spec))["pod-delete"].extra_outage_s == extra_s


def test_the_workload_of_a_deletion_can_outlast_the_shutdown_and_the_failover():
    settings = settings_of(smartShutdownTimeout=120)
    drill = failures_of(settings)["pod-delete"].drill
    assert drill.until == "recovered"
    assert drill.duration_s > 120 + settings.times.stopped_primary_s


@pytest.mark.parametrize(
    ("spec", "outage_s", "liveness_s"),
    [
        ({}, 210, 40),
        ({"smartShutdownTimeout": 0, "failoverDelay": 7}, 122, 40),
        ({"stopDelay": 180}, 115, 40),
        ({"stopDelay": 0, "livenessProbeTimeout": 31}, 210, 50),
        ({"probes": {"liveness": {"periodSeconds": 20}}}, 210, 80),
    ],
)
def test_drills_and_assessments_take_the_same_times_from_a_cluster(spec, outage_s, liveness_s):
    times = ClusterSettings(stated=stated_settings({"spec": spec})).times
    assert (expected_outage_s(spec), times.longest_s, times.liveness_s) == (outage_s, outage_s, liveness_s)
