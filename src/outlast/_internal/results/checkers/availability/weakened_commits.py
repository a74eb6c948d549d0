"""Finds the periods in which a cluster's commits were less safe than at the start of the run."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import groupby, pairwise
from typing import Final, NamedTuple

from outlast._internal.base.clock import seconds_between
from outlast._internal.base.units import NS_PER_S
from outlast._internal.base.wording import plural
from outlast._internal.results.history.features import UNLOADED
from outlast._internal.results.history.history import History, NodeObservation

_CLIENTS: Final = "clients"
_OFF: Final = ("off", "false", "no", "0")
_COMMIT_STRENGTH: Final = {**dict.fromkeys(_OFF, 0), "local": 0, "remote_write": 1}
_FLUSHED: Final = 2
"""The strength of the other values of synchronous_commit, with which a commit waits for a standby's disk."""
_UNSEEN_STREAMING_NS: Final = 3 * NS_PER_S
"""For how long a standby that is stopping or starting may confirm commits without responding to queries."""


class CommitWeakness(NamedTuple):
    """Why commits were less safe.

    Attributes:
        standbys: How many standbys still confirmed each commit.
        setting: The name and the value of the setting that weakened them, if one did.
    """

    clause: str
    standbys: int = 0
    setting: tuple[str, str] | None = None


NO_NAMES: Final = CommitWeakness("synchronous_standby_names was empty")


@dataclass(frozen=True, slots=True)
class WeakPeriod:
    """An unbroken series of one node's observations that show the same weakness."""

    weakness: CommitWeakness
    seen: Sequence[NodeObservation]

    @property
    def length_s(self) -> float:
        return seconds_between(self.seen[0].at_ns, self.seen[-1].at_ns) if self.seen else 0.0


def commit_strength(synchronous_commit: str) -> int:
    """Return a number that is higher for a safer value. "" stands for the default."""
    return _COMMIT_STRENGTH.get(synchronous_commit.lower(), _FLUSHED)


def lasts_to_the_end(period: WeakPeriod, observations: Sequence[NodeObservation]) -> bool:
    """Return whether a period ends with its node's last response."""
    last = period.seen[-1]
    return not any(seen.node == last.node and seen.role and seen.at_ns > last.at_ns for seen in observations)


def with_fewer_standbys(observations: Sequence[NodeObservation], standbys: int) -> Iterator[WeakPeriod]:
    """Yield the periods in which a primary waited for fewer than `standbys`. A manager may have caused them."""
    for of_node in _by_node(observations):
        yield from _periods(of_node, partial(_missing_standbys, standbys))


def with_weaker_settings(observations: Sequence[NodeObservation], standbys: int) -> Iterator[WeakPeriod]:
    """Yield the periods in which a node had a weaker setting than at first. No manager changes these settings.

    Each setting has its own periods, so that one weakness does not hide another.
    """
    responses = [[seen for seen in of_node if seen.role] for of_node in _by_node(observations)]
    at_start = [of_node[0] for of_node in responses if of_node]
    for of_node in _by_node(observations):
        first = next((seen for seen in of_node if seen.role), None)
        if first is None:
            continue
        for weakness_in in (
            _weaker_fsync,
            _weaker_commit,
            _overridden_names,
            _weaker_request,
            _no_longer_strict,
        ):
            yield from _periods(of_node, partial(weakness_in, standbys, first))
        for weakness_among in (_fewer_names_on_standby, _confirmed_by_others):
            yield from _periods(of_node, partial(weakness_among, standbys, at_start))
        # Every edit is unloaded for a moment, so only one that stays so counts.
        unloaded = _periods(of_node, partial(_left_unloaded, first))
        yield from (period for period in unloaded if lasts_to_the_end(period, of_node))


def has_unexplained_commit(history: History) -> bool:
    """Return whether a commit that had to wait for a standby succeeded while no standby responded."""
    nodes = [seen for seen in history.observations if seen.source == "node"]
    if any(seen.other_confirmers for seen in nodes):
        return False
    explained_ns = sorted(
        seen.at_ns for seen in nodes if seen.role == "standby" or seen.durability not in ("", "sync")
    )
    commits_ns = [seen.at_ns for seen in client_sessions(history) if commit_strength(seen.commit)]
    for before_ns, after_ns in pairwise(explained_ns):
        since_ns, until_ns = before_ns + _UNSEEN_STREAMING_NS, after_ns - _UNSEEN_STREAMING_NS
        if since_ns < until_ns and any(since_ns < at_ns < until_ns for at_ns in commits_ns):
            return True
    return False


def client_sessions(history: History) -> list[NodeObservation]:
    """Return the synchronous_commit of each new connection that committed, as if the clients were one more node."""
    return [
        NodeObservation(
            attempt.end_ns, _CLIENTS, _CLIENTS, "primary", 0, 0, commit=attempt.synchronous_commit
        )
        for attempt in history.connections
        if attempt.synchronous_commit
    ]


