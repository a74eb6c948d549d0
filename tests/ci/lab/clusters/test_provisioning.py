"""A cluster's missing PostgreSQL is fetched when the user agrees, and never otherwise."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest
from program import outlast_in_process
from terminal import Talk

from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.postgres.builds import provisioning
from outlast._internal.postgres.builds.install import installed

MISSING = ("up", "streaming", "--set", "version=37")
PRELOAD = "postgresql.parameters.shared_preload_libraries"
QUESTION = "Fetch PostgreSQL 37 from conda-forge"


@pytest.fixture(autouse=True)
def asked_for(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[list[str]]:
    """The versions whose download was begun in this process. Other processes get an empty mirror."""
    versions: list[str] = []

    async def fetch(version: str, _progress: object) -> None:
        versions.append(version)
        raise UnavailableError("the download began")

    monkeypatch.setattr(provisioning, "fetch", fetch)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("OUTLAST_CACHE", str(tmp_path / "cache"))
    monkeypatch.setenv("CONDA_CHANNEL_ALIAS", tmp_path.as_uri())
    monkeypatch.delenv("OUTLAST_FETCH", raising=False)
    installed.cache_clear()
    yield versions
    installed.cache_clear()


@pytest.mark.parametrize(
    ("variable", "flags", "message"),
    [
        ("", (), "outlast install postgresql 37"),
        ("no", (), "outlast install postgresql 37"),
        ("yes", ("--no-fetch",), "outlast install postgresql 37"),
        ("perhaps", (), "OUTLAST_FETCH: must be yes or no"),
        ("yes", (), "the download began"),
        ("", ("--fetch",), "the download began"),
    ],
)
def test_only_the_flag_or_the_variable_allows_an_unattended_download(
    variable, flags, message, monkeypatch
) -> None:
    monkeypatch.setenv("OUTLAST_FETCH", variable)
    done = outlast_in_process(*MISSING, *flags, "--json")
    assert done.code == 64
    assert message in done.json["error"]["message"]
    assert os.environ["OUTLAST_FETCH"] == variable


@pytest.mark.parametrize("need", ["tls=on", f"{PRELOAD}=pg_stat_statements"])
async def test_what_the_bundled_build_lacks_is_fetched(need, asked_for, monkeypatch) -> None:
    bundled = tuple(build for build in installed() if build.source == "wheel")
    monkeypatch.setattr("outlast._internal.postgres.builds.install.installed", lambda _origin=None: bundled)
    monkeypatch.setenv("OUTLAST_FETCH", "yes")
    with pytest.raises(UnavailableError):
        await provisioning.provide_postgres(load_cluster("patroni", ["version=16", need]), print)
    assert asked_for == ["16"]


@pytest.mark.parametrize(
    ("preset", "sets"),
    [
        ("patroni", ["version=16"]),
        ("patroni", [f"{PRELOAD}=timescaledb"]),
        ("patroni", ["version=37", "bin.postgres=/opt/mine"]),
        ("repmgr", ["version=37"]),
        ("pg_auto_failover", ["version=37"]),
    ],
)
async def test_nothing_is_fetched_that_would_not_help(preset, sets, asked_for, monkeypatch, tmp_path) -> None:
    monkeypatch.setenv("OUTLAST_FETCH", "yes")
    spec = load_cluster(preset, sets)
    assert await system(spec.system).prepare(spec, tmp_path / "lab", print) == spec
    assert asked_for == []


@pytest.mark.parametrize(
    ("answer", "message"), [("y", "cannot fetch"), ("", "outlast install postgresql 37")]
)
def test_a_terminal_user_is_asked_before_a_download(answer: str, message: str) -> None:
    talk = Talk(*MISSING)
    talk.answer(QUESTION, answer)
    assert talk.end()[0] == 64
    assert message in talk.said


def test_ctrl_c_ends_the_question() -> None:
    talk = Talk(*MISSING)
    talk.answer(QUESTION, "\x16")  # quotes the newline, so that no line is complete
    os.kill(talk.pid, signal.SIGINT)
    assert talk.end()[0] == 130
