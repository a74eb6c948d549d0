"""Cases for the requests about groups."""

from __future__ import annotations

from typing import Any

from kafka_fields.case import FieldCase, KafkaSession
from kafka_fields.group_members import (
    DrivenGroup,
    emptied,
    error_of,
    joined,
    rebalancing,
    stable,
    subscription,
)
from outlast._internal.base.timeout_scaling import scaled

STATIC = {"group_instance_id": "static"}


def protocols(*pairs: tuple[str, bytes]) -> list[dict[str, Any]]:
    return [{"name": name, "metadata": metadata} for name, metadata in pairs]


def first_join(session: KafkaSession) -> object:
    reply = DrivenGroup(session).join(protocols=protocols(("a", b"1"), ("b", b"2"), ("a", b"3")))
    members = [(member.member_id == reply.member_id, member.metadata) for member in reply.members]
    return reply.generation_id, reply.protocol_name, reply.leader == reply.member_id, members


def invalid_joins(session: KafkaSession) -> object:
    group = DrivenGroup(session)
    requests = (
        {"group_id": "", "session_timeout_ms": 1},
        {"node": session.follower, "session_timeout_ms": 1},
        {"session_timeout_ms": 99, "member_id": "stranger"},
        {"session_timeout_ms": 1_800_001},
        {"member_id": "stranger", "protocols": []},
        {"protocols": []},
        {"protocol_type": ""},
    )
    return [error_of(group.ask_to_join(**fields)) for fields in requests], group.describe().group_state


def inconsistent_joins(session: KafkaSession) -> object:
    group = stable(session)
    changes = ({"protocol_type": "connect"}, {"protocols": protocols(("sticky", b""))})
    return {
        error_of(group.ask_to_join(member_id=member, **fields))
        for member in ("", group.member)
        for fields in changes
    }


def late_rejoin(session: KafkaSession) -> object:
    group = stable(session, rebalance_timeout_ms=round(scaled(1000)))
    with group.newcomer() as response:
        return len(response().members), group.heartbeat()


def missing_sync(session: KafkaSession) -> object:
    group = stable(session)
    with group.newcomer() as response:
        group.join(member_id=group.member, rebalance_timeout_ms=round(scaled(1000)))
        assert response().generation_id == group.generation
        assert error_of(group.sync()) == "NONE"
    return group.wait_for_state("Empty")


def static_restart(session: KafkaSession, *topics: str) -> object:
    group = stable(session, metadata=subscription("a", user_data=b"old"), **STATIC)
    old = group.member
    reply = group.join(metadata=subscription(*topics), **STATIC)
    return reply.generation_id, error_of(group.ask_to_join(member_id=old, **STATIC))


def sync_assignments(session: KafkaSession) -> object:
    group, other = joined(session), joined(session)
    given = [("stranger", b"0"), (group.member, b"1"), (group.member, b"2")]
    first = group.sync(assignments=[{"member_id": key, "assignment": value} for key, value in given])
    return first.assignment, group.sync().assignment, other.sync(assignments=[]).assignment


def member_errors(session: KafkaSession) -> object:
    """Send a valid SyncGroup or Heartbeat, then each kind of invalid one."""
    group = stable(session)
    requests = (
        {},
        {"group_id": "", "node": session.follower},
        {"node": session.follower},
        {"group_id": session.new_name()},
        {"member_id": "stranger", "generation_id": 7},
        {"generation_id": 7},
        {"generation_id": -1},
    )
    return [sync_or_heartbeat(group, **fields) for fields in requests]


def sync_or_heartbeat(group: DrivenGroup, **fields: Any) -> str:
    return group.heartbeat(**fields) if group.session.api == "Heartbeat" else error_of(group.sync(**fields))


def instance_errors(session: KafkaSession) -> object:
    group = stable(session, **STATIC)
    requests = (STATIC, STATIC | {"member_id": "stranger"}, {"group_instance_id": "other"})
    return [sync_or_heartbeat(group, **fields) for fields in requests]


def leave_once(session: KafkaSession) -> object:
    group = stable(session)
    requests = ({"group_id": ""}, {"node": session.follower}, {"group_id": session.new_name()}, {}, {})
    return [error for fields in requests for error in group.leave(**fields)]


def leave_in_a_batch(session: KafkaSession) -> object:
    group = stable(session, **STATIC)
    named = [("stranger", "static"), (group.member, "other"), ("", None), ("", "static"), ("", "static")]
    members = [{"member_id": member, "group_instance_id": instance} for member, instance in named]
    results = group.send("LeaveGroup", members=members).members
    assert [(result.member_id, result.group_instance_id) for result in results] == named
    return [error_of(result) for result in results], group.describe().group_state