def with_weaker_sessions(history: History, standbys: int) -> Iterator[WeakPeriod]:
    """Yield the periods in which new connections had a weaker synchronous_commit, and no primary's settings show it.

    A pooler or the connection string can set such a value.
    """
    primaries = [seen for seen in history.observations if seen.source == "node" and seen.role == "primary"]
    if not primaries:
        return
    on_primaries = {_commit_value(seen.commit) for seen in primaries}
    for period in _periods(client_sessions(history), partial(_weaker_commit, standbys, primaries[0])):
        if period.seen[0].commit not in on_primaries:
            yield period


def _by_node(observations: Sequence[NodeObservation]) -> Iterator[list[NodeObservation]]:
    for node in sorted({seen.node for seen in observations}):
        yield [seen for seen in observations if seen.node == node]


def _periods(
    of_node: Sequence[NodeObservation], weakness_in: Callable[[NodeObservation], CommitWeakness | None]
) -> Iterator[WeakPeriod]:
    for weakness, period in groupby(of_node, weakness_in):
        if weakness:
            yield WeakPeriod(weakness, list(period))


def _missing_standbys(standbys: int, seen: NodeObservation) -> CommitWeakness | None:
    if seen.durability == "async":
        return NO_NAMES
    if seen.role == "primary" and seen.sync_standbys and seen.sync_standbys < standbys:
        return CommitWeakness(
            f"commits waited for only {plural(seen.sync_standbys, 'standby')}", seen.sync_standbys
        )
    return None


def _weaker_fsync(standbys: int, first: NodeObservation, seen: NodeObservation) -> CommitWeakness | None:
    if seen.role and first.synced and not seen.synced:
        return CommitWeakness(f"fsync was off on {seen.node}", standbys, ("fsync", "off"))
    return None


def _weaker_commit(standbys: int, first: NodeObservation, seen: NodeObservation) -> CommitWeakness | None:
    """A standby's value counts too, since it applies as soon as that standby is promoted."""
    strength = commit_strength(seen.commit)
    if not seen.role or strength >= commit_strength(first.commit):
        return None
    confirming = standbys if strength else 0
    value = _commit_value(seen.commit)
    place = "in the clients' sessions" if seen.source == _CLIENTS else f"on {seen.node}"
    return CommitWeakness(
        f"synchronous_commit was {value} {place}", confirming, ("synchronous_commit", value)
    )


def _commit_value(text: str) -> str:
    return "off" if text in _OFF else text


def _overridden_names(standbys: int, first: NodeObservation, seen: NodeObservation) -> CommitWeakness | None:
    """Patroni does not remove such a value, not even when it promotes a standby."""
    if not (first.asked_standbys and seen.has_altered_names) or first.has_altered_names:
        return None
    clause = f"ALTER SYSTEM had overridden Patroni's synchronous_standby_names on {seen.node}"
    return CommitWeakness(clause, min(seen.sync_standbys or 0, standbys))


def _weaker_request(standbys: int, first: NodeObservation, seen: NodeObservation) -> CommitWeakness | None:
    asked = seen.asked_standbys
    if seen.role == "primary" and asked is not None and asked < min(first.asked_standbys or 0, standbys):
        return CommitWeakness(
            f"synchronous_node_count was {asked}" if asked else "synchronous_mode was off", asked
        )
    return None


def _no_longer_strict(standbys: int, first: NodeObservation, seen: NodeObservation) -> CommitWeakness | None:
    if seen.role == "primary" and seen.asked_standbys and first.is_strict and not seen.is_strict:
        return CommitWeakness(
            "synchronous_mode_strict was off", standbys, ("synchronous_mode_strict", "false")
        )
    return None


def _fewer_names_on_standby(
    standbys: int, at_start: Sequence[NodeObservation], seen: NodeObservation
) -> CommitWeakness | None:
    """Compare a standby's list with its own at the start, or a former primary's with those of the first standbys."""
    if seen.role != "standby" or seen.sync_standbys is None:
        return None
    listed = {first.node: first.sync_standbys or 0 for first in at_start if first.role == "standby"}
    earlier = listed.get(seen.node, min(listed.values(), default=0))
    if seen.sync_standbys >= min(earlier, standbys):
        return None
    wish = f"asked for only {plural(seen.sync_standbys, 'standby')}" if seen.sync_standbys else "was empty"
    return CommitWeakness(f"synchronous_standby_names {wish} on the standby {seen.node}", seen.sync_standbys)


def _confirmed_by_others(
    standbys: int, at_start: Sequence[NodeObservation], seen: NodeObservation
) -> CommitWeakness | None:
    """A commit that only such a client has confirmed is on no server that the manager can promote."""
    confirming = max((seen.sync_standbys or 0) - seen.other_confirmers, 0)
    if confirming >= standbys or seen.other_confirmers <= max(first.other_confirmers for first in at_start):
        return None
    clause = (
        "a client other than the standbys, such as pg_receivewal or a stray copy, could confirm the commits"
    )
    return CommitWeakness(clause, confirming)


def _left_unloaded(first: NodeObservation, seen: NodeObservation) -> CommitWeakness | None:
    if seen.unloaded in ("", first.unloaded):
        return None
    clause = f"the files of {seen.node} had {seen.unloaded}, which the next reload would apply"
    return CommitWeakness(clause, 0, (UNLOADED, seen.unloaded))
