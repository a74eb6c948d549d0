"""Drills on the real CloudNativePG. The operator's own status is the judge of what happened."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from claims import CLOUDNATIVE_CLAIMS, Claim
from kubernetes.api import wait
from kubernetes.cloudnative_database import CloudNativeDatabase
from kubernetes.cluster import Cluster
from kubernetes.documented_role import documented_user
from kubernetes.power_switch import add_power_switch
from program import outlast
from ruamel.yaml import YAML
from verdicts import assert_sound

from kubernetes import cloudnative, traces

pytestmark = pytest.mark.timeout(1200)

FAULTS = "pod_delete,pod_evict,node_drain,net_partition,process_pause,host_power_off"
EVERYTHING = ("--allow", "load", "--allow", "switchover", "--allow", f"faults={FAULTS}")


@pytest.fixture(scope="module")
def _deployed(cloudnative_cluster: Cluster) -> Iterator[CloudNativeDatabase]:
    database = CloudNativeDatabase(cloudnative_cluster)
    yield database
    database.remove()


@pytest.fixture
def shop(
    _deployed: CloudNativeDatabase, cloudnative_admin: Cluster, monkeypatch: pytest.MonkeyPatch
) -> Iterator[CloudNativeDatabase]:
    """A database with the operator's defaults, seen by a user who has only the roles of the guide."""
    _deployed.deploy()
    wait(lambda: not _deployed.sql("SHOW synchronous_standby_names"), "asynchronous replication")
    monkeypatch.setenv("KUBECONFIG", str(documented_user(_deployed.api, "documented")))
    yield _deployed
    _deployed.wait_until_healthy()
    assert traces.objects(_deployed) + traces.in_pods(_deployed) + traces.in_database(_deployed) == []


def attach(shop: CloudNativeDatabase) -> str:
    """Allow everything, even a drain beside the session's Patroni, and return the command's output."""
    found = outlast("attach", shop.url)
    assert found.code == 0, found
    yaml, file, primary = YAML(), Path("shop.yaml"), str(shop.primary())
    document = yaml.load(file)
    document["kubernetes"]["drain_may_affect"] = ["db/orders"]
    yaml.dump(document, file)
    add_power_switch(file, shop.cluster, primary, shop.node_of(primary))
    allowed = outlast("attach", str(file), *EVERYTHING)
    assert allowed.code == 0, allowed
    return allowed.out


def sound_drill(name: str, *options: str) -> dict[str, Any]:
    done = outlast("drill", name, "--lab", "shop", "--json", *options, timeout_s=500)
    assert done.out and "checks" in done.json, done
    assert_sound(done.json["checks"])
    return done.json


def uids(shop: CloudNativeDatabase) -> dict[str, str]:
    return {name: pod["metadata"]["uid"] for name, pod in shop.pods().items()}


def test_the_documented_role_suffices_from_attach_to_detach(shop: CloudNativeDatabase) -> None:
    attach(shop)
    primary, before = shop.primary(), uids(shop)
    doctor = outlast("doctor", "--lab", "shop")
    assert doctor.code == 0 and f"{primary} accepts writes" in doctor.out, doctor
    assert sound_drill("switchover")["acked_lost"] == 0
    assert shop.primary() != primary and uids(shop) == before
    status = outlast("status", "--lab", "shop")
    assert [shop.primary(), "primary"] in [line.split()[:2] for line in status.out.splitlines()], status
    assert outlast("detach", "shop").code == 0


def test_without_a_smart_shutdown_a_deleted_primary_is_replaced_at_once(shop: CloudNativeDatabase) -> None:
    shop.deploy(smartShutdownTimeout=0)
    attach(shop)
    primary, before = shop.primary(), uids(shop)
    assert sound_drill("pod-delete")["connect_outage_s"] < 60
    assert shop.primary() != primary
    assert [name for name, uid in uids(shop).items() if uid != before[name]] == [primary]


@pytest.mark.slow
def test_the_operators_budget_lets_only_a_standby_be_evicted(shop: CloudNativeDatabase) -> None:
    shop.deploy(smartShutdownTimeout=0)
    attach(shop)
    primary, before = shop.primary(), uids(shop)
    refused = outlast("drill", "pod-evict", "--lab", "shop")
    assert refused.code == 64 and "the PodDisruptionBudget shop-primary refused" in refused.err, refused
    assert uids(shop) == before
    sound_drill("pod-evict", "--set", "timeline.0.on=one-standby", "--set", "until=recovered")
    (evicted,) = [name for name, uid in uids(shop).items() if uid != before[name]]
    assert evicted != primary == shop.primary()


@pytest.mark.slow
@pytest.mark.parametrize("name", ["node-drain", "pod-delete-forced"])
def test_a_standby_takes_over(shop: CloudNativeDatabase, name: str) -> None:
    shop.deploy(smartShutdownTimeout=0, postgresql={"synchronous": {"method": "any", "number": 1}})
    wait(lambda: shop.sql("SHOW synchronous_standby_names"), "synchronous replication")
    assert "sync: quorum, 1 synchronous standby, strict," in attach(shop)
    primary = shop.primary()
    assert sound_drill(name)["acked_lost"] == 0
    assert shop.primary() != primary


@pytest.mark.slow
@pytest.mark.parametrize("claim", CLOUDNATIVE_CLAIMS, ids=lambda claim: claim.words.split()[1])
def test_each_row_of_the_track_record_reproduces(shop: CloudNativeDatabase, claim: Claim) -> None:
    primary = str(shop.primary())
    cloudnative.move_from(shop.cluster, shop.node_of(primary))
    attach(shop)
    done = outlast(*claim.words.split(), "--json", timeout_s=claim.took_s)
    assert done.code == claim.code, done.out or done.err
    assert claim.holds(done.json), done.out
    assert shop.primary() != primary
