"""Telling the attached cluster from others, and the certificate files of a manager's API."""

from __future__ import annotations

import asyncio
import ssl
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import trustme

from outlast._internal.base.errors import ClusterError, ConfigError
from outlast._internal.lab.hosts.attached import remote_agent
from outlast._internal.places.attached.api_tls import ApiTls
from outlast._internal.places.attached.attachment import read_file
from outlast._internal.places.attached.discovery import discover
from outlast._internal.places.attached.identity import IdentityCheck, WrongTargetError
from outlast._internal.places.attached.managers import ListedMember
from outlast._internal.places.attached.scopes import matching_scopes
from outlast._internal.systems.patroni.attachment import PatroniManager

MEMBERS = [
    ListedMember("a", "db1", 5432, True, scope="default/0", system_id="1", slot="slot_1"),
    ListedMember("a", "db1", 5433, True, scope="sales/0", system_id="2", slot="slot_2"),
    ListedMember("b", "db2", 5433, True, scope="clone/0", system_id="2", slot="slot_3"),
]
PATRONI = "name: x\nmanager: patroni\nnodes: [{name: a, host: x, api: '%s://x:8008'}]\n"


@pytest.mark.parametrize(
    ("system_id", "evidence", "scopes"),
    [
        ("1", {"places": [("db2", 5433)]}, ["default/0"]),
        ("3", {"places": [("db1", 5432)]}, []),
        ("2", {}, ["clone/0", "sales/0"]),
        ("2", {"names": ["a"]}, ["sales/0"]),
        ("2", {"names": ["a"], "places": [("db2", 5433)]}, ["clone/0"]),
        ("2", {"slots": ["slot_2"], "places": [("db2", 5433)]}, ["sales/0"]),
        ("", {"places": [("db1", 5433)]}, ["sales/0"]),
    ],
)
def test_a_group_is_chosen_by_its_strongest_evidence(
    system_id: str, evidence: dict[str, Any], scopes: list[str]
) -> None:
    assert matching_scopes(MEMBERS, [system_id], **evidence) == scopes


async def test_a_target_that_does_not_answer_is_refused_but_a_cluster_may_have_nodes_down(
    tmp_path: Path,
) -> None:
    check = IdentityCheck({"a": f"host={tmp_path}"}, "1")
    assert await check.verify([]) == {}
    with pytest.raises(WrongTargetError, match="a is unreachable, so its identity cannot be verified"):
        await check.verify([], ["a"])


@pytest.fixture
def managers(tmp_path: Path) -> Iterator[dict[str, int]]:
    """Start three instances of one program, each told its data directory in another way. Gives their pids."""
    (tmp_path / "boss").write_text("import sys; print(flush=True); sys.stdin.read()")
    (tmp_path / "c.yml").write_text("# data_dir: flag\npostgresql:\n  data_dir: 'file' # relative\n")
    ways = {
        "file": (["c.yml"], {}),
        "flag": (["--pgdata", "flag"], {}),
        "variable": (["c.yml"], {"PATRONI_POSTGRESQL_DATA_DIR": str(tmp_path / "variable")}),
    }
    started = {}
    for name, (arguments, env) in ways.items():
        (tmp_path / name).mkdir()
        started[name] = child = subprocess.Popen(
            [sys.executable, "boss", *arguments],
            cwd=tmp_path,
            env=env,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        assert child.stdout is not None and child.stdout.readline()
    yield {name: child.pid for name, child in started.items()}
    for child in started.values():
        child.communicate()


def test_the_agent_finds_only_the_manager_of_a_data_directory(
    tmp_path: Path, managers: dict[str, int]
) -> None:
    for name, pid in managers.items():
        assert [one[0] for one in remote_agent.processes(f"boss of {tmp_path.resolve() / name}")] == [pid]
    assert remote_agent.processes(f"boss of {tmp_path}/whose-manager-is-dead") == []


def test_certificate_paths_are_relative_to_the_file(tmp_path: Path) -> None:
    (tmp_path / "x.yaml").write_text(PATRONI % "https" + "api_ca: tls/ca.pem")
    assert read_file(tmp_path / "x.yaml").tls == ApiTls(str(tmp_path / "tls/ca.pem"))


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        (PATRONI % "http" + "api_ca: ca.pem", "is not an https URL"),
        (PATRONI % "https" + "api_key: '-----BEGIN PRIVATE KEY----- secret'", "not its content"),
        ("name: x\nnodes: [{name: a, host: x}]\napi_ca: ca.pem", "no node has an api"),
        ("name: x\nnodes: [{name: a, host: x}]\nscope: orders", "requires a cluster manager"),
    ],
)
def test_keys_that_cannot_be_honoured_are_refused(tmp_path: Path, text: str, reason: str) -> None:
    (tmp_path / "x.yaml").write_text(text)
    with pytest.raises(ConfigError, match=reason) as refused:
        read_file(tmp_path / "x.yaml")
    assert "secret" not in refused.value.message


@pytest.mark.parametrize(
    ("tls", "reason"),
    [
        (ApiTls(ca="absent"), "api_ca: file not found"),
        (ApiTls(ca="text"), "api_ca: cannot read a PEM certificate"),
        (ApiTls(cert="text"), "api_cert: cannot load"),
        (ApiTls(key="text"), "api_key: a client key requires a client certificate"),
    ],
)
def test_an_unusable_certificate_file_is_named(tmp_path: Path, tls: ApiTls, reason: str) -> None:
    (tmp_path / "text").write_text("not PEM")
    with pytest.raises(ConfigError, match=reason):
        tls.relative_to(tmp_path).context()


@pytest.mark.parametrize(("trusted", "remedy"), [(False, "--api-ca"), (True, "use a host name")])
async def test_an_api_that_cannot_be_verified_is_sent_nothing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, trusted: bool, remedy: str
) -> None:
    authority, context = trustme.CA(), ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    authority.issue_cert("db.example" if trusted else "127.0.0.1").configure_cert(context)
    (authority if trusted else trustme.CA()).cert_pem.write_to_path(tmp_path / "ca.pem")
    monkeypatch.setenv("PATRONI_CTL_CACERT", str(tmp_path / "ca.pem"))
    received = []

    async def listen(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        received.append(await reader.read(1))
        writer.close()

    async with await asyncio.start_server(listen, "127.0.0.1", 0, ssl=context) as server:
        place = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
        with pytest.raises(ClusterError, match=remedy):
            await PatroniManager({"a": f"https://{place}"}, "1").switchover("a", None)
        with pytest.raises(ClusterError, match="if the server uses TLS, use an https:// URL"):
            await discover([f"http://{place}"], None)
    assert not any(received)
