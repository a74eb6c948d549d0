"""One report never advises moving a setting in both directions."""

import re
from dataclasses import replace

import pytest
from histories import Story, fault, refused, s, seen, steady

from outlast._internal.base.config import load_cluster, load_drill, to_document
from outlast._internal.drill.run.cause_rules import diagnostician_for, rules_of
from outlast._internal.lab.interfaces.registry import system_names
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.causes.consistency import explained_consistently
from outlast._internal.results.history.history import LogExcerpt
from outlast._internal.results.history.store import RunDocument

OUTAGE = Finding(
    "outage", Verdict.FAIL, "", 20.0, 5, evidence=(Evidence("", (), {"from_s": 20.0, "until_s": 40.0}),)
)
UNWANTED_FAILOVER = Finding("leader_changes", Verdict.FAIL, "", 1, 0)
GAVE_UP = '[WARNING] unable to reconnect to node "n1" (ID: 1) after 6 attempts'
STILL_VISIBLE = (
    '[NOTICE] witness node "witness" (ID: 3) last saw primary node 0 second(s) ago, '
    "considering primary still visible"
)
PROMOTING = "[NOTICE] this node is the winner, will now promote itself and inform other nodes"


def moves(text):
    """Return the settings that a text raises or lowers, each with its verb."""
    lists = re.findall(r"(?i)\b(raise|lower) (\w+[._][\w.]+(?:(?:, | and | or )\w+[._][\w.]+)*)", text)
    return {
        (verb.lower(), name.rstrip(".").rpartition(".")[2])
        for verb, names in lists
        for name in re.split(", | and | or ", names)
    }


@pytest.mark.parametrize("system", system_names())
def test_advice_declares_each_setting_that_other_advice_moves_the_other_way(system):
    pieces = [advice for rule in rules_of(system) for advice in rule.remedy or ()]
    advised = {move for advice in pieces for move in moves(advice.text)}
    disputed = {name for verb, name in advised if verb == "raise" and ("lower", name) in advised}
    for advice in pieces:
        declared = {("raise", name) for name in advice.raises} | {("lower", name) for name in advice.lowers}
        assert declared == {move for move in moves(advice.text) if move[1] in disputed}, advice.text
        assert set(advice.raises).isdisjoint(advice.lowers), advice.text


def causes_on_repmgr(findings, *lines):
    """Return the causes of findings in a run in which n2 replaces n1 after 20 s, and logs some lines first."""
    probes = [seen(0, "n1", "primary", 1), seen(0, "n2", "standby", 1), seen(39.5, "n2", "primary", 2)]
    rows = [*steady(0, 20), *refused(20, 40), *steady(40, 45, start=500)]
    story = Story(rows, faults=[fault(20, "net_partition")], observations=probes, end=45)
    history = replace(story.history(), said=tuple(LogExcerpt(s(39), "n2", "repmgrd", line) for line in lines))
    cluster = to_document(load_cluster("repmgr-witness", ["repmgr.primary_visibility_consensus=off"]))
    drill = to_document(load_drill("witness-sees-primary"))
    document = RunDocument("d", "repmgr", "default", 1, "", "", cluster=cluster, drill=drill)
    return [found.cause for found in explained_consistently(diagnostician_for(document), findings, history)]


def test_a_slow_failover_alone_gets_shorter_timeouts():
    (outage,) = causes_on_repmgr([OUTAGE], GAVE_UP, PROMOTING)
    assert ("lower", "reconnect_attempts") in moves(outage.remedy)
    assert outage.moves == {"reconnect_attempts": "lower"}


def test_an_unwanted_failover_is_not_also_made_quicker():
    outage, failover = causes_on_repmgr([OUTAGE, UNWANTED_FAILOVER], GAVE_UP, PROMOTING)
    assert (outage.rule, outage.remedy, outage.risk, outage.change) == (
        "reconnect-attempts",
        None,
        None,
        None,
    )
    assert moves(failover.remedy) == {("raise", "reconnect_attempts")}


def test_a_primary_that_the_witness_still_sees_needs_consensus_and_no_other_timeouts():
    outage, failover = causes_on_repmgr([OUTAGE, UNWANTED_FAILOVER], GAVE_UP, STILL_VISIBLE, PROMOTING)
    assert outage.remedy is None
    assert failover.remedy == "Turn on repmgr.primary_visibility_consensus on all nodes."
    assert failover.change.settings == {"repmgr.primary_visibility_consensus": True}
