"""No patch lifts a standby's delay, or a bar on its promotion."""

import pytest
from changed_files import sound_cluster
from many_entries import edit, spec_of

from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.interfaces.assessment import Clues
from outlast._internal.places.as_written.reading.reader import read_stack
from outlast._internal.places.as_written.remedies.fixes import changes_of, with_fix
from outlast._internal.places.as_written.suspects.hypotheses import FileSuspects
from outlast._internal.review.files import corrected_files, review_files

PATRONI = "db2/**/patroni.yml"
SERVER = "db2/**/postgresql.conf"
REPMGR = "db2/**/repmgr.conf"
DELAYED = (PATRONI, "  callbacks:", "  recovery_conf: {recovery_min_apply_delay: 1h}\n  callbacks:")


def tags(text, files=PATRONI):
    return files, "watchdog:", f"tags:{text}\nwatchdog:"


def changed(manager, parent, *edits):
    site = sound_cluster(manager, parent)
    for files, old, new in edits:
        edit(site, files, old, new)
    return site


def tried_edits(site):
    hypotheses = FileSuspects(read_stack([str(site)])).list_hypotheses(Clues(hosts=("db2",)))
    return [hypothesis for hypothesis in hypotheses if hypothesis.settings]


@pytest.mark.parametrize(
    ("manager", "edits"),
    [
        ("patroni", [tags("\n  nofailover: true")]),
        ("patroni", [tags(" {failover_priority: 0}")]),
        ("patroni", [tags("\n  nofailover: true"), tags("\n  nofailover: false", "db[13]/**/patroni.yml")]),
        ("patroni", [DELAYED]),
        ("patroni", [DELAYED, tags("\n  nosync: true")]),
        ("repmgr", [(SERVER, "port =", "recovery_min_apply_delay = 1h\nport =")]),
        (
            "repmgr",
            [
                ("db?/**/postgresql.conf", "port =", "recovery_min_apply_delay = 1s\nport ="),
                (SERVER, "y = 1s", "y = 1h"),
            ],
        ),
        ("repmgr", [(REPMGR, "failover=automatic", "failover=manual")]),
        ("repmgr", [(REPMGR, "failover=", "priority=0\nfailover=")]),
        (
            "pgpool",
            [
                (
                    "db2/**/pgpool.conf",
                    "backend_port2",
                    "backend_flag2 = 'DISALLOW_TO_FAILOVER'\nbackend_port2",
                )
            ],
        ),
    ],
)
def test_an_edit_that_lifts_a_protection_is_no_cure(tmp_path, manager, edits):
    site = changed(manager, tmp_path, *edits)
    tried = tried_edits(site)
    assert tried and all("on purpose" in hypothesis.objection for hypothesis in tried)
    assert not any(change.diff for change in changes_of(spec_of(site), tried[0].settings))


def test_a_delay_in_an_included_file_keeps_its_include(tmp_path):
    site = changed("repmgr", tmp_path, (SERVER, "port =", "include 'late.conf'\nport ="))
    next(site.glob(SERVER)).with_name("late.conf").write_text("recovery_min_apply_delay = 1h\n")
    (only,) = tried_edits(site)
    assert "lifts recovery_min_apply_delay on db2" in only.objection


def test_another_mistake_on_a_protected_node_still_goes_into_the_patch(tmp_path):
    mistake = (PATRONI, "connect_address: 192.0.2.12:5432", "connect_address: 192.0.2.11:5432")
    site = changed("patroni", tmp_path, DELAYED, mistake)
    (free,) = (hypothesis for hypothesis in tried_edits(site) if not hypothesis.objection)
    assert "192.0.2.12:5432" in free.action
    assert any(change.diff for change in changes_of(spec_of(site), free.settings))


@pytest.mark.parametrize(
    ("manager", "bar", "rule"),
    [
        ("patroni", tags(" {nofailover: true}", "db[23]/**/patroni.yml"), "no-candidate"),
        ("patroni", tags(" {failover_priority: 0}", "db[23]/**/patroni.yml"), "no-candidate"),
        ("repmgr", ("db[23]/**/repmgr.conf", "=automatic", "=manual"), "no-candidate"),
        ("repmgr", ("db[23]/**/repmgr.conf", "failover=", "priority=0\nfailover="), "no-candidate"),
        (
            "pgpool",
            ("**/pgpool.conf", "backend_port2", "backend_flag2 = 'DISALLOW_TO_FAILOVER'\nbackend_port2"),
            "pgpool-flag",
        ),
    ],
)
def test_the_review_reports_a_bar_but_does_not_lift_it(tmp_path, manager, bar, rule):
    site = changed(manager, tmp_path, bar)
    assert {item.severity for item in review_files([str(site)]) if item.rule == rule} == {"error"}
    assert corrected_files([str(site)]) == {}


def test_a_setting_that_lifts_a_bar_is_no_fix(tmp_path):
    site = changed("repmgr", tmp_path, ("db?/**/repmgr.conf", "=automatic", "=manual"))
    with pytest.raises(UnavailableError, match="would lift failover=manual"):
        with_fix(spec_of(site), {"repmgr.failover": "automatic"})
