"""The Docker daemon is chosen as the docker CLI chooses it."""

from __future__ import annotations

import hashlib
import json
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from program import outlast_in_process
from skips import cannot

from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.hosts.docker import endpoint
from raftlog.testing.ports import free_ports


@pytest.fixture
def config(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """A configuration directory with the contexts one and two; one is current."""
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    monkeypatch.delenv("DOCKER_HOST", raising=False)
    monkeypatch.delenv("DOCKER_CONTEXT", raising=False)
    for name in ("one", "two"):
        add_context(tmp_path, name, f"unix://{tmp_path}/{name}")
    (tmp_path / "config.json").write_text('{"currentContext": "one"}')
    with endpoint.selection_kept():
        yield tmp_path


def add_context(config: Path, name: str, host: str) -> Path:
    folder = config / "contexts/meta" / hashlib.sha256(name.encode()).hexdigest()
    folder.mkdir(parents=True, exist_ok=True)
    meta = {"Name": name, "Metadata": {}, "Endpoints": {"docker": {"Host": host, "SkipTLSVerify": False}}}
    (folder / "meta.json").write_text(json.dumps(meta))
    return folder


def refusal() -> str:
    done = outlast_in_process("-q", "up", "streaming", "--runtime", "docker")
    assert done.code == 64, done.err
    return done.err


@pytest.mark.parametrize(
    ("environment", "socket"),
    [
        ({}, "/one"),
        ({"DOCKER_CONTEXT": "two"}, "/two"),
        ({"DOCKER_CONTEXT": "default"}, "/docker.sock"),
        ({"DOCKER_CONTEXT": "two", "DOCKER_HOST": "unix:///nonexistent/three"}, "/three"),
    ],
)
def test_the_choice_is_that_of_the_docker_cli(
    config: Path, environment: dict[str, str], socket: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, value in environment.items():
        monkeypatch.setenv(name, value)
    assert endpoint.current().host.endswith(socket)
    cannot(None if shutil.which("docker") else "the docker CLI is not installed")
    argv = ["docker", "context", "inspect", "--format={{.Endpoints.docker.Host}}"]
    assert subprocess.check_output(argv, text=True).strip() == endpoint.current().host


def test_a_context_is_found_without_a_config_file(config: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (config / "config.json").unlink()
    monkeypatch.setenv("DOCKER_CONTEXT", "two")
    assert f"cannot connect to the Docker daemon at unix://{config}/two (Docker context two)" in refusal()


@pytest.mark.parametrize(
    ("content", "message"),
    [
        ('{"currentContext": "gone"}', "selects the Docker context gone"),
        ("{", "cannot read the Docker configuration"),
        ("[]", "not a JSON"),
    ],
)
def test_a_missing_context_or_damaged_file_is_refused(config: Path, content: str, message: str) -> None:
    (config / "config.json").write_text(content)
    with pytest.raises(UnavailableError, match=message):
        endpoint.current()


def test_a_daemon_behind_ssh_is_refused(config: Path) -> None:
    add_context(config, "one", f"ssh://127.0.0.1:{free_ports(1)[0]}")
    assert "(Docker context one) is not local to this machine" in refusal()


def test_a_tcp_address_is_local_only_when_this_machine_has_it() -> None:
    assert endpoint.Endpoint("tcp://127.0.0.1:2375").is_local()
    binds_any = Path("/proc/sys/net/ipv4/ip_nonlocal_bind").read_text() != "0\n"
    cannot("this machine lets sockets bind to any address" if binds_any else None)
    assert not endpoint.Endpoint("tcp://192.0.2.1:2375").is_local()


def test_a_lab_keeps_its_daemon_and_the_user_keeps_theirs(config: Path) -> None:
    made_by = endpoint.current().reference
    (config / "config.json").write_text('{"currentContext": "two"}')
    with endpoint.selection_kept():
        endpoint.select(made_by)
        assert endpoint.current().host.endswith("/one")
    assert endpoint.current().context == "two"


def test_a_lab_keeps_the_certificates_of_its_context(config: Path) -> None:
    certificates = (
        config / "contexts/tls" / add_context(config, "one", "tcp://127.0.0.1:2376").name / "docker"
    )
    certificates.mkdir(parents=True)
    made_by = endpoint.current().reference
    endpoint.select(f"unix://{config}/two")
    endpoint.select(made_by)
    assert endpoint.current().certificates == certificates
