"""On a user's own cluster, the tour does only what the cluster's file allows."""

from __future__ import annotations

from dataclasses import replace
from functools import cache
from types import SimpleNamespace

import pytest
from checkout import CHECKOUT

from outlast._internal.assess.attached import place
from outlast._internal.assess.attached.drills import on_lab
from outlast._internal.assess.attached.in_place import InPlace
from outlast._internal.assess.attached.reading import _as_deployed
from outlast._internal.assess.attached.tour import with_step
from outlast._internal.assess.place import ExcludedFailure
from outlast._internal.base.errors import UnavailableError
from outlast._internal.places.attached.refusals import check_tour_step
from outlast._internal.places.attached.spec import AttachedSpec

NAMES = {"db1": "a", "db2": "b", "db3": "c"}
CLIENTS = "host=192.0.2.100 port=5000"
UNITS = {program: program for program in ("patroni", "etcd", "haproxy", "keepalived", "pgbouncer")}
HOOK = {"inject": ["true"], "prove": ["true"], "heal": ["true"]}


@cache
def deployed():
    staging = SimpleNamespace(name="staging", clients=CLIENTS)
    return _as_deployed(CHECKOUT / "examples/patroni-keepalived", staging, SimpleNamespace(ignore=[]))


def cluster(*grants, shared=None, **keys):
    nodes = [{"name": name, "host": name, "api": f"http://{name}:8008"} for name in "abc"]
    hosts = [{"name": name, "units": UNITS} for name in "abc"]
    hosts[2]["shared"] = shared or {}
    usual = {"name": "staging", "manager": "patroni", "nodes": nodes, "hosts": hosts, "clients": CLIENTS}
    return SimpleNamespace(attached=AttachedSpec(**usual | keys, allow=["load", *grants]))


@pytest.fixture
def listed(monkeypatch):
    monkeypatch.setattr(place, "_obstacle", lambda *_: "")  # it needs the machines

    def listed(staging):
        deployment = SimpleNamespace(subject=SimpleNamespace(spec=deployed()), names=NAMES)
        in_place = InPlace("staging", deployment, None, {}, ("", ()))
        in_place.cluster, in_place._overwrites_leader_key = lambda: staging, False
        return {getattr(row, "failure", row).drill.name: row for row in in_place.failures(deployed())}

    return listed


def test_a_step_names_the_attached_hosts_wherever_the_primary_is(listed):
    failures = listed(cluster("faults=all", "rebuilds"))
    step = on_lab(failures["tour-a-to-b"].drill, NAMES, "a", "c").tour
    assert (step.primary, step.successor, step.diverges, step.is_cautious) == ("a", "b", True, True)
    assert {duty.host for duty in failures["tour-a-to-b"].duties} == set(step.carriers[0].hosts) == set("abc")
    assert failures["switchover"].covered_by == ("tour-a-to-b", "tour-b-to-c", "tour-c-to-a")
    assert failures["rolling-reboot"].covered_by == ()


def test_what_is_not_allowed_is_left_out_with_its_option(listed):
    failures = listed(cluster("switchover", "faults=host_power_off"))
    step = failures["tour-a-to-b"].drill.tour
    assert not step.diverges
    assert "--allow faults=net_partition --allow rebuilds" in step.divergence_obstacle
    assert "--allow faults=service_stop" in failures["tour-haproxy-under-a"].reason


def test_proxies_that_the_clients_bypass_are_not_credited(listed):
    failures = listed(cluster("faults=all", clients=""))
    assert failures["tour-a-to-b"].drill.tour.carriers == ()
    assert isinstance(failures["tour-keepalived-under-b"], ExcludedFailure)


def test_a_drill_file_is_refused_for_what_its_timeline_does_not_show(listed):
    everything = ("faults=all", "rebuilds")
    failures = listed(cluster(*everything))
    takeover, handover = failures["tour-a-to-b"], failures["tour-haproxy-under-a"]
    both = replace(takeover.drill, timeline=(replace(takeover.drill.timeline[0], on="a,b"),))
    for staging, failure, reason in [
        (cluster("faults=all"), takeover, "rebuilds has not been allowed"),
        (cluster("faults=service_stop"), handover, "switchover has not been allowed"),
        (
            cluster("faults=service_stop", "switchover"),
            with_step(handover, steering="synchronous"),
            "net_partition",
        ),
        (cluster(*everything, shared={"keepalived": "billing"}), handover, "what c may also run"),
        (cluster(*everything), with_step(takeover, move="failover"), "failover is not offered"),
        (cluster(*everything), with_step(handover, is_cautious=False), "is_cautious"),
        (cluster(*everything, hooks={"net_partition": HOOK}), takeover, "your hook"),
        (cluster(*everything), with_step(replace(takeover, drill=both), kind="loss"), "one named host"),
    ]:
        with pytest.raises(UnavailableError, match=reason):
            check_tour_step(staging, on_lab(failure.drill, NAMES, "", ""))
