"""Kafka's error codes, by the names that Kafka's documentation gives them."""

from __future__ import annotations

from typing import Final

from kio.schema.errors import ErrorCode

CODES: Final[dict[str, ErrorCode]] = {
    "": ErrorCode.none,
    **{name.upper(): value for name, value in ErrorCode.__members__.items()},
}
FOR_COORDINATORS: Final = {
    "NOT_LEADER_OR_FOLLOWER": "NOT_COORDINATOR",
    "REQUEST_TIMED_OUT": "COORDINATOR_NOT_AVAILABLE",
    "THROTTLING_QUOTA_EXCEEDED": "COORDINATOR_NOT_AVAILABLE",
}
"""The errors that clients expect from a group or transaction coordinator in place of the general ones."""


def code(name: str) -> ErrorCode:
    """Return the code for an error name. A name that Kafka does not define maps to UNKNOWN_SERVER_ERROR."""
    return CODES.get(name, ErrorCode.unknown_server_error)
