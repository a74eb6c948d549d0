"""Sequences of requests about consumer groups and their offsets."""

from __future__ import annotations

import struct
from datetime import timedelta
from typing import Any

from waiting import until

from kafka_answers.comparison import TIMEOUT, BrokerPair, PendingPair
from kafka_answers.messages import place
from kafka_answers.topics import new_topic


def _group(pair: BrokerPair) -> str:
    return pair.pick(pair.name, f"{pair.name}-other")


def offsets_to_commit(pair: BrokerPair) -> list[dict[str, Any]]:
    """Return offsets of which the first has valid metadata, so that a commit never leaves Kafka a bare group."""
    topic, number = place(pair)
    partitions = [
        {
            "partition_index": partition,
            "committed_offset": pair.pick(pair.random.randrange(100), -1, -5),
            "committed_leader_epoch": pair.any_of(-1, 0, 4),
            "committed_metadata": pair.any_of("note", "", None, "x" * (4096 + position)),
        }
        for position, partition in enumerate(pair.pick([number], [0, 1], [0, 2]))
    ]
    return [{"name": topic, "partitions": partitions}]


def fetch_offsets(pair: BrokerPair) -> None:
    topic, number = place(pair)
    topics = pair.any_of([{"name": topic, "partition_indexes": pair.any_of([number], [0, 1])}], None)
    group = {"group_id": _group(pair), "topics": topics}
    pair.ask(
        "offset_fetch", 0 if topics else 2, **group, groups=[group], require_stable=pair.any_of(True, False)
    )


