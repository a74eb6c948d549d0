"""A consumer group that the cases drive request by request."""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import timedelta
from typing import Any

import kafka_requests
from waiting import until

from kafka_fields.case import KafkaSession, error_name

LONG_MS = 600_000


def subscription(*topics: str, user_data: bytes = b"") -> bytes:
    """Return a member's metadata in version 0 of the consumer protocol."""
    names = b"".join(struct.pack(">h", len(topic)) + topic.encode() for topic in topics)
    return struct.pack(">hi", 0, len(topics)) + names + struct.pack(">i", len(user_data)) + user_data


def error_of(part: Any) -> str:
    return error_name(part.error_code)


def partition_errors(response: Any) -> list[str]:
    return [error_of(partition) for topic in response.topics for partition in topic.partitions]


class DrivenGroup:
    """A new group, and the member that joined it last. Keyword arguments replace fields of a valid request."""

    def __init__(self, session: KafkaSession) -> None:
        self.session, self.name = session, session.new_name()
        self.member, self.generation = "", -1

    def send(self, api: str, **fields: Any) -> Any:
        return self.session.send(api, **{"group_id": self.name} | fields)

    def ask_to_join(self, metadata: bytes = b"metadata", **fields: Any) -> Any:
        valid = {
            "session_timeout_ms": LONG_MS,
            "rebalance_timeout_ms": LONG_MS,
            "member_id": "",
            "protocol_type": "consumer",
            "protocols": [{"name": "range", "metadata": metadata}],
        }
        return self.send("JoinGroup", **valid | fields)

    def join(self, **fields: Any) -> Any:
        response = self.ask_to_join(**fields)
        if error_of(response) == "MEMBER_ID_REQUIRED":
            response = self.ask_to_join(**fields | {"member_id": response.member_id})
        if error_of(response) == "NONE":
            self.member, self.generation = response.member_id, response.generation_id
        return response

    def sync(self, **fields: Any) -> Any:
        assignments = [{"member_id": self.member, "assignment": b"assignment"}]
        valid = {"generation_id": self.generation, "member_id": self.member, "assignments": assignments}
        return self.send("SyncGroup", **valid | fields)

    def heartbeat(self, **fields: Any) -> str:
        valid = {"generation_id": self.generation, "member_id": self.member}
        return error_of(self.send("Heartbeat", **valid | fields))

    def leave(self, **fields: Any) -> list[str]:
        """Return the response's errors: the group's if it has one, else each member's."""
        member = fields.pop("member_id", self.member)
        response = self.send(
            "LeaveGroup", **{"member_id": member, "members": [{"member_id": member}]} | fields
        )
        is_batch = self.session.api != "LeaveGroup" or self.session.version >= 3
        if response.error_code or not is_batch:
            return [error_of(response)]
        return [error_of(member) for member in response.members]

    def describe(self, **fields: Any) -> Any:
        valid = {"groups": [self.name], "include_authorized_operations": False}
        (group,) = self.session.send("DescribeGroups", **valid | fields).groups
        return group

    def delete(self, **fields: Any) -> list[str]:
        response = self.session.send("DeleteGroups", **{"groups_names": [self.name]} | fields)
        return [error_of(result) for result in response.results]

    def commit(self, topic: str, *partitions: dict[str, Any], **fields: Any) -> list[str]:
        """Commit offset 5 of partition 0, unless the partitions say otherwise. Return their errors."""
        partition = {"partition_index": 0, "committed_offset": 5, "committed_metadata": ""}
        valid = {
            "generation_id_or_member_epoch": self.generation,
            "member_id": self.member,
            "topics": [{"name": topic, "partitions": [partition | own for own in partitions or [{}]]}],
        }
        return partition_errors(self.send("OffsetCommit", **valid | fields))

    def fetch(self, topic: str, *numbers: int, **fields: Any) -> list[Any]:
        topics = [{"name": topic, "partition_indexes": list(numbers or [0])}]
        response = self.send("OffsetFetch", **{"topics": topics} | fields)
        return [partition for topic in response.topics for partition in topic.partitions]

    def offsets(self, topic: str, *numbers: int, **fields: Any) -> list[int]:
        return [partition.committed_offset for partition in self.fetch(topic, *numbers, **fields)]

    def wait_for_state(self, state: str) -> str:
        until(lambda: self.describe().group_state == state, f"the group to be {state}")
        return state

    @contextmanager
    def newcomer(self) -> Iterator[Callable[[], Any]]:
        """Let a second member start a rebalance, on a connection of its own. Yield a wait for its response."""
        long = timedelta(milliseconds=LONG_MS)
        sent = kafka_requests.request(
            "join_group",
            3,
            group_id=self.name,
            protocol_type="consumer",
            name="range",
            session_timeout=long,
            rebalance_timeout=timedelta(milliseconds=1),
        )
        with kafka_requests.connect(self.session.cluster.nodes[self.session.leader].kafka) as connection:
            connection.sendall(sent)
            until(lambda: self.heartbeat() != "NONE", "the rebalance")
            yield lambda: kafka_requests.receive(connection, sent)


def joined(session: KafkaSession, **fields: Any) -> DrivenGroup:
    """Return a group whose only member has not synced yet."""
    group = DrivenGroup(session)
    assert error_of(group.join(**fields)) == "NONE"
    return group


def stable(session: KafkaSession, **fields: Any) -> DrivenGroup:
    group = joined(session, **fields)
    assert error_of(group.sync()) == "NONE"
    return group


def emptied(session: KafkaSession, topic: str) -> DrivenGroup:
    """Return a group whose member committed an offset and left."""
    group = stable(session)
    assert group.commit(topic) + group.leave() == ["NONE", "NONE"]
    return group


def rebalancing(session: KafkaSession, observe: Callable[[DrivenGroup], object]) -> object:
    """Observe a group while a newcomer waits for its member to join again."""
    group = stable(session)
    with group.newcomer():
        return observe(group)
