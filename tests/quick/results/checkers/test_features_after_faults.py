"""A feature that worked before the faults must work afterwards, unless the drill took it away."""

from dataclasses import replace
from types import SimpleNamespace

import pytest
from histories import Story, fault, s, seen, steady

from outlast._internal.assess.change.cases import ChangeCase, PowerOffCase
from outlast._internal.assess.outcome import SyncLoss
from outlast._internal.base.config import stored_drill
from outlast._internal.drill.run.conclude import judge_again
from outlast._internal.results.checkers.availability.still_works import StillWorks
from outlast._internal.results.history.assessment import FindingKind
from outlast._internal.results.history.connections import ConnectionAttempt
from outlast._internal.results.history.features import (
    REQUIRED_STANDBY,
    STATED_DURABILITY,
    FeatureKind,
    FeatureRecord,
    FeatureState,
)
from outlast._internal.results.history.store import RunDocument, load_run, save_run

RUN = Story(steady(0, 10), faults=[fault(3)]).history()
SYNC = FeatureState(FeatureKind.SYNCHRONOUS, "sync", 2, "two confirm", "Name them.", 2, ("n1", "n2", "n3"))
SLOT = FeatureState(FeatureKind.LOGICAL_SLOT, "the slot", 1, "it exists", "Copy it.")
NO_SLOT = replace(SLOT, level=0, detail="it is missing")
LOST_SLOT = FeatureRecord((SLOT,), (NO_SLOT,))


def checked(record):
    return StillWorks().check(replace(RUN, features=record), 0)


@pytest.mark.parametrize(
    ("record", "verdict"),
    [
        (FeatureRecord((SYNC, SLOT), (SYNC, SLOT)), "pass"),
        (FeatureRecord((SYNC,), (replace(SYNC, level=1),)), "fail"),
        (FeatureRecord((SYNC,), (replace(SYNC, level=1, level_max=1),)), "pass"),
        (FeatureRecord((SYNC,), (replace(SYNC, level=0, level_max=1),)), "fail"),
        (FeatureRecord((SYNC,), (replace(SYNC, level=0),), gone=("n3",)), "pass"),
        (replace(LOST_SLOT, gone=("n1",)), "fail"),
        (replace(LOST_SLOT, destroyed=(FeatureKind.LOGICAL_SLOT,)), "pass"),
        (replace(LOST_SLOT, destroyed=(FeatureKind.ARCHIVING,)), "fail"),
        (FeatureRecord((SLOT,), trouble="n2: no answer"), "unknown"),
        (FeatureRecord((SLOT,), (SLOT,), lapses=(NO_SLOT,)), "fail"),
        (FeatureRecord((SLOT,), trouble="n2: no answer", lapses=(NO_SLOT,)), "fail"),
        (FeatureRecord((NO_SLOT,), lapses=(NO_SLOT,)), "fail"),
    ],
)
def test_only_what_the_drill_left_possible_is_demanded(record, verdict):
    assert checked(record).verdict == verdict


def killed(target="n1", at=3):
    return fault(at, "process_kill", target)


def checked_with_a_gap(faults, standby_down=(), standby_was="sync", gap=range(5, 8), after_s=2, **in_gap):
    """Judge a run whose commits wait for two standbys, except in a gap. A standby is down at the given times."""
    observations = []
    for at in range(gap.stop + after_s):
        primary = replace(seen(at, "n1", "primary", 1), durability="sync", sync_standbys=2, asked_standbys=2)
        observations += [replace(primary, **in_gap or {"durability": "async"}) if at in gap else primary]
        observations += [seen(at, "n2", "" if at in standby_down else "standby", 1)]
        observations += [replace(seen(at, "n2", "", 0), source="replication", durability=standby_was)]
    history = Story(steady(0, 10), faults=faults, observations=observations).history()
    working = (replace(SYNC, level=2),)
    return StillWorks().check(replace(history, features=FeatureRecord(working, working)), 0)


