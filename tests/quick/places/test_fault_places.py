"""The table of faults by place agrees with the implementations, and keeps the safety rules."""

from outlast._internal.drill.faults.registry import FAULTS, fault
from outlast._internal.places.attached.containers.faults import CONTAINER_FAULTS
from outlast._internal.places.fault_places import (
    OFFERS,
    FaultCondition,
    FaultPlace,
    faults_at,
    faults_with,
    offer_of,
)
from outlast._internal.places.kubernetes import fault_table


def test_every_offered_fault_is_implemented_in_its_place():
    assert set(OFFERS) <= set(FAULTS)
    assert set(faults_at(FaultPlace.COMPOSE)) == set(CONTAINER_FAULTS)
    assert set(faults_at(FaultPlace.KUBERNETES)) == {*fault_table.FAULTS, "backend_terminate"}


def test_only_these_faults_run_on_the_users_hosts():
    safe = {"host_frozen", "host_power_off", "host_shutdown", "net_partition"}
    safe |= {"process_kill", "process_pause", "service_stop"}
    assert set(faults_at(FaultPlace.IN_PLACE)) == safe
    assert set(faults_at(FaultPlace.HOSTS)) == safe | {"backend_terminate", "net_blackhole"}


def test_a_fault_that_disrupts_other_applications_must_be_named():
    wide = {"kubelet_partition", "node_partition", "operator_stop"}
    assert set(faults_with(FaultCondition.BY_NAME)) == wide
    assert set(faults_with(FaultCondition.BEYOND_NAMESPACE)) == wide | {"node_drain"}


def test_a_fault_without_a_row_stays_in_labs():
    assert offer_of(fault("net_delay")).places == (FaultPlace.LAB, FaultPlace.AS_WRITTEN)
    for name in ("bit_flip", "cert_expired", "major_upgrade"):
        assert offer_of(fault(name)).places == (FaultPlace.LAB,)
