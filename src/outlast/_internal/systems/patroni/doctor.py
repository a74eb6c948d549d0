"""The ``outlast doctor`` checks for Patroni: its programs are installed, and a one-node cluster starts."""

from __future__ import annotations

import secrets
from importlib.metadata import PackageNotFoundError, version
from typing import Final

import psycopg

from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import OutlastError
from outlast._internal.base.extras import pip_install_command
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.clusters import lifecycle
from outlast._internal.lab.clusters.diagnosis import CheckState, Diagnosis
from outlast._internal.lab.interfaces.base import HasServers
from outlast._internal.postgres.doctor import check_postgres
from outlast._internal.systems.etcd.doctor import check_etcd

CLUSTER_CHECK: Final = "trial cluster"
_TIMEOUT_S: Final = 30.0


def _patroni() -> list[Diagnosis]:
    try:
        return [Diagnosis("patroni", CheckState.OK, version("patroni"))]
    except PackageNotFoundError:
        remedy = pip_install_command("patroni[etcd3,psycopg2-binary]")
        return [Diagnosis("patroni", CheckState.BAD, "not installed", remedy)]


async def try_cluster() -> Diagnosis:
    """Start etcd, Patroni and PostgreSQL as a drill does, commit a write, and remove the lab."""
    name = f"doctor-{secrets.token_hex(3)}"
    try:
        spec = load_cluster("patroni", ["nodes=1", "sync=off", "profile=fast"])
        async with lifecycle.temporary(spec, name, lambda _step: None, keep=False) as up:
            assert isinstance(up.cluster, HasServers)
            async with await up.cluster.connect(spec.nodes[0].name, timeout_s=scaled(_TIMEOUT_S)) as session:
                await session.execute("CREATE TABLE trial AS SELECT 1 AS one")
                server = session.info.parameter_status("server_version")
    except OutlastError as error:
        return Diagnosis(CLUSTER_CHECK, CheckState.BAD, f"failed to start: {error.message}", error.hint)
    except (OSError, psycopg.Error) as error:
        return Diagnosis(CLUSTER_CHECK, CheckState.BAD, f"failed: {error}")
    found = f"etcd, Patroni and PostgreSQL {server} started, committed a write and stopped"
    return Diagnosis(CLUSTER_CHECK, CheckState.OK, found)


MACHINE_CHECKS: Final = (check_postgres, check_etcd, _patroni)
