"""Clusters other than Outlast's Patroni, attached from a neighbouring host that can reach their addresses."""

from __future__ import annotations

import asyncio
import json
import os
import secrets
import subprocess
import tarfile
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
import skips
from daemon import need_daemon
from program import outlast
from strangers import (
    AS_POSTGRES,
    BIN,
    NODES,
    SSH_PORT,
    outlast_on,
    passed_of_suite,
    serve_ssh,
    shell,
    write_json,
)
from waiting import for_s, until, until_async

from outlast._internal.base.config import load_cluster
from outlast._internal.lab.clusters import lifecycle, lookup
from outlast._internal.lab.hosts.base import Host, Lab, Program
from outlast._internal.lab.hosts.runtimes import NETNS, LabPlan, runtime
from outlast._internal.lab.interfaces.base import Cluster, Role
from outlast._internal.lab.routes.registry import route, with_route
from outlast._internal.postgres.faults.sql_fault import rows
from outlast._internal.systems.pg_auto_failover import settings

pytestmark = [pytest.mark.lab, pytest.mark.slow]

ETCD = "10.77.0.5"
DEBIANS_PATRONI = skips.unless(
    None if Path("/usr/bin/patroni").exists() and not os.geteuid() else "Debian's patroni, and root"
)


async def laptop_beside(cluster: Cluster) -> Host:
    laptop = await cluster.lab.add_host("laptop", next(iter(cluster.spec.spare_addresses())))
    await laptop.put("pgpass", cluster.credentials.passfile.read_bytes())
    return laptop


@skips.needs("pg_autoctl")
async def test_pg_auto_failover_is_found_by_its_monitor_which_moves_the_primary() -> None:
    spec = load_cluster("pg_auto_failover", ["profile=fast"])
    async with lifecycle.temporary(spec, "theirs", print, keep=False) as up:
        laptop = await laptop_beside(up.cluster)
        monitor = (
            f"host={settings.monitor(spec).address} user={settings.MONITOR_USER} dbname=pg_auto_failover"
        )
        node = f"host={spec.nodes[0].address} user={spec.user} dbname={spec.database}"
        found = await outlast_on(laptop, "attach", monitor, node, "--allow", "load,switchover,side-effects")
        assert (found["manager"], set(found["nodes"])) == (
            "pg_auto_failover",
            {node.name for node in spec.nodes},
        )
        report = await outlast_on(
            laptop, "drill", "switchover", "--lab", found["lab"], "--set", "workload.append.rate=50/s"
        )
        assert report["verdict"] == "pass"


@skips.needs("pgpool")
async def test_the_servers_behind_pgpool_are_found_and_the_load_goes_through_it() -> None:
    spec = load_cluster("pgpool")
    async with lifecycle.temporary(spec, "theirs", print, keep=False) as up:
        laptop = await laptop_beside(up.cluster)
        found = await outlast_on(
            laptop, "attach", route(up.cluster, "pgpool", Role.PRIMARY).dsn, "--allow", "load"
        )
        assert len(found["nodes"]) == len(spec.nodes)
        assert "clients:" in (laptop.folder / found["file"]).read_text()
        assert (await outlast_on(laptop, "load", "append", "--duration", "3s", "--rate", "20/s"))[
            "verdict"
        ] == "pass"


