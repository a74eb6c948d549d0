"""Makes a lab look like an external cluster, with a real sshd on each host, forwarded ports and passwords."""

from __future__ import annotations

import asyncio
import json
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from program import command, outlast
from waiting import until_async

from outlast._internal.base import timeout_scaling
from outlast._internal.lab.hosts.base import Host, Lab, Program

BIN = str(max(Path("/usr/lib/postgresql").glob("*/bin"), default="/usr/lib/postgresql/none/bin"))
AS_POSTGRES = ["unshare", "--user", "--map-user=postgres", "--map-group=postgres", "--"]
NODES = {"db1": "10.77.0.11", "db2": "10.77.0.12", "db3": "10.77.0.13"}
SSH_PORT = 2222  # not the usual one: the agent has to find out which port to leave open

_START_PATRONI = """
import asyncio, pathlib, sys
from outlast._internal.lab.hosts.base import Program
from outlast._internal.lab.hosts.runtimes import host_here
folder = pathlib.Path(sys.argv[1])
argv = ["patroni.__main__:main", str(folder / sys.argv[2])]
patroni = Program("patroni", argv, "log/patroni.log", uid=1000, module=True)
asyncio.run(host_here(folder, "").spawn(patroni))
"""
_TRACES = """
nft list tables
find /run /dev/shm /tmp -maxdepth 1 -name 'outlast-undo-*'
grep -ls 'outlast-[a]gent' /proc/[0-9]*/cmdline
grep -ls '^State:.T' /proc/[0-9]*/status
"""


def start_patroni(lab: Lab) -> list[str]:
    """Return the lab's equivalent of ``systemctl start patroni``."""
    from outlast._internal.systems.patroni.servers import MEMBER_FILE

    return [sys.executable, "-c", _START_PATRONI, str(lab.folder / "hosts" / "{node}"), MEMBER_FILE]


def _new_key(path: Path) -> bytes:
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", path], check=True)
    return path.with_suffix(".pub").read_bytes()


async def serve_ssh(lab: Lab, nodes: Sequence[str], home: Path) -> None:
    """Start sshd on the nodes' hosts, and write the client's key, known hosts and configuration to home."""
    user_key, host_key = _new_key(home / "user"), _new_key(home / "host")
    (home / "known_hosts").write_bytes(b"lab " + host_key)
    config = f"IdentityFile {home}/user\nIdentitiesOnly yes\nUserKnownHostsFile {home}/known_hosts\nHostKeyAlias lab\n"
    config += "KexAlgorithms curve25519-sha256\n"
    for node in nodes:
        host = lab.hosts[node]
        await host.put("ssh/key", (home / "host").read_bytes())
        await host.put("ssh/users", user_key)
        await start_sshd(host)
        port = (await lab.publish(f"{node}/ssh", host.address, SSH_PORT, None)).port
        config += f"Host {node}\n  HostName 127.0.0.1\n  Port {port}\n"
    (home / "ssh_config").write_text(config)


async def start_sshd(host: Host) -> None:
    key, allowed, log = (host.folder / path for path in ("ssh/key", "ssh/users", "log/sshd.log"))
    log.unlink(missing_ok=True)
    await shell(host, "mkdir -p /run/sshd")
    argv = ["/usr/sbin/sshd", "-De", "-f", "/dev/null", "-h", str(key), "-p", str(SSH_PORT)]
    argv += [
        f"-oAuthorizedKeysFile={allowed}",
        "-oStrictModes=no",
        "-oPasswordAuthentication=no",
        f"-oSetEnv=HOME={host.folder}",
    ]
    await host.spawn(Program("sshd", argv, "log/sshd.log"))
    await until_async(lambda: "listening" in log.read_text(), "sshd")


async def shell(host: Host, script: str) -> str:
    """Return what a script prints on a host."""
    done = await host.run(Program("sh", ["sh", "-c", script], "log/test.log"), timeout_s=20)
    return done.stdout + done.stderr


async def outlast_on(laptop: Host, *words: str) -> Any:
    env = {
        "PGPASSFILE": str(laptop.folder / "pgpass"),
        timeout_scaling.VARIABLE: str(timeout_scaling.factor()),
    }
    done = await laptop.run(
        Program("outlast", command(*words, "--json"), "log/outlast.log", env), timeout_s=200
    )
    told = json.loads(done.stdout)
    print(words, [check["summary"] for check in told.get("checks", ())] or told)
    return told


def traces(lab: Lab, nodes: Sequence[str]) -> str:
    """Return the packet filters, journals, agents and stopped processes on hosts, seen with the machine's own tools."""

    async def look() -> str:
        return "".join(await asyncio.gather(*(shell(lab.hosts[node], _TRACES) for node in nodes)))

    return asyncio.run(look())


def write_json(path: Path, document: Any) -> str:
    path.write_text(json.dumps(document))
    return str(path)


def passed_of_suite(suite: str, lab: str) -> tuple[int, int]:
    """Run a suite and print its findings. Return its exit status and the number of tests that passed."""
    done = outlast(
        "suite", suite, "--lab", lab, "--set", "workload.append.rate=100/s", "--json", timeout_s=280
    )
    assert "drills" in done.json, done
    for one in done.json["drills"]:
        print(*(one.get(key) for key in ("drill", "verdict", "outage_s", "acked", "acked_lost", "reason")))
        print(*(check["summary"] for check in one.get("checks", ()) if check["verdict"] != "pass"))
    return done.code, sum(one["verdict"] == "pass" for one in done.json["drills"])