@pytest.mark.parametrize("name", ["process_kill", "oom_kill", "crash_loop"])
def test_commits_must_wait_for_a_standby_throughout_a_restart_of_the_primarys_manager(name):
    finding = checked_with_a_gap([fault(3, name)])
    assert finding.verdict == "fail"
    assert f"sync was weakened for 2.0 s after {name} on n1" in finding.summary


def command(at, host="n1", **params):
    return replace(fault(at, "command", host), params=params)


@pytest.mark.parametrize(
    ("faults", "standby_down", "expected"),
    [
        ([command(3)], (), "2.0 s once the command on n1 had begun"),
        ([command(2), command(4, "n2", title="resume")], (), "2.0 s once resume on n2 had begun"),
        ([command(3), command(6, "n2")], (), "2.0 s once the command on n1 had begun"),
        ([command(3), fault(6.5, "host_power_off")], (), "1.0 s once the command on n1 had begun"),
        ([command(3)], (8,), "2.0 s once the command on n1 had begun"),
    ],
)
def test_a_command_must_not_turn_synchronous_replication_off_for_a_while(faults, standby_down, expected):
    finding = checked_with_a_gap(faults, standby_down)
    assert finding.verdict == "fail"
    assert f"sync was weakened for {expected}" in finding.summary


@pytest.mark.parametrize(
    ("setting", "clause", "level"),
    [
        ({"commit": "local"}, "synchronous_commit was local on n1", 0),
        ({"commit": "off"}, "synchronous_commit was off on n1", 0),
        ({"commit": "remote_write"}, "synchronous_commit was remote_write on n1", 2),
        ({"synced": False}, "fsync was off on n1", 2),
        (
            {"has_altered_names": True, "sync_standbys": 0},
            "ALTER SYSTEM had overridden Patroni's synchronous_standby_names on n1",
            0,
        ),
        ({"asked_standbys": 0}, "synchronous_mode was off", 0),
        ({"asked_standbys": 1}, "synchronous_node_count was 1", 1),
    ],
)
def test_no_restart_excuses_a_weaker_setting(setting, clause, level):
    finding = checked_with_a_gap([command(3)], standby_down=(6,), **setting)
    assert finding.verdict == "fail"
    assert finding.summary.endswith(f"for 2.0 s once the command on n1 had begun: {clause}")
    assert finding.evidence[0].details["level"] == level


def checked_throughout(faults, observations, sessions=()):
    """Judge a run in which a new connection commits every second, with the given values of synchronous_commit."""
    attempts = [
        ConnectionAttempt(s(at), s(at), "committed", "", "", value) for at, value in enumerate(sessions)
    ]
    history = Story(steady(0, 10), faults=faults, observations=observations).history()
    record = FeatureRecord((SYNC,), (SYNC,))
    return StillWorks().check(replace(history, features=record, connections=tuple(attempts)), 0)


def strict_cluster(node="", **from_5_s):
    """Return the observations of a primary and a standby, one of which changes after 5 s."""
    observations = []
    for at in range(10):
        primary = replace(seen(at, "n1", "primary", 1), durability="sync", sync_standbys=2)
        for own in (primary, seen(at, "n2", "standby", 1)):
            changes = from_5_s if own.node == node and at >= 5 else {}
            observations.append(replace(own, **{"asked_standbys": 2, "is_strict": True} | changes))
    return observations


