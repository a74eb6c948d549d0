"""PostgreSQL fetched from conda-forge, as an ordinary user. Each test has a cache of its own."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

import pytest
from program import outlast

from outlast._internal.base.config import load_cluster
from outlast._internal.postgres.builds import install
from outlast._internal.postgres.builds.extensions import extension_advice

pytestmark = [pytest.mark.lab, pytest.mark.timeout(600)]

TLS = ("--set", "tls=on")
STATEMENTS = ("--set", "postgresql.parameters.shared_preload_libraries=pg_stat_statements")
ENCRYPTED_STANDBYS = "SELECT count(*) FROM pg_stat_replication JOIN pg_stat_ssl USING (pid) WHERE ssl"


@pytest.fixture(autouse=True)
def cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("OUTLAST_CACHE", str(tmp_path / "cache"))
    monkeypatch.delenv("OUTLAST_FETCH", raising=False)
    return tmp_path / "cache"


@pytest.mark.parametrize(
    "major", [14, *(pytest.param(major, marks=pytest.mark.slow) for major in (13, 15, 16, 17, 18))]
)
def test_a_fetched_version_comes_up_with_tls_and_pg_stat_statements(major: int, cache: Path) -> None:
    installed = outlast("install", "postgresql", str(major), "--json", user="ordinary", timeout_s=400)
    assert installed.code == 0, installed.err
    version = installed.json["version"]
    assert (version.partition(".")[0], installed.json["fetched"]) == (str(major), True)
    assert {entry.name for entry in (cache / "postgresql").iterdir()} == {".lock", version}
    assert outlast("install", "postgresql", version, "--json").json["fetched"] is False
    try:
        sets = ("--set", f"version={major}", "--set", "nodes=2", "--set", "ports={}", *TLS, *STATEMENTS)
        up = outlast("up", "streaming", *sets, user="ordinary")
        assert up.code == 0, up.err
        assert outlast("clean", "--cache").code == 0  # it must spare the programs of a lab that is up
        queries = (
            "CREATE EXTENSION pg_stat_statements",
            "SELECT current_setting('server_version_num')::int / 10000, count(*) > 0 FROM pg_stat_statements",
            ENCRYPTED_STANDBYS,
        )
        asked = outlast(
            "psql", "--superuser", "--", "-qAt", *(f"-c{sql}" for sql in queries), user="ordinary"
        )
        assert asked.out.split() == [f"{major}|t", "1"], asked.err
    finally:
        outlast("down", "--all", user="ordinary")


@pytest.mark.slow
@pytest.mark.parametrize(("major", "sets"), [(14, TLS), (17, ())])
def test_a_fetched_version_survives_the_loss_of_its_primary(major: int, sets: tuple[str, ...]) -> None:
    drill = ("drill", "primary-power-off", "--profile", "fast", "--fetch", "--set", f"version={major}", *sets)
    done = outlast(*drill, "--set", "production_version=17", "--json", user="ordinary", timeout_s=500)
    assert done.code == 0, done.out + done.err
    assert (done.json["verdict"], done.json["acked_lost"]) == ("pass", 0)
    assert done.json["postgresql_version"].startswith(f"{major}.")
    assert (done.json["version_warning"] is None) == (major == 17)


def test_the_advice_for_a_missing_extension_works_as_printed(tmp_path: Path, monkeypatch) -> None:
    install.installed.cache_clear()
    advice = extension_advice("pgcrypto", load_cluster("streaming"))
    install.installed.cache_clear()
    (script := tmp_path / "shop.sql").write_text("CREATE EXTENSION pg_trgm;")
    up = ("up", "streaming", "--set", "nodes=1", "--set", "sync=off", "--set", "ports={}")
    data = ["--set", f"data={script}"]
    if "offers to download" in advice:  # not if the machine has such a build
        refused = outlast(*up, *data)
        assert refused.code == 64
        assert "extension pg_trgm; to fetch it from conda-forge, run: outlast install" in refused.err
        monkeypatch.setenv("OUTLAST_FETCH", "yes")
    for settings, query in (
        (
            shlex.split(re.search(r"add (--set [^,]+)", advice)[1]),
            "CREATE EXTENSION pgcrypto; SELECT length(gen_random_bytes(1))",
        ),
        (data, "SELECT similarity('a', 'a')"),
    ):
        try:
            assert (done := outlast(*up, *settings, timeout_s=400)).code == 0, done.err
            assert outlast("psql", "--", "-qAtc", query).out == "1\n"
        finally:
            outlast("down", "--all")
