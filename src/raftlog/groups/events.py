"""The group coordinator's input events and output decisions. An error is a Kafka error name, or "" for none."""

from __future__ import annotations

from dataclasses import dataclass

from raftlog.store.consumer_groups import Member


@dataclass(frozen=True, slots=True)
class Join:
    """A JoinGroup request.

    Attributes:
        member: The joining consumer. Its ``id`` is "" if no member id has been assigned yet.
        new_id: The id to assign if the member has none.
        comes_again: Whether the consumer must repeat the request with its new id before it becomes a member
            (KIP-394). A lost response then leaves no orphaned member behind.
    """

    member: Member
    protocol_type: str
    new_id: str
    comes_again: bool = False


@dataclass(frozen=True, slots=True)
class Sync:
    """A SyncGroup request, in which a member asks for its assignment. The group leader also sends all assignments."""

    member: str
    instance: str | None
    generation: int
    assignments: dict[str, bytes]


@dataclass(frozen=True, slots=True)
class Heartbeat:
    """An event that shows that a group member is alive.

    ``commits`` is true if the event comes from an OffsetCommit request instead of a Heartbeat request.
    """

    member: str
    instance: str | None
    generation: int
    commits: bool = False


@dataclass(frozen=True, slots=True)
class Leave:
    """A LeaveGroup request. A static member may be identified by its instance id alone."""

    member: str
    instance: str | None


Event = Join | Sync | Heartbeat | Leave


@dataclass(frozen=True, slots=True)
class Reply:
    """The reply to an event. ``members`` lists all members with their metadata, and is only for the group leader."""

    error: str = ""
    generation: int = -1
    protocol: str = ""
    leader: str = ""
    member: str = ""
    members: tuple[tuple[str, str | None, bytes], ...] = ()
    assignment: bytes = b""


@dataclass(frozen=True, slots=True)
class Answer:
    """The decision to reply to an event. ``ticket`` is the value that was passed in with the event."""

    ticket: object
    reply: Reply


@dataclass(frozen=True, slots=True)
class Propose:
    """The decision to propose a command. Its outcome must be reported to the coordinator with ``stored()``."""

    group: str
    command: bytes


Decision = Answer | Propose