@pytest.mark.parametrize(
    ("node", "setting", "clause"),
    [
        ("n2", {"commit": "off"}, "synchronous_commit was off on n2"),
        ("n2", {"has_altered_names": True}, "synchronous_standby_names on n2"),
        ("n1", {"has_altered_names": True}, "synchronous_standby_names on n1"),
        ("n1", {"other_confirmers": 1}, "or a stray copy, could confirm the commits"),
        ("n2", {"unloaded": "fsync = 'off'"}, "n2 had fsync = 'off', which the next reload would apply"),
        ("n1", {"is_strict": False}, "synchronous_mode_strict was off"),
    ],
)
def test_a_setting_counts_although_only_a_later_failure_would_show_it(node, setting, clause):
    finding = checked_throughout([command(3)], strict_cluster(node, **setting))
    assert finding.verdict == "fail"
    assert finding.summary.startswith("sync was weakened until the end of the run, once the command on n1")
    assert finding.summary.endswith(clause)


@pytest.mark.parametrize(
    ("before", "after", "verdict"),
    [(2, 0, "fail"), (2, 1, "fail"), (2, 2, "pass"), (0, 0, "pass"), (None, 0, "pass")],
)
def test_a_standby_must_keep_the_names_that_it_would_use_as_the_primary(before, after, verdict):
    observations = [
        replace(own, sync_standbys=before if own.at_ns < s(5) else after) if own.node == "n2" else own
        for own in strict_cluster()
    ]
    assert checked_throughout([command(3)], observations).verdict == verdict


@pytest.mark.parametrize(
    ("listed", "stopped", "verdict"),
    [
        (1, {"n2": 6}, "fail"),
        (1, {"n2": 5, "n3": 7}, "fail"),
        (1, {"n2": 6, "n3": 6}, "pass"),
        (None, {"n2": 6}, "pass"),
    ],
    ids=["needless", "in-turn", "no-standby-left", "managed"],
)
def test_a_restart_does_not_excuse_fixed_names_that_another_standby_could_satisfy(listed, stopped, verdict):
    observations = []
    for at in range(12):
        names = (
            {"durability": "async", "sync_standbys": 0}
            if 4 <= at < 9
            else {"durability": "sync", "sync_standbys": 1}
        )
        observations.append(replace(seen(at, "n1", "primary", 1), **names))
        for node in ("n2", "n3"):
            if at == stopped.get(node):
                observations.append(seen(at, node, "", 0))
                continue
            observations.append(replace(seen(at, node, "standby", 1), sync_standbys=listed))
            observations.append(
                replace(seen(at, node, "", 0), source="replication", durability=names["durability"])
            )
    history = Story(steady(0, 12), faults=[command(3)], observations=observations).history()
    working = (replace(SYNC, level=1),)
    assert (
        StillWorks().check(replace(history, features=FeatureRecord(working, working)), 0).verdict == verdict
    )


@pytest.mark.parametrize(("down", "verdict"), [(range(1, 9), "unknown"), (range(3, 7), "pass")])
def test_commits_that_no_known_standby_can_have_confirmed_are_doubtful(down, verdict):
    observations = [
        replace(own, role="") if own.node == "n2" and own.at_ns in map(s, down) else own
        for own in strict_cluster()
    ]
    assert checked_throughout([command(1)], observations, ["on"] * 10).verdict == verdict


def test_the_length_covers_every_period_of_a_weakness():
    finding = checked_throughout([command(3)], strict_cluster(), ["on"] * 4 + ["off", "off", "on"] * 2)
    assert finding.summary.startswith("sync was weakened 2 times, for 2.0 s in all, once the command")


def test_an_unloaded_edit_is_marked_so_that_a_rehearsal_can_expect_it():
    in_postgres = checked_throughout([command(3)], strict_cluster("n2", unloaded="fsync = 'off'"))
    stated = FeatureState(FeatureKind.LOGIN, STATED_DURABILITY, 1, "")
    in_manager = checked(FeatureRecord((stated,), (replace(stated, level=0),)))
    for finding in (in_postgres, in_manager):
        assert [(piece.details["unloaded"], piece.details["restored"]) for piece in finding.evidence] == [
            (True, False)
        ]


