"""Debian's pg_auto_failover and repmgr, set up by hand with none of our code, and attached over SSH."""

from __future__ import annotations

import json
import os
from pathlib import Path

import pytest
import skips
from strangers import AS_POSTGRES, BIN, NODES, SSH_PORT, outlast_on, serve_ssh, shell
from waiting import until_async

from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.hosts.base import Lab, Program
from outlast._internal.lab.hosts.runtimes import NETNS, LabPlan, runtime

pytestmark = [
    pytest.mark.lab,
    pytest.mark.slow,
    pytest.mark.timeout(600),
    skips.needs("sshd", "ssh", "pg_autoctl"),
    skips.unless(None if Path(BIN, "repmgr").exists() and not os.geteuid() else "Debian's repmgr, and root"),
]

MONITOR, FIRST = "10.77.0.5", NODES["db1"]
MONITOR_URI = f"postgres://autoctl_node@{MONITOR}/pg_auto_failover"
TRUST = "printf 'host all all samenet trust\\nhost replication all samenet trust\\n' >>data/pg_hba.conf"


async def boot(lab: Lab, name: str, address: str, set_up: str, daemon: str) -> None:
    """Add a host, and run a script and then a daemon there as postgres."""
    host = await lab.add_host(name, address)
    await shell(host, "mkdir -p /run/postgresql")
    env = {
        "PATH": f"{BIN}:/usr/bin",
        "HOME": str(host.folder),
        "PGDATA": str(host.folder / "data"),
        "USER": "postgres",
    }
    script = f"trap 'touch failed' EXIT\n{set_up}\ntouch ready\nexec {daemon}"
    await host.spawn(Program("boot", [*AS_POSTGRES, "sh", "-ec", script], "log/boot.log", env))
    await until_async(lambda: any((host.folder / end).exists() for end in ("ready", "failed")), name, 90)
    assert (host.folder / "ready").exists(), (host.folder / "log/boot.log").read_text()


async def set_up_pg_auto_failover(lab: Lab) -> tuple[list[str], list[str]]:
    """Set the cluster up, and return the target to attach and the DCS."""
    plain = f"--auth trust --no-ssl --pgctl {BIN}/pg_ctl --pgport 5432"
    await boot(
        lab, "monitor", MONITOR, f"pg_autoctl create monitor {plain} --hostname {MONITOR}", "pg_autoctl run"
    )
    for name, address in NODES.items():
        create = (
            f"pg_autoctl create postgres {plain} --name {name} --hostname {address} --monitor {MONITOR_URI}"
        )
        await boot(lab, name, address, f"{create} --replication-quorum false\n{TRUST}", "pg_autoctl run")
    return [MONITOR_URI, f"host={FIRST} user=postgres"], [f"{MONITOR}:5432"]


async def set_up_repmgr(lab: Lab) -> tuple[list[str], list[str]]:
    """Set the cluster up, and return the target to attach and the DCS."""
    for number, (name, address) in enumerate(NODES.items(), start=1):
        repmgr = "repmgr -f $HOME/repmgr.conf"
        config = f"""cat >repmgr.conf <<END
node_id={number}
node_name={name}
conninfo='host={address} user=postgres dbname=postgres connect_timeout=2'
data_directory='$PGDATA'
failover=automatic
promote_command='{repmgr} standby promote'
follow_command='{repmgr} standby follow --upstream-node-id=%n'
reconnect_attempts=2
reconnect_interval=1
END
"""
        if address == FIRST:
            settings = "listen_addresses='*'\\nshared_preload_libraries=repmgr\\n"
            data, role = f'initdb\n{TRUST}\nprintf "{settings}" >>data/postgresql.conf', "primary"
        else:
            data, role = (
                f"{repmgr} -h {FIRST} -U postgres -d postgres standby clone --fast-checkpoint",
                "standby",
            )
        set_up = f"{config}{data}\npg_ctl start\n{repmgr} {role} register"
        await boot(lab, name, address, set_up, "repmgrd -f $HOME/repmgr.conf --daemonize=false")
    return [f"host={FIRST} user=postgres"], []


@pytest.mark.parametrize("system", ["pg_auto_failover", "repmgr"])
async def test_a_primary_that_is_cut_off_loses_writes_as_in_our_track_record(system: str) -> None:
    lab = await runtime(NETNS).create(lookup.lab_folder("debian"), LabPlan("10.77.0.0/24"))
    try:
        sources, dcs = await (set_up_repmgr if system == "repmgr" else set_up_pg_auto_failover)(lab)
        laptop = await lab.add_host("laptop", "10.77.0.100")
        await serve_ssh(lab, list(NODES), laptop.folder)

        async def streaming() -> bool:
            query = "SELECT count(*) FROM pg_sleep(2), pg_stat_replication WHERE state = 'streaming'"
            return await shell(laptop, f'{BIN}/psql -h {FIRST} -U postgres -Atc "{query}"') == "2\n"

        await until_async(streaming, "two standbys", 60)
        found = await outlast_on(laptop, "attach", *sources, "--ssh=root", "--name=orders")
        assert set(found["nodes"]) == set(NODES)
        with (laptop.folder / "orders.yaml").open("a") as file:
            file.write(f"dcs: {json.dumps(dcs)}\nssh_options: [-F, ssh_config, -p, {SSH_PORT}]\n")
        await outlast_on(laptop, "attach", "orders.yaml", "--allow=load,faults=net_partition")
        gently = ("--set=workload.append.rate=50/s", "--set=recovery=15s")
        cut = await outlast_on(laptop, "drill", "primary-partition", "--lab=orders", *gently)
        assert cut["verdict"] == "fail" and cut["acked_lost"] > 0
    finally:
        await lab.destroy()
