"""A start ends as soon as a refusal is sure to last, and a slow machine gets more time."""

import pytest
from checkout import CHECKOUT

from outlast._internal.base import timeout_scaling
from outlast._internal.places.as_written.reading.reader import read_stack
from outlast._internal.places.as_written.startup.login_refusals import LoginRefusals
from outlast._internal.places.as_written.startup.rejected_handshake import rejected_handshake

REASON = 'password authentication failed for user "pooler"'
ERROR = f'psql: error: connection to server at "192.0.2.100", port 5000 failed: FATAL: {REASON}'
LOGGED = [f"12:00:01 UTC [77] FATAL:  {REASON}"]
REJECTED = 'Server primary/db1 is DOWN, reason: Layer6 invalid response, info: "SSL handshake failure"'


@pytest.mark.parametrize(
    ("primary_lines", "may_be_repaired", "slowness", "waited_s", "are_lasting"),
    [
        (LOGGED, False, 1, 3, True),
        (LOGGED, False, 1, 1, False),
        (LOGGED, False, 3, 3, False),
        (LOGGED, True, 1, 3, False),
        ([LOGGED[0].replace("pooler", "monitor")], False, 1, 3, False),
        ([], False, 1, 24, False),
        ([], False, 1, 26, True),
        ([], False, 3, 26, False),
    ],
)
def test_only_the_primarys_own_refusal_ends_the_wait_early(
    monkeypatch, primary_lines, may_be_repaired, slowness, waited_s, are_lasting
):
    monkeypatch.setattr(timeout_scaling, "factor", lambda: slowness)
    refusals = LoginRefusals(may_be_repaired=may_be_repaired)
    refusals.add(ERROR, primary_lines, 100)
    refusals.add(ERROR, primary_lines, 100 + waited_s)
    assert refusals.are_lasting is are_lasting


@pytest.mark.parametrize(
    ("log", "waited_s", "expected"),
    [
        (REJECTED, 13, REJECTED),
        (REJECTED, 5, ""),
        (f"{REJECTED}\nServer primary/db1 is UP, reason: Layer7 check passed", 13, ""),
        ("Server primary/db1 is DOWN, reason: Layer6 timeout", 13, ""),
        (REJECTED.replace("db1", "db2"), 13, ""),
    ],
)
def test_only_a_rejected_handshake_with_the_primary_ends_the_wait(monkeypatch, log, waited_s, expected):
    monkeypatch.setattr(timeout_scaling, "factor", lambda: 1)
    stack = read_stack([str(CHECKOUT / "examples/patroni-keepalived")])
    assert rejected_handshake(stack, stack.hosts[0], lambda *_: log, waited_s) == expected