def summary(group: DrivenGroup, **fields: Any) -> object:
    seen = group.describe(**fields)
    members = [(one.client_host, one.member_metadata, one.member_assignment) for one in seen.members]
    return error_of(seen), seen.group_state, seen.protocol_type, seen.protocol_data, members


def operations(session: KafkaSession) -> object:
    group = DrivenGroup(session)
    return [
        group.describe(include_authorized_operations=asked).authorized_operations for asked in (True, False)
    ]


def listed(session: KafkaSession) -> object:
    topic, simple = session.new_topic(), DrivenGroup(session)
    simple.commit(topic)
    groups = (stable(session, protocol_type="connect"), emptied(session, topic), simple)
    kinds = {group.group_id: group.protocol_type for group in session.send("ListGroups").groups}
    on_follower = session.send("ListGroups", node=session.follower)
    return [kinds[group.name] for group in groups], error_of(on_follower), on_follower.groups


def filtered(session: KafkaSession) -> object:
    names = {stable(session).name, emptied(session, session.new_topic()).name}
    responses = [
        session.send("ListGroups", states_filter=states)
        for states in ([], ["Stable"], ["EMPTY", "empty"], ["unheard-of"])
    ]
    return [sorted(one.group_state for one in seen.groups if one.group_id in names) for seen in responses]


def delete_twice(session: KafkaSession) -> object:
    topic = session.new_topic()
    group = emptied(session, topic)
    errors = (
        group.delete(node=session.follower) + group.delete(groups_names=[group.name] * 2) + group.delete()
    )
    return errors, group.offsets(topic)


def delete_with_a_pending_member(session: KafkaSession) -> object:
    group = DrivenGroup(session)
    member = group.ask_to_join().member_id
    return group.delete(), error_of(group.ask_to_join(member_id=member))


HOST = "/127.0.0.1"
UNKNOWN, FENCED = "UNKNOWN_MEMBER_ID", "FENCED_INSTANCE_ID"
INCONSISTENT = "INCONSISTENT_GROUP_PROTOCOL"