@skips.needs("pgbouncer", "haproxy")
async def test_a_load_goes_through_a_pooler_and_stays_in_its_schema() -> None:
    spec = with_route(load_cluster("streaming"), "pgbouncer")
    async with lifecycle.temporary(spec, "theirs", print, keep=False) as up:
        laptop, primary = await laptop_beside(up.cluster), spec.nodes[0]
        await rows(up.cluster, primary.name, f"ALTER ROLE {spec.user} CREATEROLE")  # as at a cloud provider
        found = await outlast_on(
            laptop, "attach", f"host={primary.address} user={spec.user} dbname={spec.database}"
        )
        with (laptop.folder / found["file"]).open("a") as file:
            file.write(f"clients: {route(up.cluster, 'pgbouncer', Role.PRIMARY).dsn}\n")
        await outlast_on(laptop, "attach", found["file"], "--allow=load")
        load = ("load", "append", "--duration=2s", "--rate=20/s")
        assert (await outlast_on(laptop, *load))["verdict"] == "pass"
        unconfined = await outlast_on(laptop, "load", "pgbench", "--duration=2s")
        assert "cannot be confined" in unconfined["error"]["message"]
        await rows(up.cluster, primary.name, f"ALTER ROLE {spec.user} SET search_path = outlast_load")
        pooled = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = %s"
        await rows(up.cluster, primary.name, pooled, [spec.user])
        assert (await outlast_on(laptop, *load))["verdict"] == "pass"
        assert await rows(up.cluster, primary.name, "SELECT to_regrole('outlast_load')") == [(None,)]


@skips.needs("sshd", "ssh")
async def test_clients_connect_from_other_machines_and_a_lost_way_there_is_not_blamed_on_the_cluster() -> (
    None
):
    spec = load_cluster("streaming")
    async with lifecycle.temporary(spec, "theirs", print, keep=False) as up:
        lab, laptop, primary = up.cluster.lab, await laptop_beside(up.cluster), spec.nodes[0]
        app = await lab.add_host("app", next(one for one in spec.spare_addresses() if one != laptop.address))
        await serve_ssh(lab, ["app"], laptop.folder)
        found = await outlast_on(laptop, "attach", f"host={primary.address} user=postgres")
        with (laptop.folder / found["file"]).open("a") as file:
            file.write(
                f"clients: ['ssh://root@{app.address}:{SSH_PORT}', local]\nssh_options: [-F, ssh_config]\n"
            )
        await outlast_on(laptop, "attach", found["file"], "--allow=load")

        async def from_both() -> bool:
            query = "SELECT DISTINCT host(client_addr) FROM pg_stat_activity WHERE query ILIKE 'INSERT%%'"
            return set(await rows(up.cluster, primary.name, query)) == {(app.address,), (laptop.address,)}

        for duration, is_cut in (("5s", False), ("60s", True)):
            load = asyncio.create_task(
                outlast_on(laptop, "load", "append", "--duration", duration, "--rate=50/s")
            )
            await until_async(from_both, "writes from both machines", 60)
            if is_cut:
                await until_async(for_s(1), "the load to be under way")
                await app.plug(False)
                assert (await load)["error"]["kind"] == "aborted"
            else:
                assert (await load)["verdict"] == "pass"


def patroni_yml(name: str, folder: Path, password: str, *, sync: bool) -> str:
    address = NODES[name]
    config = {
        "scope": "orders",
        "name": name,
        "log": {"dir": str(folder)},
        "restapi": {"listen": f"{address}:8008", "connect_address": f"{address}:8008"},
        "etcd3": {"host": f"{ETCD}:2379"},
        "bootstrap": {
            "dcs": {"ttl": 20, "loop_wait": 2, "retry_timeout": 5, "synchronous_mode": sync},
            "initdb": ["data-checksums"],
        },
        "postgresql": {
            "listen": f"{address}:5433",
            "connect_address": f"{address}:5433",
            "data_dir": str(folder / "data"),
            "bin_dir": BIN,
            "pgpass": "/tmp/pgpass",
            "use_pg_rewind": True,
            "basebackup": {"checkpoint": "fast"},
            "parameters": {"unix_socket_directories": "/tmp", "wal_keep_size": "256MB"},
            "pg_hba": [f"host {what} all samenet scram-sha-256" for what in ("all", "replication")],
            "authentication": {
                "superuser": {"username": "postgres", "password": password},
                "replication": {"username": "replicator", "password": password},
            },
        },
    }
    return json.dumps(config)