class ScriptedGroup:
    """A group of at most two members, because with more Kafka's choice of the next leader depends on their IDs."""

    def __init__(self, pair: BrokerPair) -> None:
        self._pair = pair
        self._members: dict[str, str | None] = {}
        """The instance IDs by member ID, with the leader first."""
        self._generation = 0
        self._type = pair.pick("consumer", "connect")

    def _join_values(self, member: str, instance: str | None) -> dict[str, Any]:
        topic = self._pair.name.encode()
        subscription = struct.pack(f">hih{len(topic)}si", 0, 1, len(topic), topic, -1)
        return {
            "group_id": self._pair.name,
            "member_id": member,
            "group_instance_id": instance,
            "session_timeout": TIMEOUT,
            "rebalance_timeout": TIMEOUT,
            "protocol_type": self._type,
            "protocols": [{"name": name, "metadata": subscription} for name in ("range", "sticky")],
        }

    def _start_join(self, member: str, instance: str | None) -> PendingPair:
        return self._pair.start("join_group", 5 if instance else 0, **self._join_values(member, instance))

    def _await_rebalance(self) -> None:
        for broker in (self._pair.kafka, self._pair.raftlog):

            def state(broker: Any = broker) -> str:
                return broker.ask("describe_groups", 0, groups=[self._pair.name])["groups"][0]["group_state"]

            until(lambda: state() == "PreparingRebalance", "the rebalance to begin")

    def add_member(self) -> None:
        instance = self._pair.any_of(None, None, f"instance-{len(self._pair.sent)}")
        joining = self._start_join("", instance)
        if joining.request.version >= 4 and not instance:
            joining = self._start_join(self._pair.finish(joining)["member_id"], None)
        if self._members:
            self._await_rebalance()
            self.probe()
        self._rebalance(joining)

    def remove_member(self) -> None:
        member = self._pair.any_of(*self._members)
        leaving = {"member_id": member, "group_instance_id": self._members.pop(member)}
        self._pair.ask("leave_group", group_id=self._pair.name, member_id=member, members=[leaving])
        self.probe()
        if self._members:
            self._rebalance()

    def restart_member(self, member: str) -> None:
        """A static member comes back without its member ID, and its earlier self is fenced."""
        pair, earlier = self._pair, self._identity(member)
        successor = pair.finish(self._start_join("", self._members[member]))["member_id"]
        self._members = {successor if key == member else key: value for key, value in self._members.items()}
        pair.ask("heartbeat", **earlier)
        pair.ask("sync_group", **self._identity(successor))

    def change(self) -> None:
        static = [member for member, instance in self._members.items() if instance]
        if static and self._pair.any_of(True, False):
            self.restart_member(self._pair.any_of(*static))
        elif len(self._members) < self._pair.any_of(1, 2, 2):
            self.add_member()
        else:
            self.remove_member()

    def _rebalance(self, *joining: PendingPair) -> None:
        pair = self._pair
        for pending in [*(self._start_join(*member) for member in self._members.items()), *joining]:
            joined = pair.finish(pending)
            assert joined["error_code"] == "NONE", joined
            self._members[joined["member_id"]] = pending.request.values["group_instance_id"]
            self._generation = joined["generation_id"]
        self.probe()
        shares = [{"member_id": member, "assignment": member.encode()} for member in self._members]
        shares = pair.pick(shares, shares[:1], [])
        protocol = {"protocol_type": self._type, "protocol_name": "range"}
        syncing = [
            pair.start("sync_group", **self._identity(member), **protocol, assignments=shares)
            for member in reversed(self._members)
        ]
        for pending in syncing:
            pair.finish(pending)

    def _identity(self, member: str) -> dict[str, Any]:
        return {
            "group_id": self._pair.name,
            "member_id": member,
            "group_instance_id": self._members.get(member),
            "generation_id": self._generation,
        }

    def sender(self) -> dict[str, Any]:
        """Return the fields that identify a member, or a client that is not one. Some may be wrong."""
        pair = self._pair
        outsider = self._identity("") | {"generation_id": -1}
        usual = pair.any_of(outsider, *map(self._identity, [*self._members] * 2))
        return usual | pair.any_of({}, {}, self._mistake())

    def _mistake(self) -> dict[str, Any]:
        return self._pair.any_of(
            {"member_id": "stranger"},
            {"generation_id": self._generation + 1},
            {"group_id": f"{self._pair.name}-other"},
        )

    def probe(self) -> None:
        """Send requests that neither wait nor change the membership."""
        pair = self._pair
        for _ in range(5):
            pair.any_of(
                self._commit,
                self._commit,
                self._heartbeat,
                self._bad_join,
                self._bad_sync,
                self._bad_leave,
                self._describe,
                self._delete,
                lambda: fetch_offsets(pair),
            )()

    def _commit(self) -> None:
        sender = self.sender()
        self._pair.ask(
            "offset_commit",
            **sender,
            generation_id_or_member_epoch=sender["generation_id"],
            topics=offsets_to_commit(self._pair),
        )

    def _heartbeat(self) -> None:
        self._pair.ask("heartbeat", **self.sender() | self._pair.pick({}, {"group_id": ""}))

    def _bad_join(self) -> None:
        mistakes = [
            {"group_id": ""},
            {"member_id": "stranger"},
            {"session_timeout": timedelta(seconds=1)},
            {"session_timeout": timedelta(hours=1)},
        ]
        if self._members:  # Otherwise these would leave Kafka a bare group.
            mistakes += [{"protocol_type": ""}, {"protocol_type": "other"}]
            mistakes += [{"protocols": []}, {"protocols": [{"name": "other"}]}]
        self._pair.ask("join_group", **self._join_values("", None) | self._pair.any_of(*mistakes))

    def _bad_sync(self) -> None:
        member = self._pair.any_of("", *self._members)
        self._pair.ask(
            "sync_group", **self._identity(member) | self._pair.pick(self._mistake(), {"group_id": ""})
        )

    def _bad_leave(self) -> None:
        pair = self._pair
        stranger = {
            "member_id": "stranger",
            "group_instance_id": pair.any_of(None, "unknown", *self._members.values()),
        }
        pair.ask(
            "leave_group", group_id=pair.pick(_group(pair), ""), member_id="stranger", members=[stranger]
        )

    def _describe(self) -> None:
        pair = self._pair
        pair.ask(
            "describe_groups", groups=[_group(pair)], include_authorized_operations=pair.any_of(True, False)
        )
        pair.ask(
            "list_groups", states_filter=pair.any_of([], ["Stable"], ["empty", "PreparingRebalance"], ["No"])
        )
        pair.ask(
            "find_coordinator", key=pair.name, coordinator_keys=[pair.name], key_type=pair.pick(0, 1, 1, 9)
        )

    def _delete(self) -> None:
        pair = self._pair
        topic, number = place(pair)
        topics = [{"name": topic, "partitions": [{"partition_index": number}]}]
        pair.ask("offset_delete", group_id=pair.pick(_group(pair), ""), topics=topics)
        pair.ask("delete_groups", groups_names=[_group(pair)])


def groups(pair: BrokerPair) -> None:
    new_topic(pair)
    group = ScriptedGroup(pair)
    for _ in range(6):
        group.probe()
        group.change()
