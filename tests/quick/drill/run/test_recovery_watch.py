"""When observations show recovery, and every way in which they do not yet."""

from __future__ import annotations

from dataclasses import replace

from outlast._internal.drill.run.recovery_watch import unsettled
from outlast._internal.results.history.history import FaultRecord, NodeObservation
from outlast._internal.results.report.load_end import LOAD_END, LoadEnd

TICK_NS = 100_000_000
REACTION_S = 20.0
FAULT = FaultRecord(
    "host_power_off", ("a",), 10 * TICK_NS, 10 * TICK_NS, 10 * TICK_NS, 50 * TICK_NS, True, ""
)


def shown(node: str, role: str, timeline: int, ticks: range, lsn: int | None = None) -> list[NodeObservation]:
    """Return a sample for each tick. The position moves with the ticks unless lsn holds it."""
    return [NodeObservation(tick * TICK_NS, node, "node", role, timeline, lsn or tick) for tick in ticks]


def missing(*nodes: list[NodeObservation], fault: FaultRecord = FAULT) -> str:
    observations = sorted((seen for node in nodes for seen in node), key=lambda seen: seen.at_ns)
    return unsettled([fault], observations, REACTION_S, observations[-1].at_ns)


def failover(until: int) -> list[NodeObservation]:
    """Return a failover from a to b, with a still away at tick 60."""
    return [
        *shown("a", "primary", 1, range(10)),
        *shown("a", "", 0, range(10, 60)),
        *shown("b", "standby", 1, range(45)),
        *shown("b", "primary", 2, range(45, until)),
    ]


def test_an_old_primary_that_has_followed_for_a_second_has_recovered() -> None:
    assert missing(failover(75), shown("a", "standby", 2, range(60, 75))) == ""


def test_less_than_a_second_of_following_is_not_enough() -> None:
    assert "just changed" in missing(failover(66), shown("a", "standby", 2, range(60, 66)))


def test_a_fault_that_is_not_healed_has_no_recovery() -> None:
    back = shown("a", "standby", 2, range(60, 75))
    assert "not healed" in missing(failover(75), back, fault=replace(FAULT, healed_ns=None))


def test_an_old_primary_that_is_still_a_primary_has_not_rejoined() -> None:
    assert missing(failover(90), shown("a", "primary", 1, range(60, 90))) == "a had not rejoined"


def test_a_standby_that_receives_nothing_has_not_rejoined() -> None:
    assert missing(failover(90), shown("a", "standby", 2, range(60, 90), lsn=50)) == "a had not rejoined"


def test_a_second_outage_after_the_rejoin_starts_the_wait_again() -> None:
    assert "b" in missing(
        failover(68), shown("a", "standby", 2, range(60, 90)), shown("b", "", 0, range(68, 90))
    )


def test_without_a_failover_the_cluster_is_watched_for_as_long_as_it_may_take_to_react() -> None:
    def calm(until: int) -> str:
        return missing(shown("a", "primary", 1, range(until)), shown("b", "standby", 1, range(until)))

    assert "20 s to react" in calm(200)
    assert calm(215) == ""


def test_the_end_of_the_load_is_stored_with_its_reason() -> None:
    early, late = LoadEnd("recovered", 28.14, 45.0), LoadEnd("duration", 45.0, 45.0, "a had not rejoined")
    assert [LoadEnd.stored({LOAD_END: end.to_document()}) for end in (early, late)] == [early, late]
    assert early.summary == "ended at 28.1 s of at most 45 s, once the cluster had recovered"
    assert late.summary.endswith("before recovery was confirmed: a had not rejoined")
    assert LoadEnd.stored({}) is None
