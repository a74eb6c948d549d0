"""The table of nodes shows each standby's lag, and has no empty columns."""

from __future__ import annotations

from dataclasses import replace

import pytest

from outlast._internal.base.config import load_cluster
from outlast._internal.frontends.cli.lab.node_lines import node_rows
from outlast._internal.lab.clusters.changed_timeouts import changed_timeouts
from outlast._internal.lab.interfaces.base import NodeView, Role

PRIMARY = NodeView("n1", Role.PRIMARY, "10.0.0.1", 5432, None, "running", True, timeline=1)
STANDBY = NodeView(
    "n2",
    Role.STANDBY,
    "10.0.0.2",
    5432,
    None,
    "streaming",
    True,
    timeline=1,
    write_lag_s=0.0004,
    flush_lag_s=0.0012,
    replay_lag_s=1.5,
    lag_bytes=8192,
    sync="sync",
    slot_active=True,
)


def test_a_standbys_lags_and_slot_are_shown() -> None:
    rows = node_rows([PRIMARY, STANDBY, replace(STANDBY, name="n3", flush_lag_s=None, slot_active=False)])
    columns = dict(zip(rows[0], zip(*rows[1:], strict=True), strict=True))
    assert columns["lag"] == ("", "8,192 B", "8,192 B")
    assert columns["write/flush/replay"] == ("", "0.4/1.2/1500.0 ms", "0.4/?/1500.0 ms")
    assert columns["slot"] == ("", "active", "inactive")


def test_an_empty_column_is_left_out() -> None:
    assert node_rows([PRIMARY])[0] == ("node", "role", "state", "timeline", "address")


@pytest.mark.parametrize("profile", ["default", "fast"])
@pytest.mark.parametrize(
    ("system", "name"),
    [
        ("patroni", "ttl"),
        ("pg_auto_failover", "network_partition_timeout"),
        ("pgpool", "health_check_period"),
        ("repmgr", "reconnect_attempts"),
    ],
)
def test_only_timeouts_that_differ_from_the_profile_are_named(system: str, name: str, profile: str) -> None:
    assert changed_timeouts(load_cluster(system, [f"profile={profile}"])) == {}
    assert changed_timeouts(load_cluster(system, [f"profile={profile}", f"{system}.{name}=77"])) == {name: 77}
