"""Rules for the timeouts and intervals that decide how long PostgreSQL takes to notice a failure and to recover."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from outlast._internal.deployment.formats.unknown import skipping_unknown
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample

_LONG_TIMEOUT_S: Final = 100


def _long_timeouts(deployment: Deployment, name: str) -> Iterator[Problem]:
    """Yield a problem for each server on which the timeout ``name`` is very long, or is disabled with 0."""
    for server in deployment.parameter_sets:
        with skipping_unknown:
            timeout_s = server.seconds(name)
            if timeout_s is not None and (timeout_s == 0 or timeout_s >= _LONG_TIMEOUT_S):
                yield Problem(server[name])


def _short_timeouts(deployment: Deployment, name: str) -> Iterator[Problem]:
    """Yield a problem for each server on which the timeout ``name`` is below a second.

    A value without a unit is in milliseconds, but is often meant as seconds.
    """
    for server in deployment.parameter_sets:
        with skipping_unknown:
            timeout_s = server.seconds(name)
            if timeout_s is not None and 0 < timeout_s < 1:
                yield Problem(server[name], {"milliseconds": round(timeout_s * 1000)})


def _long_waits(deployment: Deployment, name: str, limit_s: float) -> Iterator[Problem]:
    """Yield a problem for each server on which ``name`` is at least ``limit_s``, or is -1 (no limit)."""
    for server in deployment.parameter_sets:
        with skipping_unknown:
            wait_s = server.seconds(name)
            if wait_s is not None and not 0 <= wait_s < limit_s:
                yield Problem(server[name])


@ReviewRule(
    name="sender-timeout",
    title="The primary is slow to notice a lost standby",
    severity="warning",
    summary="wal_sender_timeout is {value}",
    consequence="An unreachable standby can stall commits and shutdowns for minutes (drill sync-standby-stalls).",
    correction="Set it to 60s or less.",
    cost="A standby or a subscriber that stalls for longer must connect again.",
    source="PostgreSQL manual, wal_sender_timeout; the drill sync-standby-stalls",
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="wal_sender_timeout = 0",
        good="wal_sender_timeout = 30s",
    ),
)
def check_long_sender_timeout(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``wal_sender_timeout`` with which the primary is slow to drop a silent standby, or never does."""
    return _long_timeouts(deployment, "wal_sender_timeout")


@ReviewRule(
    name="receiver-timeout",
    title="A standby is slow to notice a lost primary",
    severity="warning",
    summary="wal_receiver_timeout is {value}",
    consequence="A standby can wait on a dead connection for minutes.",
    correction="Set it to 60s or less.",
    cost="After a longer stall, the standby must connect again.",
    source="PostgreSQL manual, wal_receiver_timeout",
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="wal_receiver_timeout = 10min",
        good="wal_receiver_timeout = 30s",
    ),
)
def check_long_receiver_timeout(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``wal_receiver_timeout`` with which a standby is slow to drop a silent primary, or never does."""
    return _long_timeouts(deployment, "wal_receiver_timeout")


@ReviewRule(
    name="short-sender-timeout",
    title="wal_sender_timeout is below a second",
    severity="warning",
    summary="{key} is only {milliseconds} ms",
    consequence="Replication connections break again and again.",
    correction="Use a longer time with a unit, such as 10s.",
    source="PostgreSQL manual, wal_sender_timeout",
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="wal_sender_timeout = 10",
        good="wal_sender_timeout = 10s",
    ),
)
def check_short_sender_timeout(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``wal_sender_timeout`` below a second, which an ordinary delay can exceed."""
    return _short_timeouts(deployment, "wal_sender_timeout")


@ReviewRule(
    name="short-receiver-timeout",
    title="wal_receiver_timeout is below a second",
    severity="warning",
    summary="{key} is only {milliseconds} ms",
    consequence="Replication connections break again and again.",
    correction="Use a longer time with a unit, such as 10s.",
    source="PostgreSQL manual, wal_receiver_timeout",
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="wal_receiver_timeout = 10",
        good="wal_receiver_timeout = 10s",
    ),
)
def check_short_receiver_timeout(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``wal_receiver_timeout`` below a second, which an ordinary delay can exceed."""
    return _short_timeouts(deployment, "wal_receiver_timeout")


@ReviewRule(
    name="short-statement-timeout",
    title="statement_timeout is below a second",
    severity="warning",
    summary="{key} is only {milliseconds} ms",
    consequence="Ordinary statements are cancelled.",
    correction="Use a longer time with a unit, such as 30s.",
    source="PostgreSQL manual, statement_timeout",
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="statement_timeout = 30",
        good="statement_timeout = 30s",
    ),
)
def check_short_statement_timeout(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``statement_timeout`` below a second, which an ordinary statement can exceed."""
    return _short_timeouts(deployment, "statement_timeout")


@ReviewRule(
    name="reader-blocks-promotion",
    title="Queries on a standby can block its promotion",
    severity="warning",
    summary="max_standby_streaming_delay is {value}",
    consequence="An open transaction on a standby can block its promotion (drill reader-blocks-promotion).",
    correction="Set it to 5s.",
    cost="Longer queries on a standby are cancelled when they conflict with the replay.",
    source="PostgreSQL manual, max_standby_streaming_delay; the drill reader-blocks-promotion",
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="max_standby_streaming_delay = -1",
        good="max_standby_streaming_delay = 5s",
    ),
    settled_by="reader-blocks-promotion",
)
def check_streaming_delay(deployment: Deployment) -> Iterator[Problem]:
    """Report a long ``max_standby_streaming_delay``.

    A standby must replay all its WAL before it is promoted, and a query can block the replay for that long.
    """
    return _long_waits(deployment, "max_standby_streaming_delay", 60)


@ReviewRule(
    name="rare-checkpoints",
    title="Checkpoints are rare",
    severity="warning",
    summary="{key} is {value}",
    consequence="Crash recovery can take long, and delays a restart or a rewind.",
    correction="Set it to 30min or less.",
    cost="The server writes more pages and more WAL.",
    source="PostgreSQL manual, checkpoint_timeout",
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="checkpoint_timeout = 2h",
        good="checkpoint_timeout = 15min",
    ),
)
def check_checkpoints(deployment: Deployment) -> Iterator[Problem]:
    """Report a long ``checkpoint_timeout``. Crash recovery replays all WAL since the last checkpoint."""
    return _long_waits(deployment, "checkpoint_timeout", 3600)


@ReviewRule(
    name="slow-wal-retry",
    title="A standby is slow to connect again",
    severity="warning",
    summary="{key} is {value}",
    consequence="A standby can wait that long before it connects again.",
    correction="Remove the setting.",
    source="PostgreSQL manual, wal_retrieve_retry_interval",
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="wal_retrieve_retry_interval = 5min",
        good="wal_retrieve_retry_interval = 5s",
    ),
)
def check_wal_retry(deployment: Deployment) -> Iterator[Problem]:
    """Report a long ``wal_retrieve_retry_interval``.

    A standby can wait that long before it reconnects. If commits wait for that standby, they block meanwhile.
    """
    return _long_waits(deployment, "wal_retrieve_retry_interval", 30)
