"""``bench commands``: how long small commands take, from the start of the process to its exit.

Wall time and processor time (the process and its children) are medians. The peers do the same work on the same lab:
``patronictl list`` with the lab's own etcd, ``psql`` of the same server.
"""

from __future__ import annotations

import json
import os
import shlex
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from benchmarks.case import Case
from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.postgres.builds.install import find

ROUNDS = 9
LAB = "bench"
PLUGIN = "outlast.pytest_plugin"
"""The import that every pytest run pays for where Outlast is installed. The peer is pytest itself."""


@dataclass(frozen=True, slots=True)
class Cost:
    """The cost of one run of a program, in seconds."""

    wall_s: float
    cpu_s: float


def cases(rounds: int = ROUNDS) -> list[Case]:
    """Return the wall time and CPU time of each command on one lab. It takes about 90 seconds."""
    with tempfile.TemporaryDirectory() as folder:
        env = {**os.environ, "OUTLAST_STATE": folder, "OUTLAST_PACE": "1"}
        found = _cases("--version", median(ours("--version"), env, rounds))
        found += _cases("--help", median(ours("--help"), env, rounds))
        plain, plugin = (
            median([sys.executable, "-c", f"import {modules}"], env, rounds)
            for modules in ("pytest", f"pytest, {PLUGIN}")
        )
        found.append(Case("import of the pytest plugin", 1000 * (plugin.wall_s - plain.wall_s), "ms"))
        with lab(env):
            found += _on_a_lab(Path(folder), env, rounds)
        downs = []
        for _ in range(3):
            with lab(env, remove=False):
                downs.append(run(ours("down"), env))
        return [*found, *_cases("down", _middle(downs))]


def _on_a_lab(folder: Path, env: Mapping[str, str], rounds: int) -> list[Case]:
    seen = document("status", env)
    nodes = {node["name"]: node for node in seen["nodes"]}
    primary = nodes[seen["primary"]]
    dcs = next(node for node in nodes.values() if node["role"] == "dcs")
    patroni = folder / "patronictl.yml"
    patroni.write_text(
        f"scope: patroni\netcd3: {{hosts: '127.0.0.1:{dcs['published_port']}', use_proxies: true}}\n"
    )
    listing = [str(Path(sys.executable).with_name("patronictl")), "-c", str(patroni), "list"]
    address = f"host=127.0.0.1 port={primary['published_port']} user=postgres dbname=postgres"
    select = [find(None).program("psql"), address, "-c", "select 1"]
    own = {**env, "PGPASSFILE": str(document("credentials", env)["passfile"])}
    found = _cases(
        "status", median(ours("status"), env, rounds), median(listing, env, rounds), "patronictl list"
    )
    found += _cases("credentials", median(ours("credentials"), env, rounds))
    found += _cases("exec NODE true", median(ours("exec", primary["name"], "true"), env, rounds))
    mine = median(ours("psql", "-c", "select 1"), env, rounds)
    found += _cases("psql -c 'select 1'", mine, median(select, own, rounds), "psql")
    injected, healed = [], []
    for _ in range(3):
        injected.append(run(ours("inject", "process_pause", "--on", "one-standby"), env))
        healed.append(run(ours("heal"), env))
    return [
        *found,
        *_cases("inject process_pause, until it takes effect", _middle(injected)),
        *_cases("heal, until the cluster is healthy", _middle(healed)),
    ]


@contextmanager
def lab(env: Mapping[str, str], *, remove: bool = True) -> Iterator[None]:
    """Start a three-node Patroni cluster. It is removed after the block if ``remove`` is set or the block fails."""
    run(ours("up", "patroni", "--name", LAB, "--set", "ports={}"), env)
    try:
        yield
    except BaseException:
        run(ours("down", "--lab", LAB), env)
        raise
    if remove:
        run(ours("down", "--lab", LAB), env)


def ours(*words: str) -> list[str]:
    """Return the command line of an outlast command."""
    return [str(Path(sys.executable).with_name("outlast")), *words]


def document(command: str, env: Mapping[str, str]) -> Any:
    """Return what a command prints with --json."""
    done = subprocess.run(ours(command, "--json"), env=env, check=True, stdout=subprocess.PIPE)
    return json.loads(done.stdout)


def median(argv: Sequence[str], env: Mapping[str, str], rounds: int) -> Cost:
    """Run a program once to warm the caches, and return the medians of several more runs."""
    run(argv, env)
    return _middle([run(argv, env) for _ in range(rounds)])


def run(argv: Sequence[str], env: Mapping[str, str]) -> Cost:
    """Run a program until it exits. Raises RuntimeError with its output if it fails."""
    with tempfile.TemporaryFile() as said:
        start = now_ns()
        process = subprocess.Popen(argv, env=env, stdin=subprocess.DEVNULL, stdout=said, stderr=said)
        _pid, status, used = os.wait4(process.pid, 0)
        wall_s = seconds_between(start, now_ns())
        process.returncode = os.waitstatus_to_exitcode(status)
        if process.returncode:
            said.seek(0)
            raise RuntimeError(f"{shlex.join(argv)}: {said.read().decode(errors='replace')}")
    return Cost(wall_s, used.ru_utime + used.ru_stime)


def _middle(costs: Sequence[Cost]) -> Cost:
    return Cost(
        statistics.median(cost.wall_s for cost in costs), statistics.median(cost.cpu_s for cost in costs)
    )


def _cases(name: str, mine: Cost, peer: Cost | None = None, peer_name: str | None = None) -> list[Case]:
    return [
        Case(name, mine.wall_s, "s", peer and peer.wall_s, peer_name),
        Case(f"{name}: CPU time", mine.cpu_s, "s", peer and peer.cpu_s, peer_name),
    ]
