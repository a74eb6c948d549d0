"""The FindCoordinator request, for groups and transactional IDs."""

from __future__ import annotations

from types import ModuleType
from typing import Any, Final

from raftlog.config import split_address
from raftlog.kafka.broker import KafkaBroker
from raftlog.kafka.caller import group_denied, transactional_id_denied
from raftlog.kafka.errors import code
from raftlog.kafka.schemas import NO_THROTTLE, make

_GROUP: Final = 0


async def find_coordinator(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Say who coordinates a group or a transactional id: the leader, whichever it is."""
    address = broker.brokers().get(broker.leader)
    error, message = "", None
    is_group = getattr(request, "key_type", _GROUP) == _GROUP
    if denied := (group_denied if is_group else transactional_id_denied)("describe", request.key):
        error = denied
    elif not is_group and broker.transactions.unavailable:
        error, message = (
            "TRANSACTIONAL_ID_AUTHORIZATION_FAILED",
            broker.transactions.unavailable,
        )  # no client retries it
    elif not address:
        error, message = "COORDINATOR_NOT_AVAILABLE", "there is currently no leader"
    host, port = split_address(address) if address and not error else ("", -1)
    return make(
        types.FindCoordinatorResponse,
        throttle_time=NO_THROTTLE,
        error_code=code(error),
        error_message=message,
        node_id=-1 if error else broker.leader,
        host=host,
        port=port,
    )
