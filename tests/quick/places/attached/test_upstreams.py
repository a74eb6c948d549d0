"""Whether a standby's upstream is identified as an attached node."""

import pytest

from outlast._internal.places.attached.spec import AttachedNode
from outlast._internal.places.attached.upstreams import nodes_with_unknown_upstream

NODES = [AttachedNode(name="db1", host="db1.test"), AttachedNode(name="db2", host="db2.test")]
DEBIANS_NAME = "16/main"


def unknown(sender, receiver):
    rows_by_node = {
        "db1": [("server", "10.0.0.1", 5432, DEBIANS_NAME), ("sender", sender[0], 0, sender[1])],
        "db2": [("server", "10.0.0.2", 5432, DEBIANS_NAME), ("receiver", *receiver)],
    }
    return nodes_with_unknown_upstream(NODES, rows_by_node)


@pytest.mark.parametrize(
    ("sender", "receiver"),
    [
        pytest.param(("10.9.0.2", DEBIANS_NAME), ("10.0.0.1", 5432, None), id="the server's address"),
        pytest.param(("10.9.0.2", DEBIANS_NAME), ("db1.test", 5432, None), id="the attached host"),
        pytest.param(("10.0.0.2", DEBIANS_NAME), ("vip", 5432, None), id="the standby's address"),
        pytest.param(("10.9.0.2", "pod-2"), ("service", 5432, "pod-2"), id="the application's name"),
        pytest.param((None, "db2"), (None, None, None), id="the node's name, without pg_monitor"),
    ],
)
def test_a_direct_standby_is_identified_by(sender, receiver):
    assert unknown(sender, receiver) == []


@pytest.mark.parametrize(
    ("sender", "receiver"),
    [
        pytest.param(("10.0.0.9", "relay"), ("10.0.0.9", 5432, "db2"), id="another name"),
        pytest.param(("10.0.0.9", DEBIANS_NAME), ("relay", 5432, None), id="the name that all share"),
        pytest.param(("10.0.0.1", DEBIANS_NAME), ("10.0.0.1", 5433, None), id="the primary's host"),
        pytest.param((None, DEBIANS_NAME), (None, None, None), id="hidden addresses"),
    ],
)
def test_a_relay_is_noticed_with(sender, receiver):
    assert unknown(sender, receiver) == ["db2"]
