"""The cluster manager adds and removes replicas."""

from __future__ import annotations

import httpx2
import pytest
from tests.ci.systems.test_balancers import PRODUCTION, SIMPLE, manager, needs_pgpool

STATUS_URL = "http://127.0.0.1:18080/api/v1/status"


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("--init --count 2", "only to add-replica"),
        ("--add-replica extra --count 2", "cannot share a name"),
        ("--status --rest-auth local", "only to init"),
    ],
)
def test_an_option_that_cannot_take_effect_is_refused(arguments: str, message: str) -> None:
    done = manager(*arguments.split())
    assert (done.code, message in done.err) == (64, True)


@needs_pgpool
@pytest.mark.slow
def test_replicas_join_and_leave_and_the_api_counts_them_without_a_token() -> None:
    try:
        assert manager("init", "--config", str(SIMPLE), "--rest-auth", "local").code == 0
        added = manager("--add-replica", "replica3", "--json")
        assert added.code == 0, added.err
        assert added.json["node"]["state"] == "streaming"
        removed = manager("--remove-replica", "replica3", "--json")
        assert removed.code == 0, removed.err
        assert removed.json["nodes"] == ["primary1", "replica1", "replica2"]
        several = manager("--add-replica", "--count", "2", "--json")
        assert [(node["name"], node["state"]) for node in several.json["added"]] == [
            ("replica3", "streaming"),
            ("replica4", "streaming"),
        ]
        assert manager("status").code == 0
        assert httpx2.get(STATUS_URL).json()["healthy_nodes"] == 5
        assert httpx2.get(STATUS_URL, headers={"Sec-Fetch-Site": "cross-site"}).status_code == 401
    finally:
        assert manager("destroy").code == 0


@needs_pgpool
def test_added_replicas_are_unique_across_two_balancers_and_a_second_init_changes_nothing() -> None:
    try:
        assert manager("--init", "--config", str(PRODUCTION)).code == 0
        again = manager("--init")
        assert again.code == 64
        assert f"pgbalancer-cluster --destroy --config {PRODUCTION}" in again.err
        assert "--name" not in again.err

        taken = manager("--add-replica", "replica3", "--balancer", "lb1")
        assert (taken.code, "already has a host named replica3" in taken.err) == (64, True)
        added = [manager("--add-replica", "--balancer", name, "--json") for name in ("lb1", "lb2")]
        assert [done.json["node"]["name"] for done in added] == ["replica5", "replica6"]

        status = manager("--status", "--json")
        assert status.code == 0
        nodes = [node for balancer in status.json["balancers"] for node in balancer["nodes"]]
        for field in ("name", "address", "published_port"):
            assert len({node[field] for node in nodes}) == len(nodes) == 10, field
    finally:
        assert manager("--destroy").code == 0
