"""What the probes of the hops saw during an outage decides or completes its cause."""

from dataclasses import replace

import pytest
from histories import Story, fault, refused, s, seen, steady

from outlast._internal.drill.run.blame import hop_line
from outlast._internal.drill.run.cause_rules import rules_of
from outlast._internal.lab.interfaces.hops import StuckHop
from outlast._internal.results.checkers.availability.outage import Outage
from outlast._internal.results.checkers.causes.diagnosis import Diagnostician
from outlast._internal.results.history.history import LogExcerpt

RETRIES = LogExcerpt(s(25), "n2", "pgbouncer", "server login has been failing", 9, s(39))


def cause_of(*said):
    """Explain an outage from 20 s to 40 s, in which n2 is promoted at 24 s."""
    probes = [seen(0, "n1", "primary", 1), seen(20.2, "n1", "", 0), seen(24, "n2", "primary", 2)]
    rows = [*steady(19, 20), *refused(20, 40), *steady(40, 41, start=500)]
    story = Story(rows, faults=[fault(20, "host_power_off")], observations=probes, end=41)
    history = replace(story.history(), said=said)
    diagnostician = Diagnostician(rules_of("streaming"), {"route": "pgbouncer"})
    return diagnostician.cause_of(Outage("append", 5).check(history, 0), history)


@pytest.mark.parametrize(
    ("problem", "logged", "rule"),
    [
        ("misrouted", [RETRIES], "hop-misrouted"),
        ("down", [RETRIES], "stuck-hop"),
        ("old-connections", [], "pooler-waits-on-old-primary"),
        ("fails", [RETRIES], "pooler-login-retry"),
        ("fails", [], "stuck-hop"),
    ],
)
def test_the_hop_is_named_once_and_a_broken_one_is_not_called_slow(problem, logged, rule):
    cause = cause_of(hop_line(StuckHop("n2", "pgbouncer", "Seen: {this}.", problem), s(38)), *logged)
    assert (cause.rule, cause.sentence.count("Seen: {this}.")) == (rule, 1)


def test_a_hop_from_another_outage_explains_nothing():
    cause = cause_of(hop_line(StuckHop("n2", "pgbouncer", "Seen.", "misrouted"), s(5)))
    assert (cause.rule, cause.step) == (None, "routing")
