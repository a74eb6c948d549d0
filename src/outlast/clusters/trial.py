"""Would a drill start on this machine? Find out by loading its libraries and running a real one-node cluster."""

from __future__ import annotations

import secrets
import subprocess
import sys
from typing import Final

import psycopg

from outlast.clusters import lifecycle
from outlast.clusters.diagnosis import CheckState, Diagnosis
from outlast.config import load_cluster
from outlast.errors import OutlastError
from outlast.pace import scaled
from outlast.systems.base import HasServers

CLUSTER_CHECK: Final = "trial cluster"
LIBRARIES_CHECK: Final = "libraries"
_TIMEOUT_S: Final = 30.0
_DRILL_MODULES: Final = "outlast.cli.experiments.drills, outlast.run.drill, outlast.workloads.worker"


def try_libraries() -> list[Diagnosis]:
    """Import what a drill imports, in another process because a broken extension module can crash it."""
    command = [sys.executable, "-P", "-c", f"import {_DRILL_MODULES}"]
    try:
        done = subprocess.run(
            command, capture_output=True, text=True, timeout=scaled(_TIMEOUT_S), check=False
        )
    except subprocess.TimeoutExpired:
        problem = f"still loading after {scaled(_TIMEOUT_S):.0f} s"
    else:
        if done.returncode == 0:
            return [Diagnosis(LIBRARIES_CHECK, CheckState.OK, "the Python libraries of a drill load")]
        problem = (done.stderr.strip().splitlines() or [f"exit status {done.returncode}"])[-1]
    remedy = "pip check lists conflicting versions; or install Outlast into a new virtual environment"
    return [Diagnosis(LIBRARIES_CHECK, CheckState.BAD, f"a drill's libraries do not load: {problem}", remedy)]


async def try_cluster() -> Diagnosis:
    """Start etcd, Patroni and PostgreSQL as a drill does, commit a write, and remove the lab."""
    name = f"doctor-{secrets.token_hex(3)}"
    try:
        spec = load_cluster("patroni", ["nodes=1", "sync=off", "profile=fast"])
        async with lifecycle.temporary(spec, name, lambda _step: None, keep=False) as up:
            assert isinstance(up.cluster, HasServers)
            async with await up.cluster.connect(spec.nodes[0].name, timeout_s=scaled(_TIMEOUT_S)) as session:
                await session.execute("CREATE TABLE trial AS SELECT 1 AS one")
                version = session.info.parameter_status("server_version")
    except OutlastError as error:
        return Diagnosis(CLUSTER_CHECK, CheckState.BAD, f"did not start: {error.message}", error.hint)
    except (OSError, psycopg.Error) as error:
        return Diagnosis(CLUSTER_CHECK, CheckState.BAD, f"failed: {error}")
    found = f"etcd, Patroni and PostgreSQL {version} started, committed a write and stopped"
    return Diagnosis(CLUSTER_CHECK, CheckState.OK, found)
