"""A standby counts as unseen only if it keeps replaying the WAL while it does not answer."""

import pytest

from outlast._internal.base.units import NS_PER_S
from outlast._internal.places.attached import unseen_standbys


@pytest.mark.parametrize(
    ("is_replaying", "is_answering", "is_unseen"),
    [
        pytest.param(lambda _: True, lambda _: True, False, id="healthy"),
        pytest.param(lambda _: True, lambda _: False, True, id="not attached"),
        pytest.param(lambda _: True, lambda at_s: at_s < 20, True, id="unreachable"),
        pytest.param(lambda at_s: at_s < 20, lambda at_s: at_s < 20, False, id="powered off"),
        pytest.param(lambda at_s: not 20 < at_s < 40, lambda at_s: not 20 < at_s < 46, False, id="thawed"),
    ],
)
def test_only_a_standby_that_replays_unseen_is_reported(monkeypatch, is_replaying, is_answering, is_unseen):
    monkeypatch.setattr(unseen_standbys, "scaled", float)
    watch = unseen_standbys.StandbyWatch()
    position = 0
    reports = []
    for at_s in range(60):
        monkeypatch.setattr(unseen_standbys, "now_ns", lambda at_s=at_s: at_s * NS_PER_S)
        position += is_replaying(at_s)
        watch.add("db1", [("sender", 71, str(position))])
        watch.add("db2", [("receiver", 72, "")] if is_answering(at_s) else [])
        reports.append(watch.has_unseen_standby)
    assert any(reports) == is_unseen
