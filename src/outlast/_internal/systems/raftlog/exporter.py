"""Samples raftlog's members through their admin API, for Outlast's Prometheus exporter."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Final

from outlast._internal.lab.interfaces import http
from outlast._internal.monitoring.exporter.config import ExporterTarget
from outlast._internal.monitoring.exporter.probes import LOOK_TIMEOUT_S, SystemProbes
from outlast._internal.monitoring.exporter.state import MemberSample, StoreSample


async def probe_raftlog(members: Sequence[ExporterTarget]) -> StoreSample:
    """Return the status of every member, and whether any of them can serve a linearizable read."""
    answers, reads = await asyncio.gather(
        asyncio.gather(*(_status(member) for member in members)),
        asyncio.gather(*(_can_read(member) for member in members)),
    )
    return StoreSample(
        {member.name: answer for member, answer in zip(members, answers, strict=True)}, any(reads)
    )


async def _status(member: ExporterTarget) -> MemberSample:
    try:
        answer = await http.request(
            None, (member.address, member.port), "GET", "/status", timeout_s=LOOK_TIMEOUT_S
        )
    except OSError:
        return MemberSample(is_up=False)
    if answer.status != 200 or not isinstance(body := answer.body, dict):
        return MemberSample(is_up=False)
    return MemberSample(
        True,
        is_leader=body.get("role") == "leader",
        has_leader=bool(body.get("leader")),
        term=int(body.get("term", 0)),
        index=int(body.get("last_index", 0)),
    )


async def _can_read(member: ExporterTarget) -> bool:
    try:
        answer = await http.request(
            None, (member.address, member.port), "GET", "/kv/outlast", timeout_s=LOOK_TIMEOUT_S
        )
    except OSError:
        return False
    return answer.status in (200, 404)


PROBES: Final = SystemProbes(store=probe_raftlog)
