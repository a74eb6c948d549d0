"""Sarama and franz-go go through the scenario of tests/support/client_scenario.py.

Sarama 1.45 does not negotiate: its ``Version`` setting alone decides which versions of the requests it sends.
"""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from client_scenario import (
    PROGRAMS,
    Client,
    assert_admin_calls_took_effect,
    assert_completed,
    assert_held_transaction_committed,
    program,
    run_scenario,
)
from skips import cannot, needs

from outlast._internal.base.timeout_scaling import scaled
from raftlog.testing.local_cluster import LocalCluster

ROWS = {
    "sarama-1.45-as-2.8": ("sarama-1.45.mod", "of_sarama", "2.8.0"),
    "sarama-1.45-as-4.0": ("sarama-1.45.mod", "of_sarama", "4.0.0"),
    "sarama-as-4.3": ("go.mod", "of_sarama", "4.3.1"),
    "franz-go": ("go.mod", "of_franz_go"),
}
"""Each client's module file, its package, and for Sarama the ``Version``."""

pytestmark = [needs("go"), pytest.mark.timeout(900), pytest.mark.parametrize("name", ROWS)]


def build(module_file: str, package: str, folder: Path) -> Path:
    """Compile a client's program. Go installs the pinned modules into its own cache."""
    executable = folder / module_file / package
    command = ["go", "build", "-buildvcs=false", f"-modfile={module_file}", "-o", executable, f"./{package}"]
    subprocess.run(command, cwd=PROGRAMS / "go", check=True, timeout=scaled(300))
    return executable


@pytest.fixture(scope="module")
def executables(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    version = subprocess.check_output(["go", "env", "GOVERSION"], text=True, timeout=scaled(20)).strip()
    is_old = [int(number) for number in re.findall(r"\d+", version)[:2]] < [1, 21]
    cannot(f"{version} cannot install the newer Go that these clients need" if is_old else None)
    folder = tmp_path_factory.mktemp("go")
    return {name: build(module_file, package, folder) for name, (module_file, package, *_) in ROWS.items()}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalCluster]:
    with LocalCluster(tmp_path_factory.mktemp("go-clients"), profile="default").start() as local:
        local.leader()
        yield local


@pytest.fixture(scope="module")
def clients(executables: dict[str, Path], cluster: LocalCluster) -> dict[str, Client]:
    """Every client, after it has run as much of the scenario as it could."""
    by_name = {
        name: Client(name, program(cluster, executables[name], *arguments), cluster.folder, holds=True)
        for name, (_, _, *arguments) in ROWS.items()
    }
    run_scenario(cluster, list(by_name.values()))
    return by_name


def test_a_client_completes_every_operation(name: str, clients: dict[str, Client]) -> None:
    assert_completed(clients[name])


def test_an_open_transaction_survives_the_leader(
    name: str, clients: dict[str, Client], cluster: LocalCluster
) -> None:
    assert_held_transaction_committed(cluster, clients[name])


def test_an_admin_client_finds_the_new_leader(
    name: str, clients: dict[str, Client], cluster: LocalCluster
) -> None:
    assert_admin_calls_took_effect(cluster, clients[name])
