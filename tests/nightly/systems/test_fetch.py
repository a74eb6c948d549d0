"""Fetching PostgreSQL, from a mirror on this machine that holds a small stand-in package."""

from __future__ import annotations

import asyncio
import hashlib
import io
import json
import socket
import tarfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from outlast._internal.base import extras
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.postgres.builds.conda_settings import conda_settings
from outlast._internal.postgres.builds.fetch import fetch, fetched
from outlast._internal.postgres.builds.install import NEEDED, fetched_folder, find, installed

PLACEHOLDER = "/opt/placeholder"


def publish(channel: Path, version: str, program: str = "echo 'postgres (PostgreSQL) {}'") -> None:
    """Add a package whose programs are shell scripts that name their prefix."""
    script = f"#!/bin/sh\n# {PLACEHOLDER}\n{program.format(version)}\n"
    index = {"name": "postgresql", "version": version, "build": "0", "build_number": 0, "subdir": "noarch"}
    files = {f"bin/{name}": script for name in NEEDED}
    paths = [
        {"_path": path, "path_type": "hardlink", "file_mode": "text", "prefix_placeholder": PLACEHOLDER}
        for path in files
    ]
    files["info/index.json"] = json.dumps(index)
    files["info/paths.json"] = json.dumps({"paths": paths, "paths_version": 1})
    package = channel / f"postgresql-{version}-0.tar.bz2"
    with tarfile.open(package, "w:bz2") as archive:
        for name, text in files.items():
            member = tarfile.TarInfo(name)
            member.size, member.mode = len(text), 0o755
            archive.addfile(member, io.BytesIO(text.encode()))
    repodata = json.loads((channel / "repodata.json").read_text())
    repodata["packages"][package.name] = index | {"sha256": hashlib.sha256(package.read_bytes()).hexdigest()}
    (channel / "repodata.json").write_text(json.dumps(repodata))


@pytest.fixture(autouse=True)
def channel(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    folder = tmp_path / "mirror/conda-forge/noarch"
    folder.mkdir(parents=True)
    (folder / "repodata.json").write_text('{"packages": {}}')
    for name in ("CONDARC", "CONDA_PREFIX", "XDG_CONFIG_HOME"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("OUTLAST_CACHE", str(tmp_path / "my cache"))
    monkeypatch.setenv("CONDA_CHANNEL_ALIAS", (tmp_path / "mirror").as_uri())
    yield folder
    installed.cache_clear()


def quiet(_message: str) -> None:
    pass


def kept() -> list[str]:
    return sorted(entry.name for entry in fetched_folder().iterdir() if entry.name != ".lock")


async def test_two_at_once_get_one_build_of_the_newest_minor_version(channel: Path) -> None:
    for version in ("37.9", "37.10", "38.1"):
        publish(channel, version)
    (fetched_folder() / ".partial-of-a-killed-process").mkdir(parents=True)
    first, second = await asyncio.gather(fetch("37", quiet), fetch("37", quiet))
    assert first == second == find(37)
    assert kept() == ["37.10"]
    assert f"# {fetched_folder() / '37.10'}\n" in (first.bin_dir / "postgres").read_text()
    assert find(None).source == "wheel"
    await fetch("37.9", quiet)
    assert (find(37).version, find(37, prefer="37.9").version) == ("37.10", "37.9")


async def test_a_damaged_build_is_replaced(channel: Path) -> None:
    publish(channel, "37.1")
    (fetched_folder() / "37.1/bin").mkdir(parents=True)
    assert fetched("37") is None
    assert await fetch("37", quiet) == fetched("37")


@pytest.mark.parametrize(
    ("version", "reason"),
    [
        ("39", "version not found; the newest available version is 37"),
        ("37.5", "available versions: 37.1"),
        ("37", "does not run on this machine"),
    ],
)
async def test_an_unavailable_version_leaves_nothing_behind(channel: Path, version: str, reason: str) -> None:
    publish(channel, "37.1", "exit 127")
    with pytest.raises(UnavailableError, match=reason):
        await fetch(version, quiet)
    assert kept() == []


@pytest.mark.parametrize("version", ["", "latest", "11", "9.6", "17.*", "../17", "17.4.1"])
async def test_a_bad_version_is_refused(version: str) -> None:
    with pytest.raises(ConfigError):
        await fetch(version, quiet)


async def test_without_the_extra_the_command_that_installs_it_is_named(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setitem(extras.EXTRAS, "fetch", ("rattler_that_nobody_has",))
    with pytest.raises(extras.MissingExtraError):
        await fetch("37", quiet)


async def test_offline_the_cause_is_named_without_the_password(monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        monkeypatch.setenv("CONDA_CHANNEL_ALIAS", f"http://me:hunter2@127.0.0.1:{closed.getsockname()[1]}")
        with pytest.raises(
            UnavailableError, match=r"cannot fetch PostgreSQL 37.*Connection refused"
        ) as raised:
            await fetch("37", quiet)
    assert "hunter2" not in raised.value.message
    assert kept() == []


async def test_a_cancelled_download_ends_and_leaves_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    connections: asyncio.Queue[tuple[asyncio.StreamReader, asyncio.StreamWriter]] = asyncio.Queue()
    server = await asyncio.start_server(lambda *streams: connections.put_nowait(streams), "127.0.0.1", 0)
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    monkeypatch.setenv("CONDA_CHANNEL_ALIAS", f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}")
    download = asyncio.create_task(fetch("37", quiet))
    reader, writer = await connections.get()
    download.cancel()
    with pytest.raises(asyncio.CancelledError):
        await download
    await reader.read()  # returns once the child has gone
    writer.close()
    server.close()
    assert kept() == []


def test_the_mirror_proxy_and_authority_of_a_condarc_are_used(tmp_path: Path) -> None:
    (tmp_path / "ca.pem").touch()
    (tmp_path / ".condarc").write_text(
        "channel_alias: https://other.example\n"
        "custom_channels: {conda-forge: 'https://mirror.example/${TEAM}/'}\n"
        "proxy_servers: {https: 'http://proxy.example:3128'}\n"
        f"ssl_verify: {tmp_path}/ca.pem\n"
    )
    settings = conda_settings({"HOME": str(tmp_path), "TEAM": "db"})
    assert settings.mirror == "https://mirror.example/db/conda-forge"
    assert settings.environment == {
        "HTTPS_PROXY": "http://proxy.example:3128",
        "SSL_CERT_FILE": f"{tmp_path}/ca.pem",
    }


async def test_a_malformed_condarc_is_named(tmp_path: Path) -> None:
    (tmp_path / ".condarc").write_text("channel_alias: [")
    with pytest.raises(UnavailableError, match=r"\.condarc: not a valid conda configuration file"):
        await fetch("37", quiet)
