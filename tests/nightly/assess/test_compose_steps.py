"""The printed Compose steps, run on a real daemon, tell the deployed options from all others."""

from __future__ import annotations

import shlex
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from daemon import need_compose, need_daemon
from skips import cannot

from outlast._internal.lab.hosts.docker.compose import program
from outlast._internal.translate.compose.editing import BEFORE_RECREATE, RECREATE

NAME = "outlast-test-steps"
FILES = {
    "compose.yml": f"""\
services:
  db:
    image: {NAME}
    pull_policy: never
    command: [sleep, "600"]
    env_file: db.env
    network_mode: none
    stop_grace_period: 0s
""",
    "db.env": "SYNC=off",
    "data.yml": "services: {db: {volumes: ['${DATA:-$PWD}/data:/data', 'wal:/wal']}}\nvolumes: {wal: {}}",
    "names.yml": f"volumes: {{wal: {{name: {NAME}-live}}}}",
}
DEPLOYED = f"-p {NAME} -f compose.yml -f data.yml -f names.yml"
FIND_OPTIONS, DRY_RUN = BEFORE_RECREATE


def run(top: Path, step: str, options: str = DEPLOYED, prefix: str = "") -> str:
    command = step.rpartition(": ")[2].replace("docker compose", shlex.join(program()))
    for placeholder, value in {"OPTIONS": options, "SERVICE": "db", "CONTAINER": f"{NAME}-db-1"}.items():
        command = command.replace(placeholder, value)
    shell = ["sh", "-c", f"exec 2>&1; {prefix} {command}"]
    return subprocess.run(shell, cwd=top, input="", capture_output=True, text=True, check=False).stdout


def states(output: str) -> set[str]:
    return {line.split()[-1] for line in output.splitlines()}


@pytest.fixture(scope="module")
def top(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    need_daemon()
    cannot(None if shutil.which("docker") else "there is no Docker client")
    need_compose()
    top = tmp_path_factory.mktemp("shop")
    for name, text in FILES.items():
        (top / name).write_text(text)
    run(top, f"tar -ch /bin/sleep $(ldd /bin/sleep | grep -o '/[^ ]*') | docker import - {NAME}")
    try:
        assert "Started" in run(top, "docker compose OPTIONS up -d")
        yield top
    finally:
        run(top, "docker compose OPTIONS down --volumes --rmi all")


@pytest.mark.parametrize(
    ("options", "prefix"),
    [
        (DEPLOYED.replace(NAME, "outlast-test-other"), ""),
        (f"-p {NAME}", ""),
        (DEPLOYED.removesuffix("-f names.yml"), ""),
        (DEPLOYED, "DATA=./other"),
        (DEPLOYED.replace("-f ", "-f ../"), "cd data;"),
    ],
    ids=["name", "file", "volume name", "variable", "directory"],
)
def test_the_dry_run_exposes_other_options_and_changes_nothing(top: Path, options: str, prefix: str) -> None:
    listing = f"docker ps -aq -f ancestor={NAME}; docker volume ls -q -f name=outlast-test-"
    before = run(top, listing)
    assert states(run(top, DRY_RUN, options, prefix)) & {"Created", "Recreated"}
    assert run(top, listing) == before


def test_the_placeholder_does_not_run(top: Path) -> None:
    assert "unknown" in run(top, RECREATE, "OPTIONS")


def test_the_deployed_options_pass_the_dry_run_and_keep_the_volumes(top: Path) -> None:
    assert str(top / "names.yml") in run(top, FIND_OPTIONS)
    assert states(run(top, DRY_RUN)) == {"Running"}
    (top / "db.env").write_text("SYNC=on")
    run(top, RECREATE)
    container = run(top, "docker inspect CONTAINER")
    assert all(part in container for part in ("SYNC=on", f'"{top}/data"', f"{NAME}-live"))
