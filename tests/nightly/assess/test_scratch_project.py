"""A scratch copy of a Compose project runs beside the real one, and leaves nothing behind."""

from __future__ import annotations

import asyncio
import secrets
import signal
import socket
import subprocess
from collections.abc import Iterator
from ipaddress import ip_network
from pathlib import Path

import pytest
from daemon import BASE_IMAGE, need_base_image
from scratch_copies import left_of

from outlast._internal.assess.compose.project import ScratchProject
from outlast._internal.base.errors import ConfigError, HostError
from outlast._internal.lab.hosts.docker.compose import program, resources
from outlast._internal.lab.hosts.docker.project_control import ProjectControl

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("docker"), pytest.mark.timeout(600)]

COMPOSE = """
name: ${NAME}
services:
  db:
    build: {context: image, tags: ["${NAME}-extra"]}
    image: ${NAME}-db
    container_name: ${NAME}-first
    command: [sh, -c, 'echo $$HOSTNAME | tee -a /volume/log /bound/log /state/log; exec sleep 600']
    stop_signal: SIGKILL
    env_file: db.env
    environment: {PRICE: "5$$", SIZE: small}
    secrets: [token]
    ports: ["127.0.0.1::5432"]
    volumes: ["data:/volume", "bound:/bound", "./state:/state"]
    networks: {default: {ipv4_address: "${SUBNET}.10"}}
  client:
    image: ${NAME}-db
    command: [sleep, "600"]
    stop_signal: SIGKILL
networks:
  default: {name: "${NAME}-net", ipam: {config: [{subnet: "${SUBNET}.0/24"}]}}
volumes:
  data: {name: "${NAME}-data"}
  bound: {driver_opts: {type: none, o: bind, device: "${TOP}/bound"}}
secrets:
  token: {environment: TOKEN}
"""


def docker(*arguments: str) -> str:
    return subprocess.run(["docker", *arguments], check=True, capture_output=True, text=True).stdout.strip()


def inside(container: str, script: str) -> str:
    return docker("exec", container, "sh", "-c", script)


def reaches_this_machine(container: str) -> bool:
    """Return whether a container can connect to a port that this test opens on the container's gateway."""
    network = docker("inspect", "--format={{.HostConfig.NetworkMode}}", container)
    subnet = docker("network", "inspect", "--format={{(index .IPAM.Config 0).Subnet}}", network)
    with socket.create_server((str(ip_network(subnet)[1]), 0)) as server:
        address, port = server.getsockname()
        return inside(container, f"timeout 10 bash -c ': </dev/tcp/{address}/{port}'; echo $?") == "0"


@pytest.fixture
def name() -> str:
    need_base_image()
    return f"shop{secrets.token_hex(3)}"


@pytest.fixture
def file(name: str, tmp_path: Path) -> Path:
    top = tmp_path / "shop"
    texts = {
        "compose.yml": COMPOSE,
        ".env": f"NAME={name}\nTOP={top}\nTOKEN=canary-token\nSUBNET=10.231.{secrets.randbelow(250)}\n",
        "db.env": "MODE=old\n",
        "image/Dockerfile": f"FROM {BASE_IMAGE}\nCOPY baked /baked\n",
        "image/baked": "old",
        "bound/log": "",
        "state/settings": "old",
        "state/pgdata/PG_VERSION": "15",
    }
    for path, text in texts.items():
        (top / path).parent.mkdir(parents=True, exist_ok=True)
        (top / path).write_text(text)
    return top / "compose.yml"


@pytest.fixture
def _running(file: Path) -> Iterator[None]:
    compose = [*program(), f"--file={file}"]
    try:
        subprocess.run([*compose, "build"], check=True, capture_output=True)
        subprocess.run([*compose, "up", "--detach"], check=True, capture_output=True)
        yield
    finally:
        subprocess.run([*compose, "down", "--volumes"], check=True, capture_output=True)
        tags = subprocess.run([*compose, "config", "--images"], check=True, capture_output=True, text=True)
        image = tags.stdout.split()[0]
        docker("rmi", image, image.replace("-db", "-extra"))


