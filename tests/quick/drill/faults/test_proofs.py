"""Signals and partitions have one proof, whichever place has observed them."""

import pytest

from outlast._internal.base.errors import HostError
from outlast._internal.drill.faults.network.net_partition import Hosts
from outlast._internal.drill.faults.proofs import SignalledProcesses, require_links, require_one_instance
from outlast._internal.places.as_written.running.faults import with_whole_dcs
from outlast._internal.results.history.history import Ending


@pytest.mark.parametrize(
    ("pauses", "states", "took_effect", "ending"),
    [
        (True, {10: "T", 11: "T"}, True, None),
        (True, {10: "T"}, True, None),
        (True, {10: "T", 11: "T", 12: "S"}, True, None),
        (True, {10: "T", 11: "S"}, False, Ending.LEAKED),
        (True, {10: "T", 11: "D"}, False, None),
        (True, {}, False, Ending.RECOVERED),
        (True, {20: "S"}, False, Ending.RECOVERED),
        (False, {}, True, None),
        (False, {20: "S"}, True, Ending.RECOVERED),
        (False, {10: "T"}, False, None),
    ],
)
def test_a_signal_is_judged_by_the_states_of_its_processes(pauses, states, took_effect, ending):
    signalled = SignalledProcesses("postgres", "db1", [10, 11], states, pauses)
    end = signalled.end()
    assert (signalled.effect().bit, end and end.ending) == (took_effect, ending)


def test_a_second_instance_of_a_program_is_refused():
    require_one_instance("patroni", "db1", [(10, "S", 1), (11, "S", 10)])
    with pytest.raises(HostError, match="found 2"):
        require_one_instance("patroni", "db1", [(10, "S", 1), (11, "S", 1)])


def test_a_partition_needs_a_working_link_to_a_peer_and_to_the_dcs():
    require_links("db1", ["db2", "e1"], ["e1", "e2"])
    with pytest.raises(HostError, match="cannot connect to e1"):
        require_links("db1", ["db2"], ["e1"])
    with pytest.raises(HostError, match="even before the fault"):
        require_links("db1", [])


def test_only_patroni_is_its_own_dcs_and_that_includes_hosts_without_a_database():
    hosts = Hosts(("db1", "db2"), (), ("arbiter",), ("client-1",))
    assert with_whole_dcs(hosts, {"db1": ["patroni"]}).peers("dcs-only") == ("db1", "db2", "arbiter")
    assert with_whole_dcs(hosts, {"db1": ["repmgrd"]}).peers("dcs-only") == ()
