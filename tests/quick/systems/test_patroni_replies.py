"""Patroni answers 503 both when it refuses a request and when it accepted one that then hung."""

from __future__ import annotations

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from outlast._internal.base.errors import StalledError
from outlast._internal.lab.interfaces import http
from outlast._internal.systems.patroni.cluster import PatroniCluster
from outlast._internal.systems.patroni.rest import PatroniApi, raise_if_unfinished


@pytest.mark.parametrize("body", ["Switchover status unknown", "Failover failed", "restart failed"])
def test_only_an_accepted_request_counts_as_stalled(body: str) -> None:
    raise_if_unfinished(http.Answer(503, "failed to write failover key into DCS"), "switchover")
    raise_if_unfinished(http.Answer(412, "switchover is not possible: no good candidates"), "switchover")
    with pytest.raises(StalledError, match=body):
        raise_if_unfinished(http.Answer(503, body), "switchover")


def test_the_password_is_not_printed_with_the_client() -> None:
    assert "s3cret" not in repr(PatroniApi("a", "http://127.0.0.1:8008", ("admin", "s3cret")))


async def test_a_stopped_server_has_no_start_time() -> None:
    cluster = SimpleNamespace(manager=AsyncMock(return_value=http.Answer(503, {"state": "stopped"})))
    assert await PatroniCluster.started_at(cluster, "db1") is None
