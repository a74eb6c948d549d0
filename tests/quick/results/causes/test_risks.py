"""Every piece of advice states its risk."""

from __future__ import annotations

import re

import pytest

from outlast._internal.drill.run.cause_rules import rules_of
from outlast._internal.results.checkers.causes.settings import risk_text

SYSTEMS = ("patroni", "repmgr", "pgpool", "pg_auto_failover", "streaming", "etcd")
CHANGE = r"(?i)\b(set \S+ to|raise|lower|turn on|enable|limit|rebuild|reseed|rewind|drop|remove|upgrade)\b"
CAN_LOSE_DATA = (
    r"primary_start_timeout|remove_data_directory|sync=quorum|lag_on_failover|use_pg_rewind|Rewind|-rewind"
)


@pytest.mark.parametrize("system", SYSTEMS)
def test_every_suggested_change_states_its_risk(system: str) -> None:
    assert rules_of(system)
    for rule in rules_of(system):
        assert not isinstance(rule.remedy, str), rule.id
        for advice in rule.remedy or ():
            assert advice.risk, advice.text
            assert advice.risk != "none" or not re.search(CHANGE, advice.text), advice.text
            if re.search(CAN_LOSE_DATA, advice.text):
                assert re.search(r"\blos[et]", advice.risk), advice.text


def test_advice_that_is_left_out_has_no_risk() -> None:
    remedy = next(rule.remedy for rule in rules_of("patroni") if rule.id == "restarted-in-place")
    assert risk_text(remedy, {"patroni.primary_start_timeout": "300"}, is_complete=True)
    assert risk_text(remedy, {"patroni.primary_start_timeout": "0"}, is_complete=True) is None
