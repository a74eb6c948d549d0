"""The requests that describe, list and delete consumer groups."""

from __future__ import annotations

from types import ModuleType
from typing import Any, Final

from raftlog.groups.coordinator import GroupView
from raftlog.groups.rebalance import Phase
from raftlog.kafka.broker import KafkaBroker
from raftlog.kafka.caller import group_denied
from raftlog.kafka.errors import code
from raftlog.kafka.schemas import NO_THROTTLE, make
from raftlog.security.users import Operation
from raftlog.store.consumer_groups import Group

_OPERATION_BITS: Final[dict[Operation, int]] = {"read": 1 << 3, "delete": 1 << 6, "describe": 1 << 8}
_OPERATIONS_OMITTED: Final = -(1 << 31)


async def describe_groups(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Return each group's state and members. Only a stable group shows its protocol and assignments."""
    error = await broker.groups.fresh()
    with_operations = getattr(request, "include_authorized_operations", False)
    return make(
        types.DescribeGroupsResponse,
        throttle_time=NO_THROTTLE,
        groups=(
            _describe(broker, name, error, types, with_operations=with_operations)
            for name in dict.fromkeys(request.groups)
        ),
    )


def _describe(broker: KafkaBroker, name: str, error: str, types: ModuleType, *, with_operations: bool) -> Any:
    # The response is generated in time slices, so the node may have lost leadership since the request began.
    error = group_denied("describe", name) or error or broker.groups.unavailable()
    view = None if error else broker.groups.view(name)
    group, phase, members = view or GroupView(Group(), Phase.EMPTY, [])
    is_stable = phase == Phase.STABLE
    operations = sum(bit for operation, bit in _OPERATION_BITS.items() if not group_denied(operation, name))
    return make(
        types.DescribedGroup,
        error_code=code(error),
        group_id=name,
        group_state="" if error else phase.value if view else "Dead",
        protocol_type=group.protocol_type,
        protocol_data=group.protocol if is_stable else "",
        members=tuple(
            make(
                types.DescribedGroupMember,
                member_id=member.id,
                group_instance_id=member.instance,
                client_id=member.client,
                client_host=f"/{member.host}",  # This is how Java formats an address.
                member_metadata=member.metadata(group.protocol) if is_stable else b"",
                member_assignment=member.assignment if is_stable else b"",
            )
            for member in members
        ),
        authorized_operations=operations if with_operations and not error else _OPERATIONS_OMITTED,
    )


async def list_groups(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """List the groups that this node coordinates. Clients ask every node and merge the lists.

    A follower returns an empty list. If there is no leader, it returns an error instead, because empty lists
    from all nodes would look like a cluster without groups.
    """
    error = await broker.groups.fresh()
    if error == "NOT_COORDINATOR":
        error = "" if broker.leader else "COORDINATOR_LOAD_IN_PROGRESS"
    coordinator = None if error else broker.groups.current()
    views = {name: coordinator.view(name) for name in coordinator.names()} if coordinator else {}
    states = {state.lower() for state in getattr(request, "states_filter", None) or ()}
    return make(
        types.ListGroupsResponse,
        throttle_time=NO_THROTTLE,
        error_code=code(error),
        groups=(
            make(
                types.ListedGroup,
                group_id=name,
                protocol_type=view.group.protocol_type,
                group_state=view.phase.value,
            )
            for name, view in views.items()
            if view
            and (not states or view.phase.value.lower() in states)
            and not group_denied("describe", name)
        ),
    )


async def delete_groups(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Delete groups that have no members, with their offsets."""
    error = await broker.groups.fresh()
    results = [
        make(
            types.DeletableGroupResult,
            group_id=name,
            error_code=code(group_denied("delete", name) or error or await broker.groups.delete(name)),
        )
        async for name in broker.node.turns.each(dict.fromkeys(request.groups_names))
    ]
    return make(types.DeleteGroupsResponse, throttle_time=NO_THROTTLE, results=tuple(results))
