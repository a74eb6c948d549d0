"""Each page of the manual works from top to bottom. `make release-check` runs these tests.

tests/kubernetes/test_guide.py follows the Kubernetes guide.
"""

from __future__ import annotations

import asyncio
import json
import os
import shutil
import subprocess
import sys
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest
from labs import lab_up
from manual import (
    GUIDES,
    INSTALL,
    README,
    ROOT,
    TUTORIAL,
    ExampleBlock,
    ManualReader,
    examples,
)
from program import clean_clone, outlast
from ruamel.yaml import YAML
from skips import needs, unless
from strangers import serve_ssh

from outlast._internal.base.config import load_cluster
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.hosts.state import runs_folder
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.systems.patroni.settings import REST_PORT, REST_USER
from raftlog.testing.local_cluster import LocalCluster

WITH_SERVERS = ("check-a-history", "in-place", "kubernetes", "monitoring")
"""Guides that address the reader's own servers. Each has a test that starts them."""
SELF_CONTAINED = {name: page for name, page in GUIDES.items() if name not in WITH_SERVERS}
pytestmark = pytest.mark.timeout(3600)


@pytest.fixture
def _labs_removed(_own_state_folder: None) -> Iterator[None]:
    yield
    outlast("down", "--all")


@pytest.mark.lab
@pytest.mark.slow
@pytest.mark.usefixtures("_labs_removed")
@needs("haproxy", "pgbouncer", "pgbackrest", "pg_autoctl", "pgpool", "prometheus")
@pytest.mark.parametrize("name", SELF_CONTAINED)
def test_a_guide_works(name: str, tmp_path: Path) -> None:
    ManualReader(tmp_path).follow(examples(SELF_CONTAINED[name]))


@pytest.mark.lab
@pytest.mark.slow
@pytest.mark.usefixtures("_labs_removed")
def test_the_readme_works(tmp_path: Path) -> None:
    shutil.copy(ROOT / "examples/patroni/patroni.yml", tmp_path)
    ManualReader(tmp_path).follow(examples(README))
    (store,) = runs_folder().glob("*-assess-*")
    assessment = outlast("report", str(store), "--json").json
    assert [warning for warning in assessment["warnings"] if "translated" in warning] == []
    runs = [finding["store"] for finding in assessment["findings"] if finding["status"] == "confirmed"]
    assert {outlast("report", run, "--json").json["system"] for run in runs} == {"as-written"}


@pytest.mark.lab
@pytest.mark.slow
@pytest.mark.usefixtures("_labs_removed")
def test_the_tutorial_works_in_a_clean_clone(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OUTLAST_CACHE", str(tmp_path / "cache"))
    clone = clean_clone(tmp_path)
    assessment = {"~/.local/state/outlast/runs/RUN": f"{runs_folder()}/*-assess-*"}
    ManualReader(clone, assessment, clone / ".venv/bin").follow(examples(TUTORIAL), in_clone=True)


@pytest.mark.lab
@pytest.mark.slow
def test_the_install_page_works_in_a_new_environment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for variable in ("OUTLAST_CACHE", "UV_CACHE_DIR"):
        monkeypatch.setenv(variable, str(tmp_path / variable))
    clean_clone(tmp_path)
    subprocess.run([sys.executable, "-m", "venv", tmp_path / "venv"], check=True)
    reader = ManualReader(tmp_path, programs=tmp_path / "venv/bin")
    reader.run("pip install --quiet uv")
    reader.follow(examples(INSTALL))
    assert not (tmp_path / "venv/bin/outlast").exists()


@pytest.mark.lab
@pytest.mark.slow
def test_the_guide_to_histories_works_with_a_kafka_cluster(tmp_path: Path, tmp_path_factory) -> None:
    with LocalCluster(tmp_path_factory.mktemp("brokers"), 3) as brokers:
        brokers.start()
        brokers.leader()
        reader = ManualReader(tmp_path, {"127.0.0.1:9092": brokers.bootstrap})
        reader.follow(examples(GUIDES["check-a-history"]))


@pytest.mark.lab
@pytest.mark.slow
@pytest.mark.usefixtures("_labs_removed")
@needs("prometheus", "prometheus-alertmanager")
def test_the_guide_to_monitoring_works_with_a_webhook_receiver(tmp_path: Path) -> None:
    events: list[str] = []

    class WebhookHandler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            events.append(json.loads(self.rfile.read(int(self.headers["Content-Length"])))["event"])
            self.send_response(204)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), WebhookHandler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            reader = ManualReader(tmp_path, {"127.0.0.1:8080": f"127.0.0.1:{server.server_port}"})
            reader.follow(examples(GUIDES["monitoring"]))
        finally:
            server.shutdown()
    assert {"failover", "verdict"} <= set(events)


async def publish_apis(cluster: Cluster) -> dict[str, str]:
    lab, urls = cluster.lab, {}
    for node in cluster.spec.nodes:
        published = await lab.publish(f"{node.name}/api", lab.hosts[node.name].address, REST_PORT, None)
        urls[node.name] = f"http://127.0.0.1:{published.port}"
    return urls


def add_ssh_access(file: Path, cluster: Cluster, apis: dict[str, str], ssh_config: Path) -> None:
    """Edit the attach file as the guide asks the reader to."""
    document = YAML(typ="safe").load(file)
    for node in document["nodes"]:
        node |= {"api": apis[node["name"]], "via": f"ssh://root@{node['name']}"}
    document["ssh_options"] = ["-F", str(ssh_config)]
    document["dcs"] = [f"{member.address}:2379" for member in cluster.spec.dcs]
    YAML(typ="safe").dump(document, file)


@pytest.mark.lab
@pytest.mark.slow
@needs("sshd", "ssh", "nft")
@unless("sshd needs root" if os.geteuid() else None)
def test_the_guide_to_existing_clusters_works_over_ssh(
    tmp_path: Path, tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    with lab_up(tmp_path_factory.mktemp("servers"), "servers", load_cluster("patroni", ["profile=fast"])):
        cluster = lookup.attach("servers")
        apis = asyncio.run(publish_apis(cluster))
        asyncio.run(serve_ssh(cluster.lab, list(apis), tmp_path))
        ports = ",".join(str(cluster.lab.published[node].port) for node in apis)
        dsn = f"host=127.0.0.1,127.0.0.1,127.0.0.1 port={ports} user=postgres dbname=postgres"
        sources = f"'{dsn}' {next(iter(apis.values()))}"
        reader = ManualReader(tmp_path, {"'host=db1,db2,db3 user=postgres dbname=app'": sources})
        with monkeypatch.context() as patch:
            patch.setenv("OUTLAST_STATE", str(tmp_path / "state"))
            patch.setenv("PGPASSFILE", str(cluster.credentials.passfile))
            patch.setenv("PATRONI_RESTAPI_USERNAME", REST_USER)
            patch.setenv("PATRONI_RESTAPI_PASSWORD", cluster.credentials.password(REST_USER))
            *without_faults, with_faults = examples(GUIDES["in-place"])
            reader.follow(without_faults)
            add_ssh_access(tmp_path / "orders.yaml", cluster, apis, tmp_path / "ssh_config")
            reader.follow([with_faults])


@pytest.mark.lab
def test_the_drills_of_the_tutorial_work(tmp_path: Path) -> None:
    blocks = [step for step in examples(TUTORIAL) if isinstance(step, ExampleBlock)]
    drills = [block for block in blocks if block.commands[0].startswith(("outlast drill", "outlast report"))]
    assert drills
    ManualReader(tmp_path, accepts_overload=True).follow(drills)
