"""The state of a cluster's features, such as WAL archiving and read ports, before, during and after the faults."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from outlast._internal.results.history.duties import ARCHIVES, Duty, DutyKind

STILL_WORKS: Final = "still_works"
"""The name of the check that compares the features before and after the faults. Its limit has the same name."""
ALREADY_BROKEN: Final = "already_broken"
"""A key in the evidence of the ``still_works`` check. It records whether a feature was broken before the faults."""
LEVEL: Final = "level"
"""A key in the same evidence. It holds the ``level`` to which a feature fell."""
RESTORED: Final = "restored"
"""A key in the same evidence. It records whether that feature worked again at the end of the run."""
SETTING: Final = "setting"
"""A key in the same evidence. It holds the name and the value of a parameter that weakened the commits."""
UNLOADED: Final = "unloaded"
"""A key in the same evidence. It is true if the weakness is only in a file, and awaits a reload."""
STATED_DURABILITY: Final = "the durability that Patroni's files ask for"
"""The name of a feature that can be lost only in that way."""
REQUIRED_STANDBY: Final = "the standby that pg_auto_failover requires for each commit"
"""The name of a feature that is lost when number-sync-standbys becomes 0."""
NOT_COUNTED: Final = "not_counted"
"""A key in the evidence of a pass. It marks a time in which a feature was weaker for a good reason."""
WITHOUT_STANDBY: Final = "without_standby"
"""A key in the same evidence. It is set if the feature lapsed while the faults left no standby."""


class FeatureKind(StrEnum):
    """A kind of cluster feature that a run observes.

    The cluster's own standbys are not listed, because the recovery check covers them.
    """

    SYNCHRONOUS = "synchronous"
    READ_PORT = "read-port"
    PORT = "port"
    DATABASE = "database"
    LOGIN = "login"
    ARCHIVING = "archiving"
    LOGICAL_SLOT = "logical-slot"
    PHYSICAL_SLOT = "physical-slot"
    CONSUMER = "consumer"


SLOT_KINDS: Final = (FeatureKind.LOGICAL_SLOT, FeatureKind.PHYSICAL_SLOT)
_MUST_WORK: Final = {
    FeatureKind.SYNCHRONOUS: DutyKind.SYNCHRONOUS,
    FeatureKind.READ_PORT: DutyKind.PORT,
    FeatureKind.PORT: DutyKind.PORT,
    FeatureKind.DATABASE: DutyKind.DATABASE,
    FeatureKind.LOGIN: DutyKind.LOGIN,
    FeatureKind.CONSUMER: DutyKind.CONSUMER,
}


def feature_name(kind: FeatureKind, subject: str) -> str:
    """Return the name of a port, a database, a login or a slot, such as "the logical slot orders"."""
    return f"the {kind.replace('-', ' ')} {subject}"


def entry_name(kind: FeatureKind, subject: str) -> str:
    """Return the name by which ``--accept`` takes a port, a database or a login. A port's name has no address."""
    if kind in (FeatureKind.PORT, FeatureKind.READ_PORT):
        return f"{FeatureKind.PORT}-{subject.rpartition(':')[2]}"
    return f"{kind}-{subject}"


def is_entry_name(name: str) -> bool:
    """Return whether a name has the form that ``entry_name`` returns."""
    return name.partition("-")[0] in (FeatureKind.PORT, FeatureKind.DATABASE, FeatureKind.LOGIN)


def duty_of(kind: FeatureKind, name: str) -> Duty:
    """Return a feature's duty in the matrix of hosts and duties."""
    if kind is FeatureKind.ARCHIVING:
        return ARCHIVES
    if kind in SLOT_KINDS:
        return Duty(DutyKind.SLOT, name.removeprefix(feature_name(kind, "")))
    return Duty(_MUST_WORK[kind], name.removeprefix("the "))


@dataclass(frozen=True, slots=True)
class FeatureState:
    """The observed state of one cluster feature at one moment.

    Attributes:
        name: A noun phrase that identifies the feature, such as "the logical slot orders".
        level: 0 if the feature does not work, and otherwise 1. For synchronous replication, the level is the
            number of standbys that confirm each commit. For a consumer, it is the number of its connections.
        detail: What was observed, as a clause.
        advice: What the user should check if the feature stops working.
        level_max: The highest level that the remaining standbys allow, or None if the level does not depend on
            standbys.
        needs: The members that the feature depends on. If the drill takes one away for good, the feature is not
            required to work.
        node: For a feature that is configured on each node separately, the primary on which it was confirmed to
            work or to fail. Otherwise "".
        position: For a managed logical slot that has no consumer, the slot's WAL position, which must not move
            because nothing reads from the slot. Otherwise "".
        is_required: Whether the user's files promise this broken feature, and no limit of the lab explains its state.
        lab_limit: What the lab lacks to use this broken port, database or login, or "".
        sources: For a named consumer, the node of each of its connections.
        evidence: What a query returned about a working feature, if that adds to ``detail``.
        is_assumed: Whether the feature shows no error, but was not seen to work either. That proves no duty.
        is_inconclusive: Whether it is broken, and both the user's files and the lab may be why. That prevents a pass.
    """

    kind: FeatureKind
    name: str
    level: int
    detail: str = ""
    advice: str = ""
    level_max: int | None = None
    needs: tuple[str, ...] = ()
    node: str = ""
    position: str = ""
    is_required: bool = False
    lab_limit: str = ""
    sources: tuple[str, ...] = ()
    evidence: str = ""
    is_assumed: bool = False
    is_inconclusive: bool = False


@dataclass(frozen=True, slots=True)
class FeatureRecord:
    """A run's observations of the cluster's features, before, during and after the faults.

    Attributes:
        after: The last state of each feature that worked before the faults.
        gone: The members that were removed, or that have a fault that is never healed.
        destroyed: The kinds of feature that one of the faults destroys on purpose.
        trouble: Why the features could not be observed, or "".
        lapses: The features that were broken for part of the run: while a particular node was the primary, or
            throughout a fault. The ``detail`` of each state starts by saying when the feature did not work.
    """

    before: tuple[FeatureState, ...] = ()
    after: tuple[FeatureState, ...] = ()
    gone: tuple[str, ...] = ()
    destroyed: tuple[FeatureKind, ...] = ()
    trouble: str = ""
    lapses: tuple[FeatureState, ...] = ()

    @property
    def lost(self) -> list[FeatureState]:
        """The last state of each feature that got worse, except for the features in ``taken_away``."""
        return [state for state in self._worse() if not self._is_taken_away(state)]

    @property
    def taken_away(self) -> list[FeatureState]:
        """The last state of each feature that got worse because the drill destroyed it or removed a member it needs."""
        return [state for state in self._worse() if self._is_taken_away(state)]

    def _worse(self) -> Iterator[FeatureState]:
        levels = {state.name: state.level for state in self.before}
        for state in self.after:
            if state.level < levels[state.name]:
                yield state

    def _is_taken_away(self, state: FeatureState) -> bool:
        lacks_standbys = state.level_max is not None and state.level >= state.level_max
        return lacks_standbys or state.kind in self.destroyed or not set(self.gone).isdisjoint(state.needs)
