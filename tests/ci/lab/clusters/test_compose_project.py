"""An exported Compose project matches its cluster file and keeps secrets in one file, or the export is refused."""

from __future__ import annotations

import re
import stat
import subprocess
import sys
from pathlib import Path

import pytest
from program import outlast_in_process
from ruamel.yaml import YAML

from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import UnavailableError
from outlast._internal.compat.compose_export import compose_project
from outlast._internal.monitoring.compose_export.project import (
    SECRET_FILE,
    exportable_systems,
    kept_passwords,
)
from outlast._internal.monitoring.services import with_monitoring

BALANCED = "services=[{name: lb, kind: haproxy, port: 5000}]"


def test_containers_have_the_names_addresses_and_ports_of_the_cluster_file() -> None:
    spec = load_cluster("six-node", [BALANCED])
    project = YAML(typ="safe").load(compose_project(spec)["docker-compose.yml"])
    containers = project["services"]
    addresses = {member.name: member.address for member in (*spec.dcs, *spec.nodes)}
    addresses |= {service.name: service.address for service in spec.services}
    assert addresses == {
        name: container["networks"]["default"]["ipv4_address"] for name, container in containers.items()
    }
    assert containers["pg-node-4"]["ports"] == ["127.0.0.1:5440:5432"]
    assert "127.0.0.1:5000:5000" in containers["lb"]["ports"]
    assert [name for name, container in containers.items() if "build" in container] == ["etcd-primary"]


@pytest.mark.parametrize("cluster", exportable_systems())
def test_passwords_are_generated_each_time_and_kept_in_one_file(cluster: str) -> None:
    spec = with_monitoring(load_cluster(cluster), "grafana")
    first, second = compose_project(spec), compose_project(spec)
    passwords = [line.partition("=")[2] for line in first[SECRET_FILE].splitlines()]
    assert len(set(passwords)) == len(passwords) >= 4
    assert all(len(password) >= 24 and password not in second[SECRET_FILE] for password in passwords)
    others = "".join(text for name, text in first.items() if name != SECRET_FILE)
    assert not any(password in others for password in passwords)


@pytest.mark.parametrize("cluster", exportable_systems())
def test_every_file_and_secret_that_containers_refer_to_is_in_the_project(cluster: str) -> None:
    files = compose_project(with_monitoring(load_cluster(cluster), "grafana"))
    scripts = {name: text for name, text in files.items() if name.endswith(".sh")}
    for name, text in scripts.items():
        checked = subprocess.run(["sh", "-n"], input=text, text=True, capture_output=True, check=False)
        assert checked.returncode == 0, f"{name}: {checked.stderr}"
    named = re.findall(r"/etc/outlast/([\w./-]*\w)", files["docker-compose.yml"] + "".join(scripts.values()))
    assert {f"config/{name}" for name in named if name != "exporter"} <= set(files)
    secrets = {line.partition("=")[0] for line in files[SECRET_FILE].splitlines()}
    assert set(re.findall(r"\$\{(\w+)\}", files["docker-compose.yml"])) <= secrets


@pytest.mark.parametrize("cluster", ["patroni", "pg_auto_failover", "pgpool"])
def test_the_exporter_finds_its_probes_among_the_files_of_the_project(cluster: str, tmp_path: Path) -> None:
    for name, text in compose_project(with_monitoring(load_cluster(cluster))).items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    code = (
        "from outlast._internal.monitoring.exporter.main import ExporterConfig, Path, Sampler; import inspect\n"
        "sampler = Sampler(ExporterConfig.load(Path('../exporter.json')), Path())\n"
        "print(inspect.getfile(type(sampler._manager)))"
    )
    folder = tmp_path / "config/exporter"
    done = subprocess.run(
        [sys.executable, "-c", code], cwd=folder, capture_output=True, text=True, check=False
    )
    assert done.stdout.strip() == str(folder / f"outlast/_internal/systems/{cluster}/exporter.py"), (
        done.stderr
    )


def test_existing_passwords_are_kept_and_missing_ones_are_added() -> None:
    assert kept_passwords("A=1\nB=2\n", "A=7\nC=8\n") == "A=1\nB=2\nC=8\n"
    assert kept_passwords("A=1\nB=2", "A=7\nC=8\n") == "A=1\nB=2\nC=8\n"


def test_a_project_that_is_written_again_keeps_its_passwords(tmp_path: Path) -> None:
    outlast_in_process("export", "compose", "patroni", "-o", str(tmp_path))
    secrets = tmp_path / SECRET_FILE
    assert stat.S_IMODE(secrets.stat().st_mode) == 0o600
    before = secrets.read_text()
    outlast_in_process("export", "compose", "patroni", "-o", str(tmp_path), "--set", "sync=off")
    assert secrets.read_text() == before
    assert "synchronous_mode: false" in (tmp_path / "config/pg-node-1.patroni.yml").read_text()


@pytest.mark.parametrize(
    ("cluster", "setting", "why"),
    [
        ("etcd", "profile=default", "cannot export etcd"),
        ("pgpool", "services=[{name: lb, kind: haproxy}]", "cannot export the haproxy"),
        ("patroni", "services=[{name: bouncer, kind: pgbouncer}]", "cannot export the pgbouncer"),
        ("patroni", "version=18", "cannot export PostgreSQL 18"),
        ("patroni", "watchdog=on", "watchdog=on"),
        ("patroni", "disks=on", "disks=on"),
    ],
)
def test_a_cluster_that_compose_cannot_express_is_refused(cluster: str, setting: str, why: str) -> None:
    with pytest.raises(UnavailableError, match=why):
        compose_project(load_cluster(cluster, [setting]))