async def set_up_debian_patroni(lab: Lab, password: str) -> list[str]:
    """Start Debian's etcd, Patroni and HAProxy with none of our code; returns the command that starts a Patroni."""
    etcd, url = await lab.add_host("etcd", ETCD), f"http://{ETCD}:2379"
    await etcd.spawn(
        Program(
            "etcd",
            ["/usr/bin/etcd", "--listen-client-urls", url, "--advertise-client-urls", url],
            "log/etcd.log",
        )
    )
    proxy = "listen primary\n mode tcp\n bind :5000\n option httpchk GET /primary\n timeout connect 4s\n"
    start = [
        "setsid",
        "--fork",
        *AS_POSTGRES,
        "/usr/bin/patroni",
        str(lab.folder / "hosts/{node}/patroni.yml"),
    ]
    for name, address in NODES.items():
        host = await lab.add_host(name, address)
        await host.put("patroni.yml", patroni_yml(name, host.folder, password, sync=False).encode())
        await host.spawn(Program("start", [word.replace("{node}", name) for word in start], "log/start.log"))
        proxy += f" server {name} {address}:5433 check port 8008 inter 1s on-marked-down shutdown-sessions\n"
    await etcd.spawn(
        Program(
            "haproxy",
            ["haproxy", "-f", str(await etcd.put("haproxy.cfg", proxy.encode()))],
            "log/haproxy.log",
        )
    )
    return start


@skips.needs("sshd", "haproxy")
@DEBIANS_PATRONI
async def test_debians_asynchronous_patroni_loses_writes_in_a_partition_as_ours_does() -> None:
    lab = await runtime(NETNS).create(lookup.lab_folder("debian"), LabPlan("10.77.0.0/24"))
    try:
        password = secrets.token_hex()
        start = await set_up_debian_patroni(lab, password)
        laptop = await lab.add_host("laptop", "10.77.0.100")
        await laptop.put("pgpass", f"*:*:*:postgres:{password}\n".encode())
        await serve_ssh(lab, list(NODES), laptop.folder)
        through = f"host={ETCD} port=5000 user=postgres"

        async def streaming() -> bool:
            query = "SELECT count(*) FROM pg_sleep(1), pg_stat_replication WHERE flush_lsn > '0/0'"
            return await shell(laptop, f"PGPASSFILE=pgpass {BIN}/psql '{through}' -Atc \"{query}\"") == "2\n"

        await until_async(streaming, "two standbys", 60)
        found = await outlast_on(
            laptop, "attach", f"host={NODES['db1']} port=5433 user=postgres", "--ssh", "root"
        )
        assert (found["lab"], found["manager"], set(found["nodes"])) == ("orders", "patroni", set(NODES))
        more = {
            "start": start,
            "dcs": [f"{ETCD}:2379"],
            "clients": through,
            "ssh_options": ["-F", "ssh_config", "-p", SSH_PORT],
        }
        with (laptop.folder / "orders.yaml").open("a") as file:
            file.writelines(f"{key}: {json.dumps(value)}\n" for key, value in more.items())
        await outlast_on(
            laptop, "attach", "orders.yaml", "--allow", "load,faults=net_partition,host_power_off"
        )
        gently = ("--lab", "orders", "--set", "workload.append.rate=50/s")
        cut = await outlast_on(laptop, "drill", "primary-partition", *gently)
        assert cut["verdict"] == "fail" and cut["acked_lost"] > 0 and cut["replicas_equal"]
        off = await outlast_on(laptop, "drill", "primary-power-off", *gently)
        assert off["faults"][0]["effective"] and off["replicas_equal"] and off["outage_s"] > 10
    finally:
        await lab.destroy()


