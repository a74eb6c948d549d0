"""Who sent the request that the present task answers, and what they may do."""

from __future__ import annotations

from contextvars import ContextVar
from typing import NamedTuple

from raftlog.security.users import Operation, User
from raftlog.store.transactions import Origin


class Caller(NamedTuple):
    """Who sends a request: what it calls itself, where it is, who it has logged in as, and by which connection."""

    id: str
    host: str
    user: User
    origin: Origin


CALLER: ContextVar[Caller] = ContextVar("caller")


def topic_denied(operation: Operation, name: str) -> str:
    """Return the error for an operation on a topic, "" when it is allowed. Check this before whether it exists."""
    return "" if CALLER.get().user.topics.allows(operation, name.encode()) else "TOPIC_AUTHORIZATION_FAILED"


def transactional_id_denied(operation: Operation, name: str) -> str:
    """Return the error for an operation on a transactional id, "" when it is allowed."""
    allowed = CALLER.get().user.transactional_ids.allows(operation, name.encode())
    return "" if allowed else "TRANSACTIONAL_ID_AUTHORIZATION_FAILED"


def group_denied(operation: Operation, name: str) -> str:
    """Return the error for an operation on a consumer group, "" when it is allowed."""
    return "" if CALLER.get().user.groups.allows(operation, name.encode()) else "GROUP_AUTHORIZATION_FAILED"
