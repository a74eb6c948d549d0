"""A unit that has given up is quoted, and fails at any load."""

from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from histories import Story, fault, s, steady

from outlast._internal.base.timeout_scaling import scaled, unscaled
from outlast._internal.drill.run import blame, cluster_subject
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.overload import invalidate_if_overloaded
from outlast._internal.results.history.history import LogExcerpt
from outlast._internal.results.history.lateness import Lateness

FAILED = ("systemd", "patroni.service is failed (status 1)")
HEALED_S = 100
RUN = Story(steady(0, 3), faults=[replace(fault(3), healed_ns=s(HEALED_S))], end=HEALED_S).history()


@pytest.mark.parametrize(
    ("logged", "quoted"),
    [
        ([("patroni", "mkdir: File exists"), FAILED], "mkdir: File exists"),
        ([("patroni", "FATAL: bad key"), ("patroni", "exiting"), FAILED], "FATAL: bad key"),
        ([FAILED, ("systemd", "patroni.service is active"), ("patroni", "no action")], FAILED[1]),
    ],
)
def test_the_output_of_a_failed_unit_is_preferred_to_its_status(monkeypatch, logged, quoted):
    lines = [LogExcerpt(at_ns, "db1", *line, last_ns=at_ns) for at_ns, line in enumerate(logged)]
    monkeypatch.setattr(blame, "folded_lines", lambda *_, break_ns: lines)
    monkeypatch.setattr(blame, "known_secrets", lambda _: ())
    assert blame.telling_error(None, "db1", 0).endswith(f"has: {quoted}.")


def busy_after_healing(waited_s):
    return Lateness(((s(0), 0, 0), (s(HEALED_S), 0, 0), (s(HEALED_S + waited_s), 0.95 * waited_s, 0)))


def recovery_verdict(waited_s):
    finding = Finding("recovery", Verdict.FAIL, "db1 is unreachable")
    return invalidate_if_overloaded(
        finding, busy_after_healing(waited_s), RUN.faults, RUN.start_ns, RUN
    ).verdict


async def test_a_run_watches_a_node_until_overload_no_longer_excuses_it(monkeypatch):
    wait = AsyncMock()
    monkeypatch.setattr(cluster_subject, "wait_until_healthy", wait)
    monkeypatch.setattr(cluster_subject, "now_ns", lambda: s(HEALED_S + 40))
    subject = SimpleNamespace(cluster=None, watch=SimpleNamespace(lateness=lambda: busy_after_healing(40)))

    await cluster_subject.ClusterSubject._outwait_overload(subject, RUN.faults, unscaled(40))

    assert recovery_verdict(40) is Verdict.INVALID
    assert recovery_verdict(40 + scaled(wait.await_args.args[1])) is Verdict.FAIL
