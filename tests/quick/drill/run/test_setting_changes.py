"""The change that a failed run suggests fits both its cause and its cluster."""

from __future__ import annotations

import pytest

from outlast._internal.base.config.loader import load_cluster, load_drill
from outlast._internal.base.config.serialise import to_document
from outlast._internal.drill.run.cause_rules import diagnostician_for, rules_of
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.causes.cause import Cause
from outlast._internal.results.history.store import RunDocument

LOSS = Finding("lost_writes", Verdict.FAIL, "", 3, 0)
OUTAGE = Finding("outage", Verdict.FAIL, "", 33.0, 28.0)


def advised(system: str, finding: Finding, rule_id: str, *settings: str) -> Cause:
    rule = next(rule for rule in rules_of(system) if rule.id == rule_id)
    cluster, drill = to_document(load_cluster(system, settings)), to_document(load_drill("primary-power-off"))
    document = RunDocument("x", system, "default", 7, "", "", cluster=cluster, drill=drill)
    explained = Finding(finding.name, finding.verdict, "", limit=finding.limit, cause=Cause(rule.id, ""))
    advise = diagnostician_for(document).advise
    assert advise is not None
    cause = advise(explained, rule).cause
    assert cause is not None
    return cause


@pytest.mark.parametrize(
    ("system", "now", "suggested"),
    [("patroni", "off", "on"), ("patroni", "on", "strict"), ("repmgr", "off", "on")],
)
def test_a_loss_is_met_with_the_next_stricter_mode(system: str, now: str, suggested: str) -> None:
    change = advised(system, LOSS, "asynchronous-replication", f"sync={now}").change
    assert change is not None
    assert change.settings == {"sync": suggested}
    assert change.cost


def test_a_slow_failover_gets_a_ttl_below_the_limit() -> None:
    change = advised("patroni", OUTAGE, "leader-key-ttl").change
    assert change is not None
    assert 20 <= int(str(change.settings["patroni.ttl"])) < 28


@pytest.mark.parametrize(("finding", "rule"), [(OUTAGE, "dcs-down"), (LOSS, "sync-wait-cancelled")])
def test_no_setting_is_suggested_that_has_nothing_to_do_with_the_cause(finding: Finding, rule: str) -> None:
    assert advised("patroni", finding, rule).change is None


@pytest.mark.parametrize(("now", "is_named"), [("3s", False), ("3000ms", False), ("9s", True)])
def test_a_change_leaves_out_the_values_that_the_cluster_has(now: str, is_named: bool) -> None:
    timeout = "postgresql.parameters.wal_sender_timeout"
    split = Finding("split_brain", Verdict.FAIL, "", 8.0, 0)
    change = advised("repmgr", split, "not-fenced", "profile=fast", f"{timeout}={now}").change
    assert change is not None
    assert "repmgr.child_nodes_disconnect_command" in change.settings
    assert (timeout in change.settings) == is_named
