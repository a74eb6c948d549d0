"""What can go wrong, said for a person.

RaftlogError            everything below; carries a hint
├── ConfigError         the config file or a command line is wrong           (exit 64)
├── CorruptError        what is on disk is not what was written              (exit 65)
├── VersionError        the data was written by a newer raftlog              (exit 78)
├── OutOfMemory         this node ran out of memory                          (exit 71)
├── StorageError        the disk refuses: full, read-only, failing           (exit 74)
└── ProtocolError       a peer or a client broke the protocol                (that connection is closed)
"""

from __future__ import annotations

import logging


class RaftlogError(Exception):
    """Something that a person must know. hint: what to do about it, or None."""

    exit_code = 70

    def __init__(self, message: str, *, hint: str | None = None) -> None:
        super().__init__(message)
        self.message = message
        self.hint = hint


class ConfigError(RaftlogError):
    """What a person wrote is wrong; the message names file and key."""

    exit_code = 64


class CorruptError(RaftlogError):
    """What is on disk is not what was written. Nothing is repaired by guessing: that could lose acked messages."""

    exit_code = 65


class VersionError(RaftlogError):
    """The log holds what only a newer program understands. The node stops: skipping it would make it differ."""

    exit_code = 78


class OutOfMemory(RaftlogError):
    """The node stops: what it did half must not be served, and its log can rebuild it."""

    exit_code = 71


class StorageError(RaftlogError):
    """The disk refuses. The node stops: after a failed write or sync nobody knows what is stored."""

    exit_code = 74


class ProtocolError(RaftlogError):
    """The other side of a connection sent what it must not; the connection is closed."""


def newer_format(what: str, found: object, newest: int) -> VersionError:
    """Return the refusal of a file that a newer raftlog wrote."""
    return VersionError(
        f"{what} has format version {found!r}, but this raftlog supports only versions up to {newest}",
        hint="upgrade raftlog on this node and restart it; its data is intact",
    )


def failure_of(error: BaseException) -> RaftlogError:
    """Return what a node that must stop says of an error. One that nobody expected is logged with its traceback."""
    if isinstance(error, RaftlogError):
        return error
    if isinstance(error, MemoryError):
        return OutOfMemory(
            "out of memory", hint="give this node more memory and restart it; its data is intact"
        )
    if isinstance(error, AssertionError):
        return RaftlogError(f"a Raft invariant was violated: {error}")
    logging.getLogger("raftlog").error("unexpected", exc_info=error)
    return RaftlogError(f"{type(error).__name__}: {error}")
