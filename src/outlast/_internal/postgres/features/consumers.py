"""Probes the replication clients that are not members of the cluster, such as subscribers and pg_receivewal.

A slot that survives a failover does not show that anything reads from it, so this module looks at the connections.
A consumer may stream from any node, and may move to another.
"""

from __future__ import annotations

import asyncio
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.errors import ClusterError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.base.wording import joined, plural
from outlast._internal.postgres.servers.wal_consumers import SENDERS
from outlast._internal.results.history.features import FeatureKind, FeatureState, feature_name

STEADY_S: Final = 1.0
"""How long a connection must last. A subscriber that fails on a change connects every few seconds, but only briefly."""
_SENDER_TIMEOUT_S_MAX: Final = 60.0
"""The longest wal_sender_timeout that a run waits for. It is PostgreSQL's default."""

NodeQuery = Callable[[str], Awaitable[Mapping[str, Sequence[tuple[Any, ...]]]]]
"""Runs a query on the nodes, and returns the rows by node. Raises ClusterError."""

# Base backups and a subscription's first copy of a table end by themselves. A connection that has been silent since
# the same standby opened another is dead. Without pg_monitor, the state and the times are NULL.
_STREAMS: Final = f"""
SELECT sender.pid, sender.kind, sender.application_name, coalesce(slot.slot_name::text, ''),
  concat(sender.reply_time, sender.write_lsn, slot.confirmed_flush_lsn, slot.restart_lsn),
  CASE WHEN sender.state IS NULL THEN extract(epoch FROM current_setting('wal_sender_timeout')::interval)::float8 END
FROM {SENDERS} AS sender
LEFT JOIN pg_replication_slots AS slot ON slot.active_pid = sender.pid AND NOT slot.temporary
WHERE sender.kind <> 'backup' AND coalesce(sender.state, 'streaming') = 'streaming'
  AND coalesce(slot.slot_name::text, '') !~ '^pg_[0-9]+_sync_'
  AND NOT (sender.kind = 'standby' AND slot.slot_name IS NULL AND EXISTS (
    SELECT FROM pg_stat_replication AS newer
    WHERE (newer.application_name, newer.client_addr) = (sender.application_name, sender.client_addr)
      AND newer.backend_start > greatest(sender.backend_start, sender.reply_time)))
UNION ALL
SELECT 0, 'receiver', '', '', '', NULL WHERE pg_is_in_recovery()
"""
_NAMED_KINDS: Final = ("logical", "archiver")
OTHER_STANDBYS: Final = "replication to the standbys that are not attached"
_LOGICAL_ADVICE: Final = (
    "To repair a logical consumer, read its log for the error, and connect it to the primary, best through the "
    "clients' entry point. For a subscriber, use ALTER SUBSCRIPTION ... CONNECTION. Start a program that has exited. "
    "If the primary lacks the slot, run pg_create_logical_replication_slot there, with the name, database and plugin "
    "that pg_replication_slots shows on the former primary. The consumer then lacks the changes in between, so "
    "compare its data or copy it again. Only in that case, drop the former primary's slot, which would keep all WAL."
)
_PHYSICAL_ADVICE: Final = (
    "To repair a physical consumer, read its log for the error, and connect it to the primary, best through the "
    "clients' entry point. Start a program that has exited. If the primary lacks its slot, create it with "
    "pg_create_physical_replication_slot. If the client has missed WAL, or has WAL of an abandoned timeline, "
    "take a new base backup."
)


@dataclass(frozen=True, slots=True)
class _Stream:
    """One end of a replication connection.

    Attributes:
        kind: As in ``SENDERS``, or "receiver" on a standby.
        last_reply: A text that changes when the client replies, as far as this role can see that.
        hidden_timeout_s: The server's wal_sender_timeout if this role cannot see the replies, or else None.
    """

    node: str
    pid: int
    kind: str
    application: str
    slot: str
    last_reply: str = field(compare=False)
    hidden_timeout_s: float | None = field(compare=False)


class ReplyWatch:
    """Tells live clients from those that hang, and whose connections the server has yet to end."""

    def __init__(self) -> None:
        self._first_seen: dict[_Stream, tuple[str, int]] = {}

    def has_replied(self, stream: _Stream) -> bool:
        """Return whether a client has replied since the first call. Raises ClusterError if nothing can show it."""
        first_reply, seen_ns = self._first_seen.setdefault(stream, (stream.last_reply, now_ns()))
        if stream.kind == "receiver" or stream.last_reply != first_reply:
            return True
        if stream.hidden_timeout_s is None:
            return False
        if not 0 < stream.hidden_timeout_s <= _SENDER_TIMEOUT_S_MAX:
            raise ClusterError(
                f"cannot see whether {stream.application} replies; grant pg_monitor to the user"
            )
        return seconds_between(seen_ns, now_ns()) > stream.hidden_timeout_s


