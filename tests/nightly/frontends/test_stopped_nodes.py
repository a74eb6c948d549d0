"""A node that the user has stopped stays stopped, under each ready-made manager."""

import asyncio
import time

import pytest
from program import outlast
from skips import needs
from waiting import until

from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.clusters.service_registry import process_ids

pytestmark = [pytest.mark.lab, pytest.mark.timeout(400)]
WATCH_S = 12


def succeed(*words):
    done = outlast(*words)
    assert done.code == 0, done
    return done


def primary():
    return outlast("status", "--json").json["primary"]


@pytest.fixture
def stopped_primary(preset):
    succeed("up", preset, "--set", "profile=fast")
    try:
        old = primary()
        succeed("stop", old)
        yield old
    finally:
        outlast("down")


@pytest.mark.parametrize(
    ("preset", "starting"),
    [
        pytest.param("pgpool", "start", marks=needs("pgpool")),
        pytest.param("pgpool-watchdog", "heal", marks=needs("pgpool")),
        pytest.param("repmgr", "start", marks=needs("repmgr")),
        pytest.param("pg_auto_failover", "heal", marks=needs("pg_autoctl")),
        ("streaming", "heal"),
        ("patroni", "start"),
    ],
)
def test_a_stopped_primary_is_replaced_and_stays_down(preset, starting, stopped_primary):
    old = stopped_primary
    if preset == "streaming":
        succeed("failover")
    until(lambda: primary() not in (None, old), "another primary", 90)
    for action in ("restart", "reseed"):
        assert f"outlast start {old}" in outlast(action, old).err

    cluster = lookup.attach(None)
    end_s = time.monotonic() + WATCH_S

    def has_stayed_down():
        assert not asyncio.run(process_ids(cluster, old, "postgres"))
        return time.monotonic() > end_s

    until(has_stayed_down, "the end of the watch")
    succeed(*(("start", old) if starting == "start" else ("heal",)))
    assert asyncio.run(cluster.view()).node(old).healthy
