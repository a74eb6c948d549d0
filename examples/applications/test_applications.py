"""Test that a program survives the loss of the primary. Replace the command line with your own.

The program runs on a lab host, so its TCP settings are tested against a host that really is down.
"""

from __future__ import annotations

import sys
import time
from pathlib import Path

import pytest

PROGRAM = Path(__file__).parent / "python/with_psycopg.py"

pytestmark = [
    pytest.mark.ha_cluster("patroni", nodes=3, sync="on", profile="fast"),
    pytest.mark.ha_slow,
    pytest.mark.ha_destructive,
]


def test_the_program_reconnects_and_stores_every_order_once(ha_cluster, monkeypatch):
    monkeypatch.chdir(PROGRAM.parent)
    argv = [sys.executable, PROGRAM.name, "hardened", "1", "4"]
    # A reference client from the driver kit runs alongside it, and shows when the cluster was writable.
    with (
        ha_cluster.history("drivers", argv=argv, only=["sqlalchemy-hardened"]) as load,
        ha_cluster.inject("host_power_off", on="primary"),
    ):
        ha_cluster.wait_until("failed-over")
        time.sleep(15)  # the old primary stays off for longer than the program may take to reconnect
    load.result.assert_passed()
