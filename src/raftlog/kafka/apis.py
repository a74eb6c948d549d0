"""The Kafka APIs that raftlog supports, and their versions.

Flexible versions (those with tagged fields) are supported only where they add something, or where a client
sends them without negotiating. docs/systems/raftlog.md lists the clients that are known to work.
"""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable
from types import ModuleType
from typing import Any, Final, NamedTuple

from raftlog.kafka import (
    coordinator_requests,
    group_admin_requests,
    group_requests,
    login,
    metadata_requests,
    offset_requests,
    topic_requests,
    topic_settings,
    transaction_requests,
)
from raftlog.kafka.broker import KafkaBroker
from raftlog.kafka.errors import code
from raftlog.kafka.schemas import NO_THROTTLE, make, schema
from raftlog.kafka.sliced_codec import SlicedReader, packed_in_turns

_SOFTWARE: Final = re.compile(r"[a-zA-Z0-9]([a-zA-Z0-9.-]*[a-zA-Z0-9])?")
"""The pattern that a client's software name and version must match (KIP-511)."""


class Api(NamedTuple):
    """One Kafka API.

    Attributes:
        versions: The lowest and the highest advertised version.
        handle: The request handler. It is None for Produce and Fetch, which server.py handles itself.
    """

    name: str
    versions: tuple[int, int]
    handle: Callable[[KafkaBroker, Any, ModuleType], Awaitable[Any]] | None


async def answer(broker: KafkaBroker, api: Api, version: int, data: bytes, at: int) -> bytes:
    """Decode and handle a request, and return the response without its correlation id. Raises ProtocolError.

    Args:
        at: The offset in ``data`` at which decoding starts, just after the client id in the request header.
    """
    kind, types, tagged = schema(api.name, version)
    turns = broker.node.turns
    if api.name == "metadata" and tagged and data[at + 1 : -4] == bytes(4):
        # librdkafka encodes "all topics" as four zero bytes instead of one, and Kafka tolerates that.
        # https://github.com/confluentinc/librdkafka/issues/5049
        at += 3
    request = await SlicedReader(data, at, turns).read(kind, in_header=tagged)
    assert api.handle is not None
    # An ApiVersions response has no tagged fields in its header, because clients must read it before they
    # know the supported versions.
    head = b"\0" * (tagged and api.name != "api_versions")
    return head + await packed_in_turns(await api.handle(broker, request, types), turns)


async def api_versions(_broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Handle ApiVersions, which lists the supported APIs and their versions."""
    software = (
        (request.client_software_name, request.client_software_version) if request.__version__ >= 3 else ()
    )
    if not all(map(_SOFTWARE.fullmatch, software)):
        return make(
            types.ApiVersionsResponse,
            error_code=code("INVALID_REQUEST"),
            api_keys=(),
            throttle_time=NO_THROTTLE,
        )
    return make(
        types.ApiVersionsResponse,
        error_code=code(""),
        api_keys=tuple(
            make(types.ApiVersion, api_key=key, min_version=api.versions[0], max_version=api.versions[1])
            for key, api in sorted(APIS.items())
        ),
        throttle_time=NO_THROTTLE,
    )


APIS: Final[dict[int, Api]] = {
    0: Api("produce", (0, 8), None),
    1: Api("fetch", (4, 11), None),
    2: Api("list_offsets", (1, 7), offset_requests.list_offsets),
    3: Api("metadata", (1, 10), metadata_requests.metadata),
    8: Api("offset_commit", (2, 7), group_requests.offset_commit),
    9: Api("offset_fetch", (1, 7), group_requests.offset_fetch),
    10: Api("find_coordinator", (0, 2), coordinator_requests.find_coordinator),
    11: Api("join_group", (0, 5), group_requests.join_group),
    12: Api("heartbeat", (0, 3), group_requests.heartbeat),
    13: Api("leave_group", (0, 3), group_requests.leave_group),
    14: Api("sync_group", (0, 3), group_requests.sync_group),
    15: Api("describe_groups", (0, 4), group_admin_requests.describe_groups),
    16: Api("list_groups", (0, 4), group_admin_requests.list_groups),
    17: Api("sasl_handshake", (0, 1), login.late_handshake),
    18: Api("api_versions", (0, 3), api_versions),
    19: Api("create_topics", (2, 4), topic_requests.create_topics),
    20: Api("delete_topics", (1, 3), topic_requests.delete_topics),
    21: Api("delete_records", (0, 1), topic_requests.delete_records),
    22: Api("init_producer_id", (0, 4), transaction_requests.init_producer_id),
    23: Api("offset_for_leader_epoch", (2, 3), offset_requests.offset_for_leader_epoch),
    24: Api("add_partitions_to_txn", (0, 3), transaction_requests.add_partitions_to_txn),
    25: Api("add_offsets_to_txn", (0, 3), transaction_requests.add_offsets_to_txn),
    26: Api("end_txn", (0, 3), transaction_requests.end_txn),
    28: Api("txn_offset_commit", (0, 3), transaction_requests.txn_offset_commit),
    32: Api("describe_configs", (1, 3), topic_settings.describe_configs),
    33: Api("alter_configs", (0, 1), topic_settings.alter_configs),
    36: Api("sasl_authenticate", (0, 1), login.late_authenticate),
    37: Api("create_partitions", (0, 1), topic_requests.create_partitions),
    42: Api("delete_groups", (0, 1), group_admin_requests.delete_groups),
    44: Api("incremental_alter_configs", (0, 0), topic_settings.incremental_alter_configs),
    47: Api("offset_delete", (0, 0), group_requests.offset_delete),
}
"""Every supported API, by its key.

Produce 0 to 2 and SaslHandshake 0 are answered with an error. They are advertised only because librdkafka
mistakes a broker without them for an old Kafka version.
"""