async def streaming_consumers(
    query_nodes: NodeQuery, replies: ReplyWatch | None = None
) -> list[FeatureState]:
    """Return the consumers that stream steadily. Each ``level`` is the number of connections. Raises ClusterError.

    Args:
        replies: If this is given, a connection counts only once its client has replied. Pass it again until then.
    """
    first = await _streams(query_nodes)
    if not _consumers(first):
        return []
    steady = await _still_connected(query_nodes, first)
    candidates = _possible_consumers(steady)
    if replies is None:
        return _consumers(candidates)
    live = [stream for stream in candidates if replies.has_replied(stream)]
    return _consumers(live)


async def _still_connected(query_nodes: NodeQuery, earlier: Sequence[_Stream]) -> list[_Stream]:
    """Wait for ``STEADY_S``, and return the current state of the connections that have lasted."""
    await asyncio.sleep(scaled(STEADY_S))
    current = await _streams(query_nodes)
    return [stream for stream in current if stream in earlier]


def _possible_consumers(streams: Sequence[_Stream]) -> Sequence[_Stream]:
    """Leave out the standbys' connections if all of them belong to members, whose replies do not matter here."""
    for state in _consumers(streams):
        if state.name == OTHER_STANDBYS:
            return streams
    return [stream for stream in streams if stream.kind in _NAMED_KINDS]


def consumer_again(old: FeatureState, streaming: Sequence[FeatureState]) -> FeatureState:
    """Return the current state of a consumer that streamed earlier."""
    for state in streaming:
        if state.name != old.name:
            continue
        if state.level < old.level:
            return replace(state, detail=_describe_loss(old, state))
        return state
    return replace(old, level=0, detail="it streams from no node", sources=())


def _describe_loss(old: FeatureState, new: FeatureState) -> str:
    if not old.sources:
        return f"{new.detail}, but reached {old.level} before"
    before = Counter(old.sources)
    after = Counter(new.sources)
    counts = f"it had {plural(old.level, 'live connection')} before, and now has {new.level}"
    if after - before:  # some have moved, so nothing shows which of them is missing
        return f"{counts} (before: {_per_node(before)}; now: {_per_node(after)})"
    return f"{counts} (missing: {_per_node(before - after)})"


def _per_node(connections: Counter[str]) -> str:
    return joined([f"{count} on {node}" for node, count in sorted(connections.items())])


async def _streams(query_nodes: NodeQuery) -> list[_Stream]:
    streams = []
    for node, rows in (await query_nodes(_STREAMS)).items():
        streams += [_Stream(node, *row) for row in rows]
    return streams


def _consumers(streams: Sequence[_Stream]) -> list[FeatureState]:
    by_name: dict[str, list[_Stream]] = defaultdict(list)
    # Standbys often share a name, so the unattached ones are counted: each member accounts for one connection.
    other_standbys = 0
    for stream in streams:
        if stream.kind in _NAMED_KINDS:
            by_name[stream.slot or stream.application or "without a name"].append(stream)
        elif stream.kind == "receiver":
            other_standbys -= 1
        else:
            other_standbys += 1
    states = [_named_consumer(name, by_name[name]) for name in sorted(by_name)]
    if other_standbys > 0:
        detail = f"it reaches {plural(other_standbys, 'standby')}"
        states.append(
            FeatureState(FeatureKind.CONSUMER, OTHER_STANDBYS, other_standbys, detail, _PHYSICAL_ADVICE)
        )
    return states


def _named_consumer(subject: str, streams: Sequence[_Stream]) -> FeatureState:
    name = feature_name(FeatureKind.CONSUMER, subject)
    sources = joined(sorted({stream.node for stream in streams}))
    advice = _LOGICAL_ADVICE if streams[0].kind == "logical" else _PHYSICAL_ADVICE
    return FeatureState(
        FeatureKind.CONSUMER,
        name,
        len(streams),
        f"it has {plural(len(streams), 'live connection')} to {sources}",
        advice,
        sources=tuple(stream.node for stream in streams),
    )
