"""The options and the list of ``outlast assess -- PROGRAM``."""

from __future__ import annotations

import pytest
from program import outlast_in_process
from skips import needs

from outlast._internal.frontends.cli.assess.command import _is_program

NAMES = [
    "primary-power-off",
    "long-outage",
    "read-only-old-primary",
    "switchover",
    "postgres-kill",
    "lost-commit-ack",
    "proxy-restart",
]


def plan(*words: str) -> dict:
    done = outlast_in_process("assess", "--dry-run", "--json", *words, "--", "true")
    assert done.code == 0, done.out + done.err
    return done.json


def limits(*words: str) -> dict[str, float]:
    return {failure["name"]: failure["limit_s"] for failure in plan(*words)["failures"]}


def test_the_default_cluster_is_the_managed_one() -> None:
    assert plan() == plan("managed")
    assert plan()["cluster"].startswith("managed: ")


@pytest.mark.parametrize("cluster", ["managed", "patroni", "patroni-3dcs"])
def test_the_rto_is_the_limit_of_all_failures(cluster: str) -> None:
    assert limits(cluster, "--rto", "60s") == dict.fromkeys(NAMES, 60)


def test_the_default_limit_grows_with_the_time_for_which_the_name_is_stale() -> None:
    assert limits()["switchover"] == 45
    assert limits()["read-only-old-primary"] == 50
    assert limits("--set", "endpoint.stale_for=25s")["switchover"] == 65


def test_failures_can_be_selected_and_accepted() -> None:
    failures = plan("--only", "switchover,proxy-restart", "--accept", "switchover")["failures"]
    assert {failure["name"]: failure["accepted"] for failure in failures} == {
        "switchover": True,
        "proxy-restart": False,
    }


def test_what_cannot_be_tested_is_listed() -> None:
    asynchronous = plan("--set", "sync=off", "--set", "workload.command.stored_ids=SELECT 1")
    assert "lost-commit-ack" not in [failure["name"] for failure in asynchronous["failures"]]
    assert ["acknowledgement" in item["what"] for item in asynchronous["not_tested"]] == [True]
    assert ["stored_ids" in item["reason"] for item in plan()["not_tested"]] == [True]


@pytest.mark.parametrize(
    ("words", "named"),
    [
        ("--in-place -- true", "--in-place"),
        ("--compose compose.yml -- true", "--compose"),
        ("--kubernetes staging -- true", "--kubernetes"),
        ("--review-only -- true", "--review-only"),
        ("--only network-blip -- true", "network-blip"),
        ("--set duration=5s -- true", "--set duration"),
        ("--set workload.command.argv=[ls] -- true", "workload.command.argv"),
        ("--set workload.command.unassisted=false -- true", "never assists"),
        ("--set workload.command.restrat=true -- true", "restrat"),
        ("--set nodes=1 -- true", "standby"),
        ("--dry-run --html report.html -- true", "--dry-run"),
        ("managed patroni -- true", "cannot be combined with other sources"),
        ("--sarif - -- true", "--review-only"),
        ("--translate -- true", "own files"),
        ("etcd -- true", "PostgreSQL"),
        ("-- no-such-program", "no-such-program"),
        ("patroni --setup true", "requires a program"),
        ("patroni --http http://localhost:8000/", "requires a program"),
        ("--http ftp://localhost/ -- true", "http"),
    ],
)
def test_what_cannot_be_honoured_is_refused(words: str, named: str) -> None:
    done = outlast_in_process("assess", *words.split())
    assert done.code == 64 and named in " ".join(done.err.split()), done.err


def test_files_after_two_dashes_are_still_sources(tmp_path) -> None:
    (file := tmp_path / "patroni.yml").touch()
    assert not _is_program([str(file)], {})
    assert not _is_program(["patroni"], {})
    assert _is_program(["sh", str(file)], {})
    assert _is_program([str(file)], {"sources": ("managed",)})


@pytest.mark.parametrize("preset", ["managed", "patroni"])
def test_a_cluster_without_a_proxy_gets_outlasts_own(preset: str) -> None:
    (failure,) = plan(preset, "--only", "proxy-restart")["failures"]
    assert "(tcpproxy)" in failure["title"]


@needs("haproxy")
@pytest.mark.parametrize("setting", ["services=[{name: lb, kind: haproxy}]", "haproxy.inter=3s"])
def test_the_users_haproxy_is_the_proxy_that_restarts(setting: str) -> None:
    (failure,) = plan("--set", setting, "--only", "proxy-restart")["failures"]
    assert "(haproxy)" in failure["title"]
