"""Patroni with a private CA and ``verify_client: required``, and a clone of it under another scope."""

from __future__ import annotations

import asyncio
import json
import sys
from pathlib import Path

import pytest
import skips
import trustme
import yaml
from strangers import BIN, shell, write_json
from user_hosts import bare_hosts, psql, run_outlast, start_as_postgres
from waiting import until_async

from outlast._internal.lab.hosts.base import Host, Program

pytestmark = [pytest.mark.lab, skips.unless(None if Path(BIN).exists() else "Debian's PostgreSQL")]

HOSTS = {"db1": "10.77.0.11", "db2": "10.77.0.12"}
DB1 = HOSTS["db1"]
DSN = f"host={DB1} user=postgres dbname=postgres"
CLONE = f"{DSN} port=5433"
CA, CLIENT = ("--api-ca=ca.pem",), ("--api-cert=client.pem", "--api-key=client.key")
PROGRAMS = Path(sys.executable).parent


async def start_patroni(host: Host, authority: trustme.CA, instance: str, first: str = "true") -> None:
    """Start a member of orders, the clone staging, or spare: a second member of orders on the same machine."""
    offset = ("orders", "staging", "spare").index(instance)
    scope, member = ("orders", instance) if instance == "spare" else (instance, host.name)
    api, server = f"{host.address}:{8008 + offset}", f"{host.address}:{5432 + offset}"
    certificate = authority.issue_cert(host.address).private_key_and_cert_chain_pem.bytes()
    config = {
        "scope": scope,
        "name": member,
        "restapi": {
            "listen": api,
            "connect_address": api,
            "certfile": str(await host.put(f"{instance}.pem", certificate)),
            "cafile": str(await host.put("ca.pem", authority.cert_pem.bytes())),
            "verify_client": "required",
        },
        "ctl": {
            "certfile": str(host.folder / f"{instance}.pem")
        },  # members ask each other before a switchover
        "etcd3": {"host": f"{DB1}:2379"},
        "bootstrap": {"dcs": {"ttl": 120, "loop_wait": 1, "retry_timeout": 30}, "initdb": ["no-sync"]},
        "postgresql": {
            "listen": server,
            "connect_address": server,
            "data_dir": str(host.folder / instance),
            "bin_dir": BIN,
            "pgpass": f"/tmp/{instance}.pgpass",
            "basebackup": ["no-sync", {"checkpoint": "fast"}],
            "parameters": {"unix_socket_directories": "/tmp", "fsync": "off"},
            "pg_hba": [f"host {what} all samenet trust" for what in ("all", "replication")],
            "authentication": {name: {"username": "postgres"} for name in ("superuser", "replication")},
        },
    }
    await host.put(f"{instance}.yml", json.dumps(config).encode())
    await start_as_postgres(host, instance, f"{first}; exec {PROGRAMS}/patroni {instance}.yml")


async def wait_for_answer(host: Host, dsn: str, query: str, answer: str) -> None:
    async def answers() -> bool:
        return await psql(host, dsn, query) == answer

    await until_async(answers, f"{answer} from {query}", 90)


async def set_up(db1: Host, db2: Host, authority: trustme.CA) -> None:
    url = f"http://{DB1}:2379"
    client = authority.issue_cert("operator")
    await db1.put("client.pem", client.cert_chain_pems[0].bytes())
    await db1.put("client.key", client.private_key_pem.bytes())
    etcd = [str(PROGRAMS / "etcd"), "--listen-client-urls", url, "--advertise-client-urls", url]
    await db1.spawn(Program("etcd", etcd, "log/etcd.log"))
    await start_patroni(db1, authority, "orders")
    await wait_for_answer(db1, DSN, "SELECT 1", "1")
    await start_patroni(db2, authority, "orders")
    await start_patroni(db1, authority, "staging", f"{BIN}/pg_basebackup -d '{DSN}' -D staging -c fast -N")
    await wait_for_answer(db1, CLONE, "SELECT pg_is_in_recovery()", "f")
    await wait_for_answer(
        db1, DSN, "SELECT application_name, state FROM pg_stat_replication", "db2|streaming"
    )