@pytest.mark.parametrize(("case", "is_intended"), [(ChangeCase, False), (PowerOffCase, True)])
def test_only_a_change_that_stops_halfway_may_leave_an_edit_unloaded(case, is_intended):
    found = SimpleNamespace(sync_loss=SyncLoss(None, was_restored=False, has_unloaded=True))
    run = SimpleNamespace(found={FindingKind.FEATURE_LOST: found})
    assert case.__new__(case).is_intended(FindingKind.FEATURE_LOST, [run]) is is_intended


def test_the_loss_of_the_required_standby_names_its_setting():
    required = FeatureState(FeatureKind.LOGIN, REQUIRED_STANDBY, 1, "")
    finding = checked(FeatureRecord((required,), (replace(required, level=0),)))
    assert finding.verdict == "fail"
    assert finding.evidence[0].details["setting"] == ["number-sync-standbys", "0"]


def test_an_edit_that_is_unloaded_only_for_a_while_does_not_count():
    assert checked_with_a_gap([command(3)], unloaded="fsync = 'off'").verdict == "pass"


def test_another_client_may_confirm_commits_in_addition_to_the_standbys():
    assert checked_with_a_gap([command(3)], other_confirmers=1, sync_standbys=3).verdict == "pass"


def test_a_command_must_not_weaken_the_commits_through_a_pooler():
    finding = checked_throughout([command(3)], strict_cluster(), ["on"] * 5 + ["off"] * 3 + ["on"])
    assert finding.verdict == "fail"
    assert finding.summary == (
        "sync was weakened for 2.0 s once the command on n1 had begun: synchronous_commit was off in the clients' "
        "sessions"
    )


def test_sessions_that_were_weaker_from_the_start_get_a_caution():
    finding = checked_throughout([command(3)], strict_cluster(), ["local"] * 9)
    assert finding.verdict == "pass"
    assert "synchronous_commit was local in the clients' sessions, so a failure can lose" in finding.summary


def test_sessions_that_only_follow_the_primary_add_nothing():
    observations = strict_cluster("n1", commit="false")
    finding = checked_throughout([command(3)], observations, ["on"] * 5 + ["off"] * 4)
    assert finding.summary.endswith("synchronous_commit was off on n1")
    assert len(finding.evidence) == 1


def test_one_weakness_does_not_hide_another():
    finding = checked_with_a_gap([command(3)], commit="remote_write", synced=False, sync_standbys=1)
    assert [(piece.details["level"], piece.details.get("setting")) for piece in finding.evidence] == [
        (1, None),
        (2, ["fsync", "off"]),
        (2, ["synchronous_commit", "remote_write"]),
    ]


@pytest.mark.parametrize(("after_s", "is_restored"), [(2, True), (0, False)])
def test_a_setting_is_restored_only_if_the_server_was_seen_without_it(after_s, is_restored):
    finding = checked_with_a_gap([command(3)], after_s=after_s, commit="local")
    assert [piece.details["restored"] for piece in finding.evidence] == [is_restored]


@pytest.mark.parametrize("setting", [{"commit": "remote_apply"}, {"commit": "on"}, {"asked_standbys": 3}])
def test_a_setting_that_is_as_safe_passes(setting):
    assert checked_with_a_gap([command(3)], **setting).verdict == "pass"


@pytest.mark.parametrize(("standby_down", "verdict"), [((), "fail"), ((6,), "pass")])
def test_only_a_restart_excuses_fewer_standbys(standby_down, verdict):
    finding = checked_with_a_gap([command(3)], standby_down, sync_standbys=1)
    assert finding.verdict == verdict
    assert "commits waited for only 1 standby" in finding.summary


@pytest.mark.parametrize(
    ("asked", "down_at", "verdict"), [(None, 18, "pass"), (None, 10, "unknown"), (2, 10, "pass")]
)
def test_only_patroni_is_known_to_react_late_to_a_restart(asked, down_at, verdict):
    finding = checked_with_a_gap(
        [command(1)], (down_at,), gap=range(20, 25), durability="async", asked_standbys=asked
    )
    assert finding.verdict == verdict


