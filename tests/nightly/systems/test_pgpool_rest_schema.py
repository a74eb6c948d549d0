"""The balancer's REST API on a fake Pgpool-II: tokens, errors, and the checks that precede each action."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from ipaddress import IPv4Network
from typing import Any

import jwt
import pytest
import schemathesis
from fastapi.testclient import TestClient
from hypothesis import settings
from pool import FakePool
from schemathesis import checks

from outlast._internal.systems.pgpool.pcp import setting_values
from outlast._internal.systems.pgpool.rest import balancer as acts
from outlast._internal.systems.pgpool.rest.app import PREFIX, Login, make_app, signing_key
from outlast._internal.systems.pgpool.rest.balancer import Balancer

LOGIN = Login("admin", "open sesame", "s" * 48)


class Api:
    """A client of the API that is signed in, and the pool behind it."""

    def __init__(self, pool: FakePool) -> None:
        self.pool = pool
        self.http = TestClient(
            make_app(Balancer("lb", pool, pool, pool), LOGIN), raise_server_exceptions=False
        )
        given = {"username": LOGIN.user, "password": LOGIN.password}
        answer = self.http.post(f"{PREFIX}/auth/login", json=given)
        assert answer.status_code == 200, answer.text
        self.token = answer.json()["access_token"]

    def ask(self, method: str, path: str, **options: object) -> tuple[int, dict[str, object]]:
        given = options.pop("headers", {"Authorization": f"Bearer {self.token}"})
        headers = {"Content-Type": "application/json", **given}  # type: ignore[dict-item]
        answer = self.http.request(method, PREFIX + path, headers=headers, **options)
        assert answer.headers["content-type"].startswith("application/json")
        return answer.status_code, answer.json()


@pytest.fixture
def api() -> Iterator[Api]:
    yield Api(FakePool())


def test_an_empty_setting_is_empty_and_not_the_next_line() -> None:
    text = "name : a\nvalue: \ndesc : what a is\n\nname : b\nvalue: on\ndesc : what b is\n"
    assert setting_values(text) == {"a": "", "b": "on"}


def acted(pool: FakePool) -> list[str]:
    """Return the requests to the pool that were not read-only."""
    looks = ("nodes", "settings", "processes", "stats", "watchdog")
    return [words for words in pool.asked if not words.startswith(looks)]


def test_status_and_nodes_show_pgpools_view_and_the_servers_state(api: Api) -> None:
    code, shown = api.ask("GET", "/status")
    assert (code, shown["running"], shown["primary"], shown["processes"]) == (200, True, 0, 1)
    code, one = api.ask("GET", "/nodes/1")
    assert (code, one["name"], one["status"], one["writable"]) == (200, "pg-node-2", "up", False)
    assert len(api.ask("GET", "/nodes")[1]["nodes"]) == 3
    assert api.ask("GET", "/health/stats")[1]["nodes"]["0"] == {"Total Count": "3"}


def test_a_promotion_returns_when_one_server_alone_takes_writes(api: Api) -> None:
    code, done = api.ask("POST", "/nodes/2/promote")
    assert (code, done["primary"]) == (200, 2)
    assert acted(api.pool) == ["promote 2 True"]
    assert api.ask("POST", "/nodes/2/promote")[0] == 409


def test_a_promotion_that_leaves_two_primaries_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(acts, "MOVE_TIMEOUT_S", 0.3)
    api = Api(FakePool(fences=False))
    code, error = api.ask("POST", "/nodes/1/promote")
    assert code == 504
    assert "the writable nodes are [0, 1]" in str(error["error"])
    assert api.ask("GET", "/status")[1]["primary"] is None


def test_attach_and_detach_are_idempotent_and_refuse_unsafe_changes(api: Api) -> None:
    assert api.ask("POST", "/nodes/1/detach")[1]["changed"] is True
    assert api.ask("POST", "/nodes/1/detach")[1]["changed"] is False
    assert api.ask("POST", "/nodes/1/promote")[0] == 409
    assert api.ask("POST", "/nodes/1/attach")[1]["changed"] is True
    assert api.ask("POST", "/nodes/0/detach")[1]["primary"] == 1
    api.pool.down = {0}
    assert api.ask("POST", "/nodes/0/attach")[0] == 409
    api.pool.down, api.pool.writable = set(), {0, 1}
    code, error = api.ask("POST", "/nodes/0/attach")
    assert code == 409
    assert "both it and another node accept writes" in str(error["error"])


def test_the_last_node_is_not_detached(api: Api) -> None:
    for number in (1, 2):
        assert api.ask("POST", f"/nodes/{number}/detach")[0] == 200
    before = acted(api.pool)
    assert api.ask("POST", "/nodes/0/detach")[0] == 409
    assert acted(api.pool) == before


def test_only_a_cache_that_a_restart_empties_costs_a_restart_and_the_watchdog_stays_on(api: Api) -> None:
    assert api.ask("POST", "/cache/invalidate")[1]["changed"] is False
    api.pool.settings |= {"memory_cache_enabled": "1", "memqcache_method": "2", "use_watchdog": "1"}
    assert api.ask("POST", "/cache/invalidate")[0] == 501
    assert acted(api.pool) == []
    api.pool.settings["memqcache_method"] = "1"
    assert api.ask("POST", "/cache/invalidate")[1]["changed"] is True
    assert acted(api.pool) == ["restart True"]


def test_a_lone_balancer_has_no_watchdog_and_is_not_restarted_for_one(api: Api) -> None:
    assert api.ask("GET", "/watchdog/info") == (200, {"enabled": False, "info": {}, "members": []})
    assert api.ask("POST", "/watchdog/stop")[1]["changed"] is False
    assert api.ask("POST", "/watchdog/start")[0] == 501
    assert acted(api.pool) == []


def test_a_recovery_that_cannot_succeed_detaches_no_node(api: Api) -> None:
    assert api.ask("POST", "/nodes/1/recovery")[0] == 409  # no command
    api.pool.settings["recovery_1st_stage_command"] = "script"
    assert api.ask("POST", "/nodes/0/recovery")[0] == 409  # the primary
    api.pool.down = {0}
    assert api.ask("POST", "/nodes/1/recovery")[0] == 409  # nothing to copy
    assert acted(api.pool) == []


def test_a_refusal_by_pgpool_quotes_its_message(api: Api) -> None:
    api.pool.settings["recovery_1st_stage_command"] = "script"
    code, error = api.ask("POST", "/nodes/1/recovery")
    assert code == 502
    assert "recovery refused" in str(error["error"])


def test_requests_after_a_stop_return_503(api: Api) -> None:
    assert api.ask("POST", "/control/stop", json={"mode": "immediate"})[0] == 200
    assert acted(api.pool) == ["stop immediate"]
    for method, path in (
        ("GET", "/nodes"), ("GET", "/processes"), ("POST", "/nodes/1/promote"), ("POST", "/control/stop"),
        ("POST", "/control/reload"), ("POST", "/watchdog/start"), ("POST", "/cache/invalidate"),
    ):  # fmt: skip
        code, error = api.ask(method, path)
        assert code == 503, path
        assert "is not responding" in str(error["error"])
    assert api.ask("GET", "/status")[1]["running"] is False


@pytest.mark.parametrize(
    ("method", "path", "options", "code"),
    [
        ("GET", "/nodes/77", {}, 404),
        ("POST", "/nodes/77/promote", {}, 404),
        ("GET", "/nodes/x", {}, 422),
        ("GET", "/nodes/-1", {}, 422),
        ("GET", "/nothing", {}, 404),
        ("DELETE", "/nodes", {}, 405),
        ("POST", "/control/stop", {"content": b"{"}, 400),
        ("POST", "/control/stop", {"json": {"mode": "gently"}}, 422),
        ("POST", "/control/stop", {"json": {"mode": "fast", "more": 1}}, 422),
        ("POST", "/control/stop", {"content": b"x" * 70000}, 413),
        ("POST", "/nodes/1/promote", {"headers": {}}, 401),
        ("POST", "/nodes/1/promote", {"headers": {"Authorization": "Bearer x.y.z"}}, 401),
        ("POST", "/nodes/1/promote", {"headers": {"Authorization": "Basic eDp5"}}, 401),
        ("POST", "/auth/login", {"json": {"username": "admin", "password": "guess"}}, 401),
        ("POST", "/auth/login", {"json": {"username": "admin"}}, 422),
        ("POST", "/auth/login", {"content": b"password=open+sesame"}, 400),
    ],
)
def test_a_bad_request_is_an_error_in_json_and_changes_nothing(
    api: Api, method: str, path: str, options: dict[str, object], code: int
) -> None:
    given, error = api.ask(method, path, **options)
    assert given == code, error
    assert error["error"]
    assert acted(api.pool) == []
    assert "sesame" not in str(error)


def test_a_forged_expired_or_unsigned_token_is_rejected(api: Api) -> None:
    for claims, secret in (
        ({"sub": "admin", "exp": 2**31}, "t" * 48),
        ({"sub": "admin", "exp": 1}, LOGIN.secret),
        ({"sub": "admin"}, LOGIN.secret),
    ):
        token = jwt.encode(claims, signing_key(secret))
        assert api.ask("GET", "/nodes", headers={"Authorization": f"Bearer {token}"})[0] == 401
    unsigned = jwt.encode({"sub": "admin", "exp": 2**31}, "", algorithm="none")
    assert api.ask("GET", "/nodes", headers={"Authorization": f"Bearer {unsigned}"})[0] == 401


def without_token(pool: FakePool, peer: str = "10.0.0.1") -> TestClient:
    """Return a client of an API with ``rest_auth=local``."""
    app = make_app(Balancer("lb", pool, pool, pool), replace(LOGIN, lab_network=IPv4Network("10.0.0.0/24")))
    return TestClient(app, base_url=f"http://localhost:8080{PREFIX}", client=(peer, 40000))


def test_only_requests_without_a_token_get_pgbalancers_types() -> None:
    client = without_token(FakePool())
    assert client.post("/nodes/1/detach").json()["message"] == "detach: completed"
    shown = client.get("/status").json()
    assert (shown["status"], shown["nodes"], shown["healthy_nodes"]) == ("running", 3, 2)
    (node,) = client.get("/nodes/1").json()["nodes"]
    assert (node["host"], node["status"], node["weight"], node["replication_lag"]) == (
        "10.0.0.1",
        "down",
        33,
        0,
    )
    assert client.get("/processes").json() == [{"Database": "appdb", "PID": "7"}]

    login = client.post("/auth/login", json={"username": LOGIN.user, "password": LOGIN.password})
    client.headers["Authorization"] = f"Bearer {login.json()['token']}"
    assert [node["weight"] for node in client.get("/status").json()["nodes"]] == [0.33] * 3


def test_a_chunked_body_is_accepted_only_where_bctl_sends_one() -> None:
    client = without_token(FakePool())
    assert client.post("/watchdog/stop", content=iter([b""])).status_code == 200
    assert client.post("/auth/login", content=iter([b"{}"])).status_code == 413


@pytest.mark.parametrize(
    ("peer", "headers"),
    [
        ("192.0.2.7", {}),
        ("10.0.0.1", {"X-Forwarded-For": "192.0.2.7"}),
        ("10.0.0.1", {"Host": "localhost.example.com:8080"}),
        ("10.0.0.1", {"Host": "0.0.0.0:8080"}),
        ("10.0.0.1", {"Origin": "null"}),
        ("10.0.0.1", {"Referer": "http://localhost:3000/"}),
        ("10.0.0.1", {"Sec-Fetch-Site": "same-origin"}),
        ("10.0.0.1", {"User-Agent": "Mozilla/5.0"}),
        ("10.0.0.1", {"Authorization": "Bearer x.y.z"}),
    ],
)
def test_other_machines_web_pages_and_bad_tokens_are_never_admitted(
    peer: str, headers: dict[str, str]
) -> None:
    pool = FakePool()
    assert without_token(pool, peer).post("/nodes/1/detach", headers=headers).status_code == 401
    assert pool.asked == []


POOL = FakePool()
HERE = make_app(Balancer("lb", POOL, POOL, POOL), LOGIN)
SCHEMA = schemathesis.openapi.from_asgi("/openapi.json", HERE).exclude(path=f"{PREFIX}/control/stop")
TOKEN = jwt.encode({"sub": LOGIN.user, "exp": 2**31}, signing_key(LOGIN.secret))


@SCHEMA.parametrize()
@settings(max_examples=6, deadline=None, derandomize=True, database=None)
def test_the_api_conforms_to_its_openapi_schema(case: schemathesis.Case[Any]) -> None:
    # Statuses such as 501 are valid responses here, and an existing node may be unfit for promotion.
    case.call_and_validate(
        headers={"Authorization": f"Bearer {TOKEN}"},
        excluded_checks=[checks.not_a_server_error, checks.positive_data_acceptance],
    )


def test_the_only_writable_node_can_be_attached(api: Api) -> None:
    assert api.pool.writable == {0}
    assert api.ask("POST", "/nodes/0/attach")[0] == 200