async def check_discovery(host: Host) -> None:
    untrusted = await run_outlast(host, "attach", DSN, "--name=untrusted")
    assert "manager: none" in untrusted.out
    assert "patroni appears to manage" in untrusted.err and "--api-ca" in untrusted.err
    anonymous = await run_outlast(host, "attach", DSN, *CA)
    assert anonymous.code != 0 and "--api-cert" in anonymous.err
    mixed = await run_outlast(host, "attach", CLONE, f"https://{DB1}:8008", *CA, *CLIENT, "--name=mixed")
    assert f"{DB1}:5433" in mixed.out and "actions will be refused" in mixed.err
    found = await run_outlast(host, "attach", DSN, *CA, *CLIENT, "--json")
    assert (found.json["lab"], found.json["manager"], found.err) == ("orders", "patroni", "")


async def check_refusals(host: Host, written: dict[str, object]) -> None:
    """The clone has the same system identifier, and a member of the same name."""
    first, second = (
        {"name": name, "host": address, "api": f"https://{address}:8008"} for name, address in HOSTS.items()
    )
    cases: list[tuple[dict[str, object], list[str], str]] = [
        ({"nodes": [first | {"api": f"https://{DB1}:8009"}, second]}, ["switchover"], "got 'staging'"),
        ({"nodes": [first | {"port": 5433}, second]}, ["switchover"], "start times differ"),
        ({"clients": CLONE}, ["load", "append", "--duration=1s"], "not an attached node"),
    ]
    for keys, words, reason in cases:
        await run_outlast(host, "attach", write_json(host.folder / "wrong.json", written | keys))
        refused = await run_outlast(host, *words, "--lab=orders")
        assert refused.code == 64 and reason in refused.err
    for dsn in (DSN, CLONE):
        assert await psql(host, dsn, "SELECT pg_is_in_recovery(), to_regrole('outlast_load')") == "f|"


async def check_pause(host: Host) -> None:
    """Only the target's Patroni is stopped, although its machine runs several."""
    pause = ("inject", "process_pause", "--lab=orders", "--on=db1", "--for=3s", "--set=process=manager")
    pausing = asyncio.create_task(run_outlast(host, *pause))
    stopped: set[str] = set()

    async def has_ended() -> bool:
        script = "for f in $(grep -ls '^State:.T' /proc/[0-9]*/status); do cat ${f%status}cmdline; done"
        stopped.update(word for word in (await shell(host, script)).split("\0") if word.endswith(".yml"))
        return pausing.done()

    await until_async(has_ended, "the pause to end", 90)
    assert ((await pausing).code, stopped) == (0, {"orders.yml"})


async def test_patroni_is_found_over_https_and_its_clone_is_never_acted_on() -> None:
    async with bare_hosts("https", HOSTS) as (db1, db2):
        authority = trustme.CA()
        await set_up(db1, db2, authority)
        await check_discovery(db1)
        written = yaml.safe_load((db1.folder / "orders.yaml").read_text())
        assert (written["scope"], written["api_key"]) == ("orders", str(db1.folder / "client.key"))
        written["allow"] = ["load", "switchover", "faults=process_pause"]
        await check_refusals(db1, written)

        written["nodes"] = [node | {"via": ["env"]} for node in written["nodes"] if node["name"] == "db1"]
        # A fault requires a standby that Patroni manages, and access to the machine of every attached node.
        await start_patroni(db1, authority, "spare")
        await wait_for_answer(db1, f"{DSN} port=5434", "SELECT status FROM pg_stat_wal_receiver", "streaming")
        written["nodes"].append({"name": "spare", "host": DB1, "port": 5434, "via": ["env"]})
        await run_outlast(db1, "attach", write_json(db1.folder / "one.json", written))
        await check_pause(db1)

        await run_outlast(db1, "attach", "orders.yaml", "--allow=switchover")
        assert (await run_outlast(db1, "switchover", "--to=db2", "--lab=orders", "--json")).json[
            "primary"
        ] == "db2"
        assert await psql(db1, CLONE, "SELECT pg_is_in_recovery()") == "f"
