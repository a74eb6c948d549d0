"""Collects Patroni's state for the lab's Prometheus exporter: whether each Patroni is alive, and its keys in etcd."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Mapping
from typing import Final

from outlast._internal.deployment.patroni_values import tag_barring_promotion
from outlast._internal.monitoring.exporter.config import ExporterConfig
from outlast._internal.monitoring.exporter.probes import LOOK_TIMEOUT_S, SystemProbes
from outlast._internal.monitoring.exporter.state import ManagerSample
from outlast._internal.systems.etcd import exporter as etcd
from outlast._internal.systems.patroni.rest import REST_PORT, PatroniApi


class PatroniProbe:
    """Checks each Patroni's liveness endpoint, and gets the state of all members from a single etcd read."""

    def __init__(self, config: ExporterConfig) -> None:
        self._config = config

    async def sample(self) -> Mapping[str, ManagerSample]:
        """Return a sample of each node's Patroni, by node name."""
        config = self._config
        apis = [PatroniApi(node.name, (node.address, REST_PORT)) for node in config.nodes]
        alive, stored = await asyncio.gather(
            asyncio.gather(*(api.is_alive(LOOK_TIMEOUT_S) for api in apis)),
            etcd.get_prefix(config.dcs, f"/service/{config.scope}/", LOOK_TIMEOUT_S),
        )
        keys = stored or {}
        settings = _parsed(keys.get("config"))
        synchronous = _parsed(keys.get("sync"))
        samples = {}
        for node, is_alive in zip(config.nodes, alive, strict=True):
            member = _parsed(keys.get(f"members/{node.name}"))
            is_barred = bool(tag_barring_promotion(member.get("tags")))
            can = stored is not None and not is_barred and not settings.get("pause")
            if config.sync != "off":
                can = can and node.name in str(synchronous.get("sync_standby") or "").split(",")
            state = str(member.get("state") or ("unknown" if stored is None else "not a member"))
            samples[node.name] = ManagerSample(is_alive, state, can)
        return samples


def _parsed(text: str | None) -> dict[str, object]:
    try:
        value = json.loads(text or "{}")
    except ValueError:
        return {}
    return value if isinstance(value, dict) else {}


PROBES: Final = SystemProbes(PatroniProbe, etcd.probe_members)