@pytest.mark.parametrize(
    ("others", "standby_down", "verdict"),
    [
        ([], range(4, 10), "unknown"),
        ([], range(4, 20), "pass"),
        ([replace(fault(4, "net_partition"), healed_ns=s(10))], (), "unknown"),
        ([replace(fault(4, "net_partition"), healed_ns=s(20))], (), "pass"),
    ],
)
def test_a_gap_must_end_soon_after_its_cause(others, standby_down, verdict):
    assert checked_with_a_gap([command(3), *others], standby_down, gap=range(5, 45)).verdict == verdict


def test_a_weaker_setting_does_not_hide_a_doubtful_gap():
    finding = checked_with_a_gap(
        [command(3)], range(4, 10), gap=range(5, 45), durability="async", synced=False
    )
    assert [piece.details["level"] for piece in finding.evidence] == [2, 0]


def test_a_restart_long_after_the_start_of_a_gap_does_not_excuse_it():
    assert checked_with_a_gap([command(3)], standby_down=(40,), gap=range(5, 45)).verdict == "fail"


@pytest.mark.parametrize(
    ("faults", "standby_down"),
    [
        ([killed()], range(4, 10)),
        ([killed("n2")], ()),
        ([fault(3, "net_partition")], ()),
        ([killed(), killed("n2", at=4)], ()),
        ([killed("n2", at=2), killed()], ()),
        ([command(1, "n2"), command(3)], (2,)),
        ([command(3, "n2")], (7,)),
        ([fault(2, "net_partition"), command(3)], ()),
        ([command(8)], ()),
    ],
)
def test_a_gap_in_synchronous_replication_passes_if_a_standby_or_its_link_failed(faults, standby_down):
    assert checked_with_a_gap(faults, standby_down).verdict == "pass"


def test_the_restart_of_an_asynchronous_standby_explains_no_gap():
    finding = checked_with_a_gap([command(1)], standby_down=(2,), standby_was="async")
    assert finding.verdict == "fail"
    assert finding.cause.remedy.startswith("Change the commands")


@pytest.mark.parametrize("standby_was", ["sync", ""])
def test_a_gap_that_a_restart_explains_is_still_reported(standby_was):
    finding = checked_with_a_gap([command(1)], standby_down=(2,), standby_was=standby_was)
    assert finding.verdict == "pass"
    assert (
        "synchronous_standby_names was empty for 2.0 s in all. A failure in that time can lose commits"
        in finding.summary
    )


def test_a_lost_feature_is_named_with_advice():
    finding = checked(LOST_SLOT)
    assert finding.summary == "the slot no longer works as before: it is missing"
    assert finding.cause.remedy == "Copy it."


def test_a_feature_that_never_worked_is_named_but_not_blamed_on_the_fault():
    finding = checked(FeatureRecord((NO_SLOT,)))
    assert (finding.verdict, finding.summary) == (
        "pass",
        "the slot did not work before the faults: it is missing",
    )


@pytest.mark.parametrize(
    ("record", "verdicts"),
    [(LOST_SLOT, ["fail"]), (FeatureRecord((SLOT,), (SLOT,), lapses=(NO_SLOT,)), ["fail"]), (None, [])],
)
def test_a_stored_run_is_checked_again_only_if_it_recorded_the_features(tmp_path, record, verdicts):
    document = RunDocument("d", "streaming", "fast", 1, "", "20260101T000000Z", "pass", notes={"model_s": 5})
    save_run(tmp_path, replace(RUN, features=record), document)
    history, document = load_run(tmp_path)
    again = judge_again(history, document, stored_drill({"workload": {"append": {}}, "duration": 10}, "d"))
    assert history.features == record
    assert [found["verdict"] for found in again.findings if found["name"] == "still_works"] == verdicts
