"""Whenever ``assess --compose`` is interrupted or killed, nothing is left that ``outlast down`` cannot remove."""

from __future__ import annotations

import secrets
import signal
import subprocess
from pathlib import Path

import pytest
from daemon import BASE_IMAGE, need_base_image
from program import command, outlast
from scratch_copies import left_of
from waiting import until

from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.hosts.docker.compose import resources

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("docker"), pytest.mark.timeout(1200)]

DOCKERFILE = f"""
FROM {BASE_IMAGE}
RUN command -v patroni || (apt-get update && apt-get install -y postgresql patroni python3-etcd etcd-server)
"""
PATRONI = """
scope: shop
restapi: {listen: "0.0.0.0:8008"}
etcd3: {hosts: "store:2379"}
bootstrap: {dcs: {ttl: 20, loop_wait: 2, retry_timeout: 5, synchronous_mode: true}}
postgresql:
  listen: 0.0.0.0:5432
  bin_dir: /usr/lib/postgresql/15/bin
  data_dir: /var/lib/postgresql/shop
  parameters: {unix_socket_directories: /tmp}
  authentication:
    superuser: {username: postgres, password: example}
    replication: {username: replicator, password: example}
  pg_hba: [local all all trust, host all all all md5, host replication all all md5]
"""
NODE = """
  HOST:
    image: shop-node
    user: postgres
    command: patroni /etc/patroni.yml
    depends_on: {store: {condition: service_healthy}}
    volumes: ["./patroni.yml:/etc/patroni.yml:ro", "/var/lib/postgresql"]
    environment:
      PATRONI_NAME: HOST
      PATRONI_RESTAPI_CONNECT_ADDRESS: HOST:8008
      PATRONI_POSTGRESQL_CONNECT_ADDRESS: HOST:5432
"""
COMPOSE = """
volumes: {logs: {}}
services:
  store:
    build: .
    image: shop-node
    command: etcd --data-dir /data/etcd
      --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://store:2379
    healthcheck: {test: "$READY", interval: 1s, retries: 600}
    volumes: ["./data:/data", "logs:/logs"]
"""


@pytest.mark.parametrize(
    ("moment", "number"),
    [("starting", signal.SIGKILL), ("starting", signal.SIGINT), ("frozen", signal.SIGKILL)],
    ids=["killed-while-starting", "interrupted-while-starting", "killed-during-a-fault"],
)
def test_nothing_is_left(moment: str, number: signal.Signals, tmp_path: Path) -> None:
    need_base_image()
    top = tmp_path / f"shop{secrets.token_hex(3)}"
    top.mkdir()
    (top / "Dockerfile").write_text(DOCKERFILE)
    (top / "patroni.yml").write_text(PATRONI)
    (top / ".env").write_text("READY=false" if moment == "starting" else "READY=true")
    (top / "compose.yml").write_text(COMPOSE + NODE.replace("HOST", "db1") + NODE.replace("HOST", "db2"))
    files, labs = sorted(top.rglob("*")), set(lookup.labs())
    argv = command("assess", "--compose", str(top / "compose.yml"), "--only", "frozen-primary")
    with subprocess.Popen(argv) as assessment:
        try:
            (name,) = until(lambda: set(lookup.labs()) - labs, "the copy's lab", 120)
            until(lambda: assessment.poll() is not None or has_reached(moment, name), moment, 900, 0.5)
            assert assessment.poll() is None
            assessment.send_signal(number)
            assessment.wait(300)
        except BaseException:
            assessment.terminate()  # it then removes the copy itself
            assessment.wait(300)
            raise
    if number == signal.SIGKILL:
        assert resources(name)
        down = outlast("down", "--lab", name)
        assert down.code == 0, down.err
    assert left_of(name) == []
    # An orphaned client ends by itself, once its last operation on the frozen server has timed out.
    until(
        lambda: subprocess.run(["pgrep", "-f", name], check=False).returncode == 1,
        "the clients to end",
        poll_s=0.5,
    )
    assert sorted(top.rglob("*")) == files


def has_reached(moment: str, project: str) -> bool:
    status = {"starting": "running", "frozen": "paused"}[moment]
    filters = [f"--filter=name={project}-", f"--filter=status={status}"]
    return bool(subprocess.run(["docker", "ps", "--quiet", *filters], check=True, capture_output=True).stdout)