CASES = [
    FieldCase(
        "JoinGroup",
        "protocols.name protocols.metadata",
        "the first member leads with its first protocol",
        first_join,
        (1, "a", True, [(True, b"1")]),
    ),
    FieldCase(
        "JoinGroup",
        "group_id session_timeout_ms member_id protocol_type protocols.name",
        "invalid requests are refused in Kafka's order and create no group",
        invalid_joins,
        (
            [
                "INVALID_GROUP_ID",
                "NOT_COORDINATOR",
                *["INVALID_SESSION_TIMEOUT"] * 2,
                UNKNOWN,
                *[INCONSISTENT] * 2,
            ],
            "Dead",
        ),
    ),
    FieldCase(
        "JoinGroup",
        "protocol_type protocols.name",
        "neither a newcomer nor the only member can bring another protocol",
        inconsistent_joins,
        {INCONSISTENT},
    ),
    FieldCase(
        "JoinGroup",
        "member_id",
        "a new member must come back with its ID",
        lambda session: error_of(DrivenGroup(session).ask_to_join()),
        "MEMBER_ID_REQUIRED",
        range(4, 100),
    ),
    FieldCase(
        "JoinGroup",
        "session_timeout_ms",
        "a silent member is removed",
        lambda session: joined(session, session_timeout_ms=100).wait_for_state("Empty"),
        "Empty",
    ),
    FieldCase(
        "JoinGroup",
        "rebalance_timeout_ms",
        "a member that does not rejoin in time is removed",
        late_rejoin,
        (1, UNKNOWN),
        range(5, 100),
    ),
    FieldCase(
        "JoinGroup",
        "rebalance_timeout_ms",
        "a timeout of zero leaves no time to sync",
        lambda session: joined(session, rebalance_timeout_ms=0).wait_for_state("Empty"),
        "Empty",
    ),
    FieldCase(
        "JoinGroup",
        "rebalance_timeout_ms",
        "a member that never syncs ends a stable generation",
        missing_sync,
        "Empty",
        range(5, 100),
    ),
    FieldCase(
        "JoinGroup",
        "group_instance_id protocols.metadata",
        "a restarted static member fences its old self without a rebalance",
        lambda session: static_restart(session, "a"),
        (1, FENCED),
    ),
    FieldCase(
        "JoinGroup",
        "group_instance_id protocols.metadata",
        "a static member that restarts with other topics causes a rebalance",
        lambda session: static_restart(session, "a", "b"),
        (2, FENCED),
    ),
    FieldCase(
        "SyncGroup",
        "assignments.member_id assignments.assignment",
        "a member keeps the last assignment listed for it, or an empty one",
        sync_assignments,
        (b"2", b"2", b""),
    ),
    *(
        case
        for api in ("SyncGroup", "Heartbeat")
        for case in (
            FieldCase(
                api,
                "group_id member_id generation_id",
                "only a member of the current generation is accepted",
                member_errors,
                [
                    "NONE",
                    "INVALID_GROUP_ID",
                    "NOT_COORDINATOR",
                    UNKNOWN,
                    UNKNOWN,
                    *["ILLEGAL_GENERATION"] * 2,
                ],
            ),
            FieldCase(
                api,
                "group_instance_id",
                "the instance must be the member's",
                instance_errors,
                ["NONE", FENCED, UNKNOWN],
            ),
            FieldCase(
                api,
                "group_id",
                "a member hears of a rebalance",
                lambda session: rebalancing(session, sync_or_heartbeat),
                "REBALANCE_IN_PROGRESS",
            ),
        )
    ),
    *(
        FieldCase(
            "LeaveGroup",
            f"group_id {field}",
            f"a member leaves its own group once, by {field}",
            leave_once,
            ["INVALID_GROUP_ID", "NOT_COORDINATOR", UNKNOWN, "NONE", UNKNOWN],
        )
        for field in ("member_id", "members.member_id")
    ),
    FieldCase(
        "LeaveGroup",
        "members.member_id members.group_instance_id",
        "each member of a batch has its own result",
        leave_in_a_batch,
        ([FENCED, UNKNOWN, UNKNOWN, "NONE", UNKNOWN], "Empty"),
    ),
    FieldCase(
        "LeaveGroup",
        "members.member_id",
        "an empty batch needs the coordinator too",
        lambda session: [
            DrivenGroup(session).leave(members=[], node=node) for node in (None, session.follower)
        ],
        [[], ["NOT_COORDINATOR"]],
    ),
    FieldCase(
        "DescribeGroups",
        "groups",
        "a stable group shows its protocol and assignments",
        lambda session: summary(stable(session)),
        ("NONE", "Stable", "consumer", "range", [(HOST, b"metadata", b"assignment")]),
    ),
    FieldCase(
        "DescribeGroups",
        "groups",
        "a rebalancing group shows only who its members are",
        lambda session: [summary(joined(session)), rebalancing(session, summary)],
        [
            ("NONE", "CompletingRebalance", "consumer", "", [(HOST, b"", b"")]),
            ("NONE", "PreparingRebalance", "consumer", "", [(HOST, b"", b"")] * 2),
        ],
    ),
    FieldCase(
        "DescribeGroups",
        "groups",
        "an emptied group keeps its protocol type",
        lambda session: summary(emptied(session, session.new_topic())),
        ("NONE", "Empty", "consumer", "", []),
    ),
    FieldCase(
        "DescribeGroups",
        "groups",
        "a missing group is dead, and a follower does not know",
        lambda session: [summary(DrivenGroup(session), node=node) for node in (None, session.follower)],
        [("NONE", "Dead", "", "", []), ("NOT_COORDINATOR", "", "", "", [])],
    ),
    FieldCase(
        "DescribeGroups",
        "groups",
        "a static member shows its instance",
        lambda session: [member.group_instance_id for member in stable(session, **STATIC).describe().members],
        ["static"],
        range(4, 100),
    ),
    FieldCase(
        "DescribeGroups",
        "include_authorized_operations",
        "read, delete and describe are listed on request",
        operations,
        [{3, 6, 8}, None],
    ),
    FieldCase(
        "ListGroups",
        "",
        "the leader lists every group with its protocol type",
        listed,
        (["connect", "consumer", ""], "NONE", []),
    ),
    FieldCase(
        "ListGroups",
        "states_filter",
        "states match in any case",
        filtered,
        [["Empty", "Stable"], ["Stable"], ["Empty"], []],
    ),
    FieldCase(
        "DeleteGroups",
        "groups_names",
        "an empty group is deleted once, with its offsets",
        delete_twice,
        (["NOT_COORDINATOR", "NONE", "GROUP_ID_NOT_FOUND"], [-1]),
    ),
    FieldCase(
        "DeleteGroups",
        "groups_names",
        "a group with members stays",
        lambda session: [joined(session).delete(), rebalancing(session, DrivenGroup.delete)],
        [["NON_EMPTY_GROUP"]] * 2,
    ),
    FieldCase(
        "DeleteGroups",
        "groups_names",
        "a member that has only been given its ID goes with the group",
        delete_with_a_pending_member,
        (["NONE"], UNKNOWN),
    ),
]