@pytest.mark.usefixtures("_running")
def test_the_running_project_its_data_its_tags_and_its_files_are_untouched(name: str, file: Path) -> None:
    top = file.parent

    def real_project() -> list[object]:
        return [
            docker(
                "inspect", "--format={{.Id}} {{.State.StartedAt}} {{.NetworkSettings.Ports}}", f"{name}-first"
            ),
            docker("inspect", "--format={{.Id}} {{.RepoTags}}", f"{name}-db", f"{name}-extra"),
            inside(f"{name}-first", "cat /volume/log /bound/log /state/log"),
            {path: path.read_bytes() for path in top.rglob("*") if path.is_file()},
            sorted(resources(name)),
        ]

    before = real_project()
    project = ScratchProject.plan([file])
    db, shown = f"{project.name}-db-1", "echo $(cat /baked) $(cat /state/settings) $MODE $SIZE $PRICE"
    try:
        asyncio.run(project.start())
        assert inside(db, shown) == "old old old small 5$"
        assert inside(db, "cat /run/secrets/token; ls /state/pgdata") == "canary-token"
        assert inside(f"{project.name}-client-1", f"getent hosts {name}-first").split()[0] == inside(
            db, "hostname -i"
        )
        assert reaches_this_machine(f"{name}-first") and not reaches_this_machine(db)
        assert docker("port", db) == ""
        inside(db, "rm -r /state/* /bound/*; touch /volume/damage")

        edits = {top / "image/baked": b"new", top / "state/settings": b"new", top / "db.env": b"MODE=new"}
        asyncio.run(project.start(edits | {file: COMPOSE.replace("small", "large").encode()}))
        assert inside(db, shown) == "new new new large 5$"
        assert "damage" not in inside(db, "ls /volume")
        stored = [path for path in project.folder.rglob("*") if path.is_file() and not path.is_symlink()]
        assert not [path for path in stored if b"canary-token" in path.read_bytes()]

        asyncio.run(project.start())
        assert inside(db, shown) == "old old old small 5$"
        assert real_project() == before
    finally:
        asyncio.run(project.remove())
    assert left_of(project.name) == []
    assert real_project() == before


@pytest.mark.usefixtures("_running")
async def test_the_agent_acts_only_on_the_containers_of_the_copy(name: str, file: Path) -> None:
    project = ScratchProject.plan([file])
    control, db = ProjectControl(project.name, project.folder / "agent"), f"{project.name}-db-1"
    try:
        await project.start()
        (project.folder / "agent").mkdir()
        await control.start_agent()
        with pytest.raises(HostError, match="is not an isolated container of"):
            await control.call(f"{name}-first", "send_signal", pids=[1], number=signal.SIGKILL)
        assert await control.read(db, "/baked") == {"/baked": "old"}
        await control.call(db, "send_signal", pids=[1], number=signal.SIGKILL)
        assert docker("wait", db) == "137"
    finally:
        await project.remove()
    assert docker("inspect", "--format={{.State.Status}}", f"{name}-first") == "running"


@pytest.mark.parametrize(
    ("path", "text", "quoted"),
    [
        ("image/Dockerfile", f"FROM {BASE_IMAGE}\nRUN echo no such $((6 * 7)); false\n", "no such 42"),
        (
            "compose.yml",
            f"""
            services:
              db: {{image: "{BASE_IMAGE}", command: [sh, -c, "echo bad $$TOKEN; exit 3"], environment: [TOKEN],
                   healthcheck: {{test: "false", interval: 1s}}}}
              client: {{image: "{BASE_IMAGE}", depends_on: {{db: {{condition: service_healthy}}}}}}
            """,
            "bad REDACTED",
        ),
    ],
    ids=["build", "start"],
)
def test_a_failure_quotes_its_cause_and_leaves_nothing(file: Path, path: str, text: str, quoted: str) -> None:
    (file.parent / path).write_text(text)
    project = ScratchProject.plan([file])
    try:
        with pytest.raises(ConfigError, match=quoted):
            asyncio.run(project.start())
    finally:
        asyncio.run(project.remove())
    assert left_of(project.name) == []
    assert "no such" not in docker("ps", "--all", "--no-trunc", "--format={{.Command}}")


def test_a_lookup_does_not_wait_for_a_resolver_that_is_out_of_reach(file: Path) -> None:
    project = ScratchProject.plan([file])
    try:
        asyncio.run(project.start())
        db = f"{project.name}-db-1"
        gateway = inside(db, "hostname -i").rpartition(".")[0] + ".1"
        assert inside(db, "timeout 4 getent hosts unknown; echo $?") == "2"
        assert inside(db, f"timeout 4 getent hosts {gateway}").split() == [gateway, "gateway-0.invalid"]
    finally:
        asyncio.run(project.remove())


def test_a_malformed_file_of_variables_is_not_quoted(file: Path) -> None:
    file.with_name(".env").write_text('A=1\nPASSWORD="canary\nB=canary\n')
    with pytest.raises(ConfigError, match=r"\.env: line \d") as raised:
        ScratchProject.plan([file])
    assert "canary" not in raised.value.message
