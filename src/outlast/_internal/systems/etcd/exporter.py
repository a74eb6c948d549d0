"""Samples etcd for Outlast's Prometheus exporter, through etcd's JSON gateway."""

from __future__ import annotations

import asyncio
import base64
from collections.abc import Mapping, Sequence
from typing import Final

from outlast._internal.lab.interfaces import http
from outlast._internal.monitoring.exporter.config import ExporterTarget
from outlast._internal.monitoring.exporter.probes import LOOK_TIMEOUT_S, SystemProbes
from outlast._internal.monitoring.exporter.state import MemberSample, StoreSample

_NOBODY: Final = MemberSample(is_up=False)


async def probe_members(members: Sequence[ExporterTarget]) -> StoreSample:
    """Return the status of every member, and whether a quorum read succeeds. The requests run concurrently."""
    answers, read = await asyncio.gather(
        asyncio.gather(*(_status(member) for member in members)),
        get_prefix(members, "outlast/quorum", LOOK_TIMEOUT_S),
    )
    members_seen = {member.name: answer for member, answer in zip(members, answers, strict=True)}
    return StoreSample(members_seen, read is not None)


async def get_prefix(
    members: Sequence[ExporterTarget], prefix: str, timeout_s: float
) -> Mapping[str, str] | None:
    """Read all keys under ``prefix`` linearizably, or return None if that fails on every member.

    The keys of the result have the prefix removed.
    """
    start = prefix.encode()
    wanted = {
        "key": base64.b64encode(start).decode(),
        "range_end": base64.b64encode(start[:-1] + bytes([start[-1] + 1])).decode(),
    }

    async def ask(member: ExporterTarget) -> Mapping[str, str]:
        answer = await http.request(
            None, (member.address, member.port), "POST", "/v3/kv/range", timeout_s=timeout_s, body=wanted
        )
        if answer.status != 200 or not isinstance(body := answer.body, dict):
            raise ConnectionError(f"{member.name} returned HTTP {answer.status}")
        return {
            base64.b64decode(pair["key"]).decode().removeprefix(prefix): base64.b64decode(
                pair.get("value", "")  # The gateway omits an empty value.
            ).decode()
            for pair in body.get("kvs", [])
        }

    # Try the first member alone, which is usually enough. Then try the others concurrently, so that the
    # timeouts of hung members do not add up.
    if members:
        try:
            return await ask(members[0])
        except (OSError, ValueError):
            pass
    for done in asyncio.as_completed([asyncio.ensure_future(ask(member)) for member in members[1:]]):
        try:
            return await done
        except (OSError, ValueError):
            continue
    return None


async def _status(member: ExporterTarget) -> MemberSample:
    try:
        answer = await http.request(
            None,
            (member.address, member.port),
            "POST",
            "/v3/maintenance/status",
            timeout_s=LOOK_TIMEOUT_S,
            body={},
        )
    except OSError:
        return _NOBODY
    if answer.status != 200 or not isinstance(body := answer.body, dict):
        return _NOBODY
    own, leader = str(body.get("header", {}).get("member_id", "")), str(body.get("leader", "0"))
    return MemberSample(
        True,
        is_leader=own == leader,
        has_leader=leader != "0",
        term=int(body.get("raftTerm", 0)),
        index=int(body.get("raftIndex", 0)),
    )


PROBES: Final = SystemProbes(store=probe_members)
