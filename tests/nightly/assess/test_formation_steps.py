"""The steps that ``assess`` prints for pg_auto_failover's remedies, run on a real formation."""

import asyncio
import re

import pytest
from formation_files import DATA, NODES, write_formation
from program import outlast
from skips import needs

from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.places.as_written.remedies.fixes import changes_of
from outlast._internal.places.as_written.remedies.setting_edits import setting_changes
from outlast._internal.places.as_written.sandbox.hosts import run_on

pytestmark = [pytest.mark.lab, pytest.mark.slow, pytest.mark.timeout(400)]
PLACES = {"one node": ["db2"], "every node": list(NODES), "the monitor": ["mon"]}


async def run(cluster, host, *argv, user="postgres"):
    done = await run_on(cluster.lab.hosts[host], *argv, user=user, timeout_s=90)
    assert done.code == 0, (host, argv, done.stdout, done.stderr)
    return done.stdout.strip()


def fix(sync, number):
    return {
        "sync": sync,
        "nodes.2.priority": number,
        "pg_auto_failover.primary_demote_timeout": number * 1000,
        "pg_auto_failover.network_partition_timeout": number,
    }


async def expect(cluster, standbys, number):
    for host, query, wanted in [
        ("mon", "SHOW pgautofailover.primary_demote_timeout", f"{number}s"),
        ("mon", "SELECT number_sync_standbys FROM pgautofailover.formation", str(standbys)),
        ("mon", "SELECT candidatepriority FROM pgautofailover.node WHERE nodehost = 'db3'", str(number)),
        ("db1", "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'", "2"),
    ]:
        database = "pg_auto_failover" if host == "mon" else "postgres"
        assert await run(cluster, host, "psql", "-XAtc", query, database) == wanted
    await expect_logged(cluster, f"network_partition_timeout is now {number};")


async def expect_logged(cluster, pattern):
    async def silent():
        logs = {host: "".join(log.read_text() for log in cluster.log_files(host).values()) for host in NODES}
        return ", ".join(host for host, text in logs.items() if not re.search(pattern, text))

    await wait_for(silent, 20, f"every keeper to log {pattern}")


@needs("ip", "pg_autoctl")
async def test_the_printed_steps_change_a_running_formation(request, tmp_path):
    write_formation(tmp_path / "site", is_synchronous=False)
    request.addfinalizer(lambda: outlast("down", "--lab=steps"))
    done = await asyncio.to_thread(outlast, "up", str(tmp_path / "site"), "--name=steps", timeout_s=200)
    assert done.code == 0, done.err
    cluster = lookup.attach("steps")

    more = {"postgresql.parameters.wal_sender_timeout": "10s", "pg_auto_failover.monitor_keepalives": 1}
    _, *steps = changes_of(cluster.spec, fix("strict", 12) | more)[0].steps
    for step in steps * 2:  # They are meant to be safe to repeat.
        assert not step.startswith("(untested)")
        hosts, command = re.search(r"On ([\w, ]+), run as root: (.*)", step, re.DOTALL).groups()
        for host in hosts.split(", "):
            await run(cluster, host, "sh", "-c", command, user="root")
    await expect(cluster, 1, 12)
    await expect_logged(cluster, "monitor uri is now .*tcp_user_timeout")
    for host in NODES:
        assert await run(cluster, host, "psql", "-XAtc", "SHOW wal_sender_timeout") == "10s"

    # These are the steps for files that are not arranged by host.
    for change in setting_changes(cluster.spec, fix("on", 25)):
        for step in change.steps:
            place, command = re.fullmatch(r"On (.*), run: (.*)", step).groups()
            program = ["psql", "-Xc"] if place == "the monitor" else ["env", f"PGDATA=/{DATA}", "sh", "-ec"]
            for host in PLACES[place]:
                await run(cluster, host, *program, command)
    await expect(cluster, 0, 25)
