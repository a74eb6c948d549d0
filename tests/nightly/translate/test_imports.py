"""Typical user configurations are imported and started, and each passes a drill."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from checkout import CHECKOUT
from program import outlast
from skips import needs

IMPORTS = CHECKOUT / "examples" / "imports"
pytestmark = [pytest.mark.lab, pytest.mark.slow]


def drilled(
    tmp_path: Path, *files: str, drill: str = "primary-power-off", sets: tuple[str, ...] = ()
) -> None:
    """Import the files, and check that the resulting cluster passes a drill."""
    cluster = tmp_path / "cluster.yaml"
    made = outlast("import", *(str(IMPORTS / name) for name in files), "-o", str(cluster))
    assert made.code == 0, made.err
    words = [word for text in ("ports={}", *sets) for word in ("--set", text)]
    words += ["--fetch", "--accept-differences"]
    done = outlast("drill", drill, "--system", str(cluster), *words, "--json", "--seed", "7", timeout_s=300)
    assert done.code == 0, done.out + done.err
    assert outlast("validate", str(cluster)).code == 0
    found = json.loads(done.out)
    assert found["version_warning"] is None
    assert (found["verdict"], found["acked_lost"]) == ("pass", 0)


def test_three_patroni_files_with_haproxy_and_pgbouncer_survive_a_power_off(tmp_path: Path) -> None:
    drilled(tmp_path, "patroni-1.yml", "patroni-2.yml", "patroni-3.yml", "haproxy.cfg", "pgbouncer.ini")


@needs("haproxy")
def test_an_haproxy_file_leads_clients_over_a_failover(tmp_path: Path) -> None:
    fast = ("patroni.ttl=20", "patroni.loop_wait=1", "patroni.retry_timeout=3", "sync=on")
    drilled(tmp_path, "haproxy.cfg", sets=("route=haproxy", *fast))


@needs("pgpool", "pcp_node_info", "pcp_attach_node")
def test_a_pgpool_file_fails_over(tmp_path: Path) -> None:
    drilled(tmp_path, "pgpool.conf", sets=("sync=on",))


@needs("haproxy")
def test_a_compose_file_with_what_it_mounts_survives_a_power_off(tmp_path: Path) -> None:
    drilled(tmp_path, "compose/docker-compose.yml", sets=("route=haproxy",))


def test_an_inventory_with_its_variables_survives_a_kill(tmp_path: Path) -> None:
    drilled(tmp_path, "autobase/inventory", "autobase/main.yml", drill="postgres-kill")


def test_an_operator_s_manifest_survives_a_kill(tmp_path: Path) -> None:
    drilled(tmp_path, "operator.yaml", drill="postgres-kill")
