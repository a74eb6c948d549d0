"""``outlast show`` and the descriptions in ``outlast ls`` and ``outlast --help``."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest
from program import outlast_in_process as outlast
from usage import check_command

from outlast._internal.base.config import SYMBOLIC_TARGETS, load_cluster
from outlast._internal.drill.faults.registry import faults
from outlast._internal.drill.faults.target_validation import _symbolic
from outlast._internal.drill.faults.valid_targets import SYMBOLIC, valid_targets
from outlast._internal.drill.run.load import CLIENT_HOST
from outlast._internal.drill.workloads import WORKLOADS
from outlast._internal.frontends.cli.main import COMMANDS, COMMON, FIRST_STEPS
from outlast._internal.frontends.cli.tools.description_text import as_text
from outlast._internal.frontends.cli.tools.show import SHOWABLE
from outlast._internal.lab.clusters.capability_stub import unstarted
from outlast._internal.results.checkers.definition import LIMITS


def test_help_starts_with_the_first_steps_and_names_every_command() -> None:
    text = outlast("--help").out
    start, common, more = (
        text.index(f"{heading}:")
        for heading in ("Get started with what you have", "Common commands", "More commands")
    )
    assert start < common < more < text.index("Options:")
    assert all(f"\n  {name} " in text[common:more] for name in COMMON)
    assert set(COMMANDS) - set(COMMON) <= set(text[more:].replace(",", " ").split())


@pytest.mark.parametrize(("step", "_about"), FIRST_STEPS)
def test_the_first_steps_are_valid_commands(step: str, _about: str) -> None:
    check_command(shlex.split(step)[1:])


@pytest.mark.parametrize(("kind", "field"), [("drills", "title"), ("presets", "about"), ("systems", "about")])
def test_every_row_of_a_listing_has_a_description(kind: str, field: str) -> None:
    rows = outlast("ls", kind, "--json").json[kind]
    text = outlast("ls", kind).out
    assert rows and "description" in text.splitlines()[0]
    unwrapped = " ".join(text.split())
    assert [row["name"] for row in rows if len(row[field]) < 20 or row[field][:20] not in unwrapped] == []


@pytest.mark.parametrize("kind", SHOWABLE)
def test_everything_that_has_a_name_can_be_shown(kind: str) -> None:
    for name in SHOWABLE[kind].names():
        described = SHOWABLE[kind].describe(name)
        assert as_text(kind, described).startswith(f"{kind.capitalize()} {name}")
        assert described.get("about") or described["title"]


def test_a_drill_is_shown_with_stated_and_default_limits_and_their_directions() -> None:
    shown = outlast("show", "primary-power-off", "--json").json
    limits = {
        limit["name"]: (limit["direction"], limit["limit"], limit["is_default"]) for limit in shown["limits"]
    }
    assert limits["leader_changes"] == ("at least", 1, False)
    assert limits["acked_lost"] == ("at most", 0, False)
    assert limits["outage_s"] == ("at most", None, True)
    text = " ".join(outlast("show", "drill", "primary-power-off").out.split())
    assert "at 1 s host_power_off on primary, healed after the failover" in text
    assert "leader_changes at least 1" in text and "acked_lost at most 0" in text
    assert text.endswith("outlast drill primary-power-off")


def test_a_drill_file_is_shown_literally_with_a_command_that_can_be_pasted(tmp_path: Path) -> None:
    file = tmp_path / "my drill.yaml"
    file.write_text(
        '# Mine [red]\ndescription: "a \\e[31m b"\nworkload: append\ncluster: {nodes: 2}\nchecks: {leader_changes: 0}\n'
        "timeline: [{at: 2s, fault: net_delay, on: primary, heal: 5s, params: {delay_ms: 7}}]\n"
    )
    done = outlast("show", str(file))
    text = " ".join(done.out.split())
    assert done.code == 0 and "\x1b" not in text
    assert "nodes pg-node-1, pg-node-2 dcs" in text and "leader_changes none" in text
    assert "net_delay on primary (delay_ms=7, peers=all, direction=both), healed after 5 s" in text
    assert shlex.split(done.out.splitlines()[-1]) == ["outlast", "drill", str(file)]


def test_a_fault_is_shown_with_its_parameters_and_only_its_own_targets() -> None:
    text = " ".join(outlast("show", "net_delay").out.split())
    assert "[default: 100 ms]" in text and "link:ZONE-ZONE" in text
    assert list(outlast("show", "replay_pause", "--json").json["targets"]) == [
        "one-standby",
        "sync-standby",
        "HOST",
    ]


def test_the_listed_targets_mean_the_hosts_that_an_injection_is_checked_against() -> None:
    cluster = unstarted(load_cluster("patroni-3dcs"), CLIENT_HOST)
    assert tuple(SYMBOLIC) == SYMBOLIC_TARGETS
    for target, (hosts, _meaning) in SYMBOLIC.items():
        assert set(_symbolic(target, cluster)[0].kinds) == set(hosts), target
    assert [kind.name for kind in faults() if kind.on not in valid_targets(kind)] == []


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        ("switchover", "run 'outlast show drill switchover' or 'outlast show fault switchover'"),
        ("primary-power-of", "did you mean 'primary-power-off'?"),
        ("fault net_dely", "did you mean 'net_delay'?"),
        ("fault primary-power-off", "'primary-power-off' is a drill, not a fault"),
        ("drills", "run 'outlast ls drills'"),
        ("colour red", "unknown kind 'colour'"),
        ("a b c", "got 3 arguments"),
        ("missing.yaml", "missing.yaml"),
    ],
)
def test_a_wrong_or_ambiguous_name_is_refused(arguments: str, expected: str) -> None:
    done = outlast("show", *arguments.split())
    assert (done.code, done.out) == (64, "")
    assert expected in " ".join(done.err.split())


def test_every_limit_states_its_direction() -> None:
    listed = {row["name"]: row for row in outlast("ls", "checks", "--json").json["checks"]}
    schema = outlast("export", "schema", "drill").json["properties"]["checks"]["properties"]
    assert listed["leader_changes"]["meaning"] == "at least N; 0 allows none"
    assert listed["outage_s"]["meaning"] == "at most N seconds"
    assert listed["replicas_equal"]["direction"] is None
    assert all(row["meaning"] in schema[name]["description"] for name, row in listed.items())
    assert LIMITS["availability"].describe(0.9999) == "at least 99.99%"


@pytest.mark.parametrize("topic", [(), ("drill",), ("ps",)])
def test_the_help_command_prints_the_same_as_the_option(topic: tuple[str, ...]) -> None:
    done = outlast("help", *topic)
    assert (done.code, done.out) == (0, outlast(*topic, "--help").out)


@pytest.mark.parametrize("name", WORKLOADS)
def test_a_workloads_example_is_a_valid_drill(name: str, tmp_path: Path) -> None:
    file = tmp_path / "example.yaml"
    file.write_text(outlast("show", "workload", name).out.partition("In a drill file:\n")[2])
    done = outlast("validate", str(file))
    assert done.code == 0, done.err
    assert "drill example" in done.out


@pytest.mark.parametrize("name", ["alerts", "by-hand"])
def test_a_drill_without_a_file_can_be_validated(name: str) -> None:
    assert f"drill {name}: " in outlast("validate", name).out
    assert outlast("validate", name, "--set", "nodes=0").code == 64


def test_validate_reports_the_line_of_a_mistake_in_a_pgaf_file(tmp_path: Path) -> None:
    file = tmp_path / "broken.pgaf"
    file.write_text("cluster {\n  monitor\n  ???\n}\n")
    done = outlast("validate", str(file))
    assert done.code == 64
    assert "broken.pgaf:3" in done.err


def test_secrets_in_the_parameters_of_a_fault_are_hidden(tmp_path: Path) -> None:
    file = tmp_path / "d.yaml"
    step = "{at: 1s, fault: process_kill, on: primary, params: {process: 'agent --password hunter2'}}"
    file.write_text(f"name: d\ntimeline: [{step}]\n")
    assert "agent --password REDACTED" in outlast("show", str(file), "--json").out