@skips.unless(None if Path(BIN, "repmgr").exists() else "Debian's repmgr")
async def test_repmgr_discovery_finds_all_nodes_from_one_standby() -> None:
    spec = load_cluster("streaming", ["version=15"])
    async with lifecycle.temporary(spec, "theirs", print, keep=False) as up:
        for number, node in enumerate(spec.nodes, start=1):
            host, dsn = up.cluster.lab.hosts[node.name], f"host={node.address} user=postgres dbname=postgres"
            config = f"node_id={number}\nnode_name=n{number}\nconninfo='{dsn}'\ndata_directory='/unused'\n"
            await host.put("repmgr.conf", config.encode())
            register = f"{BIN}/repmgr -f repmgr.conf {node.role} register --force"
            print(await shell(host, f"PGPASSFILE=pgpass {' '.join(AS_POSTGRES)} {register}"))
        found = await outlast_on(await laptop_beside(up.cluster), "attach", dsn)
        assert (found["primary"], found["nodes"]) == ("n1", ["n1", "n2", "n3"])


def docker(*words: object) -> str:
    return subprocess.run(["docker", *map(str, words)], stdout=subprocess.PIPE, text=True, check=True).stdout


@pytest.fixture
def containers(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Debian's Patroni as process 1 of containers, whose image is empty but for this machine's /usr."""
    need_daemon()
    password, url = secrets.token_hex(), f"http://{ETCD}:2379"
    monkeypatch.setenv("PGPASSWORD", password)
    with tarfile.open(tmp_path / "image.tar", "w") as image:
        for path in ("/bin", "/lib", "/lib64", "/tmp", "/etc/passwd", "/etc/group"):
            if Path(path).exists():
                image.add(path, recursive=False)
    with ExitStack() as made:
        made.callback(docker, "rmi", name := docker("import", tmp_path / "image.tar").strip())
        made.callback(
            docker, "network", "rm", docker("network", "create", "--subnet=10.77.0.0/24", "theirs").strip()
        )
        run = ("run", "-d", "--network=theirs", "--user=postgres", "--workdir=/tmp", "--volume=/usr:/usr:ro")
        etcd = ("/usr/bin/etcd", "--listen-client-urls", url, "--advertise-client-urls", url)
        made.callback(docker, "rm", "-f", docker(*run, f"--ip={ETCD}", name, *etcd).strip())
        for node, address in NODES.items():
            monkeypatch.setenv("PATRONI_CONFIGURATION", patroni_yml(node, Path("/tmp"), password, sync=True))
            own = (f"--name={node}", f"--ip={address}", "--env=PATRONI_CONFIGURATION")
            made.callback(
                docker,
                "rm",
                "-f",
                docker(
                    *run, *own, "--cap-add=NET_ADMIN", "--cap-add=SYS_PTRACE", name, "/usr/bin/patroni"
                ).strip(),
            )
        yield


@DEBIANS_PATRONI
@pytest.mark.xdist_group("docker")
@pytest.mark.timeout(900)
@pytest.mark.usefixtures("containers")
def test_the_suites_pass_over_docker(tmp_path: Path) -> None:
    nodes = [
        {
            "name": name,
            "host": address,
            "port": 5433,
            "api": f"http://{address}:8008",
            "via": f"docker://{name}",
        }
        for name, address in NODES.items()
    ]
    document = {
        "name": "orders",
        "manager": "patroni",
        "user": "postgres",
        "nodes": nodes,
        "dcs": [f"{ETCD}:2379"],
    }
    file = write_json(tmp_path / "orders.json", document | {"python": "/usr/bin/python3"})
    allow = "--allow=load,faults=host_power_off,net_partition"
    until(lambda: outlast("attach", file, allow).code == 0, "a server", 60)
    until(
        lambda: '"sync": "sync"' in json.dumps(outlast("status", "--json").json), "a synchronous standby", 60
    )
    assert [passed_of_suite(suite, "orders") for suite in ("failover", "partition")] == [(0, 4), (0, 2)]
    assert not any("outlast" in docker("diff", node) + docker("top", node) for node in NODES)
