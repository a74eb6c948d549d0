"""A lab is ready only when every Pgpool-II names the primary."""

import asyncio
import shutil

import pytest
from checkout import CHECKOUT
from labs import lab_up
from skips import needs

from outlast._internal.base.config import load_cluster
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.places.as_written.reading.reader import stack_of
from outlast._internal.places.as_written.startup.pgpool_start import PgpoolStart

pytestmark = [pytest.mark.lab, pytest.mark.timeout(300), needs("pgpool", "pcp_node_info")]

STALLING_UNIT = """
[Service]
ExecStartPost=/bin/bash /etc/pgpool2/stall.sh
"""
STALL = """
(sleep 2; pid=$(tr -dc 0-9 < /run/postgresql/pgpool.pid); kill -STOP $pid; sleep 13; kill -CONT $pid) &
"""
"""Pauses the main process, which searches for the primary, while its watchdog wins the election."""


def test_every_member_knows_the_primary_although_the_leader_starts_slowly(tmp_path, monkeypatch):
    files = shutil.copytree(CHECKOUT / "benchmarks/detection_corpus/clusters/pgpool", tmp_path / "prod")
    drop_in = files / "db1/etc/systemd/system/pgpool2.service.d/stall.conf"
    drop_in.parent.mkdir(exist_ok=True)
    drop_in.write_text(STALLING_UNIT)
    (files / "db1/etc/pgpool2/stall.sh").write_text(STALL)
    for script in ("failover.sh", "follow.sh"):
        (files / "db1/etc/pgpool2" / script).write_text("#!/bin/sh\n")
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path))
    with lab_up(tmp_path, "slow", load_cluster(str(files))):
        cluster = lookup.attach("slow")
        start = PgpoolStart(cluster, stack_of(cluster.spec), print)
        for pool in start.pools:
            assert asyncio.run(cluster.runbook().role_of(pool, "db1")) == "primary"
        for host in ("db2", "db3"):  # a member searches only if the leader named no primary
            assert "find_primary_node" not in cluster.log_files(host)["pgpool"].read_text()

        async def unnoticed() -> str:
            return "" if "does not name db1" in await start.disagreement() else "the members agree"

        # This changes only what Pgpool-II believes.
        asyncio.run(cluster.runbook()._pcp(start.pools[0], "pcp_promote_node", ["db2"]))
        asyncio.run(wait_for(unnoticed, 30, "the wrong primary to be noticed"))
