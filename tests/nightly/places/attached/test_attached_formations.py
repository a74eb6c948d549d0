"""Two formations on one pg_auto_failover monitor, all on one machine."""

from __future__ import annotations

import pytest
import skips
import yaml
from strangers import BIN, shell, write_json
from user_hosts import bare_hosts, psql, run_outlast, start_as_postgres
from waiting import until_async

from outlast._internal.lab.hosts.base import Host

pytestmark = [pytest.mark.lab, skips.needs("pg_autoctl")]

MONITOR = "host=127.0.0.1 port=5000 user=autoctl_node dbname=pg_auto_failover"
PLAIN = f"--auth trust --no-ssl --pgctl {BIN}/pg_ctl --hostname 127.0.0.1 --run"
NODES = {"a1": ("default", 5001), "b1": ("sales", 5003), "a2": ("default", 5002), "b2": ("sales", 5004)}
SALES = "host=127.0.0.1,127.0.0.1 port=5003,5004 user=postgres dbname=postgres"


async def states(host: Host) -> dict[str, str]:
    query = "SELECT nodename, reportedstate FROM pgautofailover.node WHERE reportedstate = goalstate"
    return dict(line.split("|") for line in (await psql(host, MONITOR, query)).splitlines() if "|" in line)


async def wait_for_states(host: Host, **wanted: str) -> None:
    async def reached() -> bool:
        return wanted.items() <= (await states(host)).items()

    await until_async(reached, f"the states {wanted}", 90)


async def set_up(host: Host) -> None:
    await shell(host, "mkdir -p /run/postgresql")
    await start_as_postgres(
        host, "monitor", f"pg_autoctl create monitor --pgdata monitor --pgport 5000 {PLAIN}"
    )

    async def has_formation() -> bool:
        create = (
            "SELECT formation_id FROM pgautofailover.create_formation('sales', 'pgsql', 'postgres', true, 0)"
        )
        return await psql(host, MONITOR, create) == "sales"

    await until_async(has_formation, "the monitor", 90)
    for name, (formation, port) in NODES.items():
        if name == "a2":
            await wait_for_states(host, a1="single", b1="single")
        own = f"--pgdata {name} --name {name} --pgport {port} --formation {formation}"
        monitor = "postgres://autoctl_node@127.0.0.1:5000/pg_auto_failover"
        await start_as_postgres(host, name, f"pg_autoctl create postgres {own} --monitor {monitor} {PLAIN}")
    await wait_for_states(host, a1="primary", a2="secondary", b1="primary", b2="secondary")


async def check_clone(host: Host) -> None:
    """A copy of b1 has the system identifier of sales, and the monitor does not know it."""
    copy = f"{BIN}/pg_basebackup -h 127.0.0.1 -p 5003 -U postgres -D clone -c fast -N"
    await start_as_postgres(host, "clone", f"{copy}; exec {BIN}/postgres -D clone -p 5005 -c fsync=off")
    clone = "host=127.0.0.1 port=5005 user=postgres"

    async def answers() -> bool:
        return await psql(host, clone, "SELECT 1") == "1"

    await until_async(answers, "the clone", 90)
    await run_outlast(host, "attach", MONITOR, clone, "--name=clone", "--allow=switchover")
    refused = await run_outlast(host, "switchover", "--lab=clone")
    assert refused.code == 64 and "is not the primary of sales/0" in refused.err


async def check_dump_is_kept(host: Host) -> None:
    """Whatever could restart or rebuild a node is refused while its backup_directory holds a file."""
    data = await psql(host, "host=127.0.0.1 port=5003 user=postgres", "SHOW data_directory")
    number = await psql(host, MONITOR, "SELECT nodeid FROM pgautofailover.node WHERE nodename = 'b1'")
    dump = f"{data}/../backup/node_{number}/nightly.dump"
    await shell(host, f"touch {dump}")
    for command in (
        "inject process_pause --lab=sales --on=b1 --for=1s --set=process=manager",
        "switchover --lab=sales",
        "drill switchover --lab=sales",
        "drill switchover --lab=sales --dry-run",
        "doctor --lab=sales",
        "assess sales --in-place --dry-run",
        "assess sales --in-place --yes",
    ):
        done = await run_outlast(host, *command.split())
        assert done.code != 0 and "nightly.dump" in done.out + done.err, (command, done)
    await shell(host, f"rm {dump}")


