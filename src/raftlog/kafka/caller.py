"""The client whose request the current task is handling, and checks of its permissions."""

from __future__ import annotations

from contextvars import ContextVar
from typing import NamedTuple

from raftlog.security.users import Operation, User
from raftlog.store.transactions import Origin


class Caller(NamedTuple):
    """The sender of a request: its client id, its host, its authenticated user and its connection."""

    id: str
    host: str
    user: User
    origin: Origin


CALLER: ContextVar[Caller] = ContextVar("caller")


def topic_denied(operation: Operation, name: str) -> str:
    """Return the authorization error for an operation on a topic, or "" if it is allowed.

    Call this before checking whether the topic exists, so that an unauthorized client cannot learn which topics do.
    """
    return "" if CALLER.get().user.topics.allows(operation, name.encode()) else "TOPIC_AUTHORIZATION_FAILED"


def transactional_id_denied(operation: Operation, name: str) -> str:
    """Return the authorization error for an operation on a transactional id, or "" if it is allowed."""
    allowed = CALLER.get().user.transactional_ids.allows(operation, name.encode())
    return "" if allowed else "TRANSACTIONAL_ID_AUTHORIZATION_FAILED"


def group_denied(operation: Operation, name: str) -> str:
    """Return the authorization error for an operation on a consumer group, or "" if it is allowed."""
    return "" if CALLER.get().user.groups.allows(operation, name.encode()) else "GROUP_AUTHORIZATION_FAILED"
