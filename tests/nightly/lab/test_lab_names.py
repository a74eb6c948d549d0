"""A lab cannot take the name or the ports of another."""

from __future__ import annotations

import pytest
from program import outlast

pytestmark = pytest.mark.lab


def test_a_second_lab_of_the_same_name_is_refused() -> None:
    assert outlast("up", "patroni", "--profile", "fast", "--name", "one").code == 0
    try:
        again = outlast("up", "patroni", "--name", "one")
        assert again.code == 64
        assert "lab one already exists" in again.err
        taken = outlast("status", "--lab", "one", "--json").json["nodes"][0]["published_port"]
        pinned = outlast("up", "patroni", "--name", "two", "--set", f"ports={{pg-node-1: {taken}}}")
        assert pinned.code == 64
        assert str(taken) in pinned.err
        assert outlast("ls", "labs", "--json").json == {"labs": [{"name": "one"}]}
    finally:
        assert outlast("down", "--lab", "one", "--json").json["residue"] == []
