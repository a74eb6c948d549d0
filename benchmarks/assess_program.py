"""``bench assess-program``: the whole assessment of a small, sound program on the preset ``managed``.

CPU time is the whole machine's, so keep the machine quiet. If OUTLAST_BENCH_PEER names the ``outlast`` executable of
another checkout, ``bench application`` also runs in both, to compare what measuring costs a program.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from benchmarks.assess import OWN_PROGRAM, PEER
from benchmarks.case import Case
from benchmarks.machine import clocks
from outlast._internal.base.errors import ConfigError, HarnessError
from outlast._internal.lab.hosts.state import RUNS

COST_TIMEOUT_S: Final = 1200
SETUP: Final = "psql -c 'CREATE TABLE orders (id int PRIMARY KEY)'"
PROGRAM: Final = """
import time
import psycopg

SETTINGS = dict(target_session_attrs="read-write", connect_timeout=2, tcp_user_timeout=3000, keepalives_idle=2)
number = 0
while True:
    try:
        with psycopg.connect(autocommit=True, keepalives_interval=1, **SETTINGS) as db:
            while True:
                db.execute("INSERT INTO orders VALUES (%s) ON CONFLICT DO NOTHING", [number])
                number += 1
                time.sleep(0.1)
    except psycopg.OperationalError:
        time.sleep(0.5)
"""


def cases() -> list[Case]:
    """Return the cases. Raises ConfigError for a peer that cannot be run."""
    peer = os.environ.get(PEER)
    if peer and shutil.which(peer) is None:
        raise ConfigError(f"{peer} is not an executable", key=PEER)
    found = _assessment()
    if peer:
        found.append(Case("throughput lost to measuring", _cost(OWN_PROGRAM), "%", _cost([peer]), peer))
    return found


def _cost(outlast: Sequence[str]) -> float:
    """Return the percentage of pgbench's throughput that is lost while this Outlast measures it."""
    done = subprocess.run(
        [*outlast, "bench", "application", "--json"],
        stdout=subprocess.PIPE,
        check=False,
        timeout=COST_TIMEOUT_S,
    )
    if done.returncode:
        raise HarnessError(f"{outlast[0]}: bench application exited with status {done.returncode}")
    (case,) = json.loads(done.stdout)["cases"]
    return 100 * (1 - float(case["ratio"]))


def _assessment() -> list[Case]:
    """Assess the program. Raises HarnessError unless it passes."""
    assess = [*OWN_PROGRAM, "assess", "--json", "--seed=1", "--setup", SETUP]
    with tempfile.TemporaryDirectory() as runs, tempfile.TemporaryDirectory() as folder:
        Path(folder, "app.py").write_text(PROGRAM)
        before = clocks()
        done = subprocess.run(  # its budget bounds the wait
            [*assess, "--", sys.executable, "app.py"],
            cwd=folder,
            env={**os.environ, RUNS: runs},
            stdout=subprocess.PIPE,
            check=False,
        )
        wall_s, cpu_s, _ = (now - then for now, then in zip(clocks(), before, strict=True))
        run_count = len(list(Path(runs).glob("*/runs/*/*/")))
    if done.returncode:
        raise HarnessError(f"the assessment of a sound program exited with status {done.returncode}")
    tested = json.loads(done.stdout)["tested"]
    return [
        Case(f"{len(tested)} failures: wall time", wall_s, "s"),
        Case("CPU time of the machine", cpu_s, "s"),
        Case("runs", run_count, "runs"),
        *(Case(f"downtime of {row['name']}", row["outage_s"], "s") for row in tested),
    ]
