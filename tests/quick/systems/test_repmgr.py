"""What a cluster file may say of repmgr."""

from __future__ import annotations

import asyncio
from unittest.mock import AsyncMock

import pytest

from outlast._internal.base.config import load_cluster
from outlast._internal.systems.repmgr import settings
from outlast._internal.systems.repmgr.member import RepmgrMember


@pytest.mark.parametrize(
    ("setting", "message"),
    [
        ("repmgr.reconect_attempts=3", "did you mean 'reconnect_attempts'"),
        ("repmgr.reconnect_attempts=often", "must be an integer"),
        ("repmgr.monitor_interval_secs=0", "at least 1"),
        ("repmgr.rejoin_delay=-1", "at least 0"),
        ("repmgr.always_promote=perhaps", "on, off"),
        ("repmgr.failover=auto", "automatic, manual"),
        ("nodes=[{tags: {nosync: true}}]", "location"),
        ("watchdog=on", "child_nodes_disconnect_command"),
    ],
)
def test_what_repmgr_would_ignore_or_stop_at_is_refused(setting: str, message: str) -> None:
    assert message in str(settings.illegal(load_cluster("repmgr", [setting])))


def test_the_allowed_outage_follows_the_settings() -> None:
    usual = settings.outage_model(load_cluster("repmgr"))
    shorter = settings.outage_model(load_cluster("repmgr", ["repmgr.reconnect_interval=5"]))
    assert usual.outage_s - shorter.outage_s == 6 * 5


def test_a_rejoin_recognises_the_registered_primary_whatever_its_connection_options() -> None:
    server = AsyncMock()
    registered = [settings.conninfo(address, "keepalives=1") for address in ("10.0.0.21", "10.0.0.2")]
    server.ask.side_effect = registered
    asyncio.run(RepmgrMember(server)._wait_until_registered("10.0.0.2"))
    assert server.ask.await_count == 2