async def check_without_shell(host: Host, document: dict) -> None:
    """A superuser lists backup_directory through SQL. Any other user is refused, or must consent."""
    file, primary = host.folder / "sales.yaml", "host=127.0.0.1 port=5003 user=postgres"
    dry_run = ("drill", "switchover", "--lab=sales", "--dry-run")
    await run_outlast(host, "attach", write_json(file, document), "--allow=load")
    empty = await run_outlast(host, *dry_run)
    assert empty.code == 0 and "backup_directory" not in empty.err, empty

    data = await psql(host, primary, "SHOW data_directory")
    number = await psql(host, MONITOR, "SELECT nodeid FROM pgautofailover.node WHERE nodename = 'b2'")
    directory = f"{data}/../backup/node_{number}"
    await shell(host, f"mkdir -p {directory}; chown --reference={data} {directory}; touch {directory}/.dump")
    refused = await run_outlast(host, "switchover", "--lab=sales")
    assert refused.code != 0 and ".dump" in refused.err, refused
    await shell(host, f"rm {directory}/.dump")

    await psql(host, primary, "CREATE USER app IN ROLE pg_monitor; GRANT CREATE ON DATABASE postgres TO app")
    await run_outlast(host, "attach", write_json(file, document | {"user": "app"}), "--allow=load")
    refused = await run_outlast(host, "drill", "switchover", "--lab=sales")
    assert refused.code != 0 and "--allow side-effects" in " ".join(refused.err.split()), refused
    await run_outlast(host, "attach", str(file), "--allow=load,side-effects")
    assert (await run_outlast(host, *dry_run)).code == 0


async def test_only_the_formation_of_the_attached_nodes_is_read_and_switched_over() -> None:
    async with bare_hosts("formations", {"db": "10.77.0.11"}) as (host,):
        await set_up(host)
        unclear = await run_outlast(host, "attach", MONITOR)
        assert unclear.code != 0 and "several clusters: default/0, sales/0" in unclear.err
        alone = await run_outlast(host, "attach", SALES, "--name=alone")
        assert "pg_auto_failover appears to manage these servers: specify the monitor" in alone.err
        await check_clone(host)

        found = await run_outlast(host, "attach", MONITOR, SALES, "--name=sales", "--json")
        assert (found.json["primary"], sorted(found.json["nodes"])) == ("b1", ["b1", "b2"])
        file = host.folder / "sales.yaml"
        written = yaml.safe_load(file.read_text()) | {"allow": ["switchover", "faults=process_pause"]}
        assert written["scope"] == "sales/0"
        await check_without_shell(host, written)

        await run_outlast(host, "attach", write_json(file, written | {"scope": "default/0"}))
        refused = await run_outlast(host, "switchover", "--lab=sales")
        assert refused.code == 64 and "no group default/0 on the monitor matches" in refused.err

        unpinned = {key: value for key, value in written.items() if key not in ("scope", "system_id")}
        unpinned["nodes"] = [node | {"via": ["env"]} for node in written["nodes"]]
        await run_outlast(host, "attach", write_json(file, unpinned))
        assert (await run_outlast(host, "switchover", "--lab=sales", "--json")).json["primary"] == "b2"
        await wait_for_states(host, a1="primary", a2="secondary", b1="secondary", b2="primary")
        timeline = "SELECT pg_is_in_recovery(), timeline_id FROM pg_control_checkpoint()"
        assert await psql(host, "host=127.0.0.1 port=5001 user=postgres", timeline) == "f|1"

        pause = ("inject", "process_pause", "--lab=sales", "--on=b1", "--for=1s", "--set=process=manager")
        assert (await run_outlast(host, *pause)).code == 0, "one of five pg_autoctl is that of b1"

        allowed = unpinned | {"allow": ["load", "faults=all"]}
        await run_outlast(host, "attach", write_json(file, allowed))
        await check_dump_is_kept(host)
