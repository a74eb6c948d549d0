"""``validate`` and ``drill`` refuse the same drills in the same words, before a lab is started."""

from __future__ import annotations

import os
from pathlib import Path

import pytest
from program import outlast_in_process

from outlast._internal.base.config import drill_suites, load_cluster, load_drill
from outlast._internal.base.config.writing import written_drill
from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.faults.base import with_defaults
from outlast._internal.drill.faults.registry import faults
from outlast._internal.drill.run.prepare import plan_drill
from outlast._internal.drill.run.timeline_fit import check_timeline_fits
from outlast._internal.experiments.campaigns.chaos import SCENARIOS, chaos_drill
from outlast._internal.experiments.suites.suite import load_suite
from outlast._internal.lab.clusters import lifecycle
from outlast._internal.lab.clusters.capability_stub import PlannedLab, unstarted
from outlast._internal.lab.hosts import abilities
from outlast._internal.lab.routes.registry import with_route
from outlast._internal.postgres.routes.haproxy import HaproxyService
from outlast._internal.postgres.routes.pgbouncer import PgbouncerService
from outlast._internal.results.report.html.write import write_html

USAGE = 64
KILL = "fault: process_kill, on:"


@pytest.fixture(autouse=True)
def _no_lab(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(lifecycle, "bring_up", lambda *_, **__: pytest.fail("a lab was started"))
    monkeypatch.setattr(abilities, "lacks", lambda _ability: None)


def write(entry: str, more: str = "") -> str:
    workload = "" if "workload" in more else "workload: append\n"
    Path("d.yaml").write_text(f"timeline:\n  - {{at: 1s, {entry}}}\nduration: 20s\n{workload}{more}\n")
    return "d.yaml"


@pytest.mark.parametrize(
    ("entry", "more", "words"),
    [
        (f"{KILL} replica", "", "d.yaml:2: timeline.0.on: unknown target 'replica'"),
        (f"{KILL} [primary, replica]", "", "timeline.0.on: unknown target 'replica'"),
        (f"{KILL} [primary, primary]", "", "primary is listed twice"),
        ("action: host_power_off, on: primary", "", "write 'fault: host_power_off'"),
        (f"{KILL} primary", "# no workload", "a drill needs a workload"),
        (f"{KILL} []", "", "the target is empty"),
        (f"{KILL} [one-standby, one-standby]", "cluster: {nodes: 2}", "too few hosts"),
        (f"{KILL} monitor", "", "d.yaml:2: timeline.0.on: this patroni cluster has no monitor"),
        (f"{KILL} dcs-all", "cluster: repmgr", "has no dcs-all"),
        (f"{KILL} one-standby", "cluster: {nodes: 1, sync: off}", "has no one-standby"),
        (f"{KILL} sync-standby", "cluster: {sync: off}", "--set sync=on"),
        (f"{KILL} minority", "cluster: {nodes: 2}", "has no minority"),
        (f"{KILL} dcs-leader", "", "timeline.0.params: etcd-node-1 has no process named postgres"),
        (
            f"{KILL} primary, params: {{process: walwriter}}",
            "",
            "choose one of: patroni, postgres, postmaster",
        ),
        (f"{KILL} primary, params: {{process: manager}}", "cluster: streaming", "has no cluster manager"),
        ("fault: process_stop, on: primary, params: {process: postmaster}", "", "would not stop"),
        ("fault: disk_full, on: dcs-all", "cluster: {disks: on}", "quota-backend-bytes"),
        ("fault: disk_full, on: primary", "", "timeline.0.fault: cannot inject the fault disk_full"),
        ("fault: replay_pause, on: pg-node-1", "", "applies only to a standby, but pg-node-1 is the primary"),
        ("fault: net_delay, on: primary, params: {delay_ms: soon}", "", "delay_ms must be a number"),
        ("fault: net_delay, on: primary, params: {peers: nobody}", "", "nobody is not a host"),
        (
            "fault: net_partition, on: primary, params: {kind: dcs-only}",
            "cluster: repmgr",
            "would not block any traffic",
        ),
        ("fault: net_partition, on: primary, params: {kind: half}", "", "unknown net_partition kind half"),
        ("action: switchover, on: one-standby", "", "switchover applies only to the primary"),
        ("action: switchover, params: {to: pg-node-9}", "", "not a node that can be promoted"),
        ("action: switchover, params: {to: pg-node-1}", "", "pg-node-1 is already the primary"),
        (
            "action: switchover, heal: 5s",
            "",
            "d.yaml:2: timeline.0.heal: heal cannot be set for the action switchover",
        ),
        (f"{KILL} primary, heal: 30s", "", "timeline.0.heal: the fault would be healed at 31 s"),
        (f"{KILL} one-standby, heal: after_failover", "", "would be healed immediately"),
        (f"{KILL} all, heal: after_failover", "", "no other node is left"),
        (f"{KILL} primary", "needs: [has-monitor]", "requires has-monitor, which patroni does not support"),
        (f"{KILL} primary", "route: pgpool", "has no pgpool route"),
        (f"{KILL} primary", "workload: log", "route log-primary, which patroni does not provide"),
        (f"{KILL} primary", "checks: {restorable: true}", "requires a WAL archive"),
        (f"{KILL} primary", "cluster: {preset: repmgr, repmgr: {no_such: 1}}", "no_such"),
        (f"{KILL} primary", "cluster: {patroni: {ttl: 5}}", "d.yaml:5: cluster: Patroni requires"),
        (f"{KILL} primary", "cluster: {dcs: 2}", "d.yaml:5: cluster.dcs: must have 1, 3"),
    ],
)
def test_both_commands_refuse_with_the_same_message(entry: str, more: str, words: str) -> None:
    validate, drill = (outlast_in_process(command, write(entry, more)) for command in ("validate", "drill"))
    assert (validate.code, drill.code) == (USAGE, USAGE)
    assert words in " ".join(validate.err.split())
    assert validate.err == drill.err


@pytest.mark.parametrize(
    "entry",
    [
        "fault: process_pause, on: primary, params: {process: postmaster}",
        "fault: host_power_off, on: [primary, etcd-node-1]",
        "fault: replay_pause, on: [one-standby, one-standby]",
        "fault: net_delay, on: primary, params: {peers: pg-node-2}",
        "action: failover, on: pg-node-3, params: {to: pg-node-3}",
    ],
)
def test_valid_timeline_entries_pass_validation(entry: str) -> None:
    assert outlast_in_process("validate", write(entry)).code == 0


def test_validate_takes_the_options_that_change_the_answer() -> None:
    file = write(f"{KILL} monitor")
    assert outlast_in_process("validate", file).code == USAGE
    assert outlast_in_process("validate", file, "--system", "pg_auto_failover", "--profile", "fast").code == 0
    assert outlast_in_process("validate", "patroni", "--system", "repmgr").code == USAGE


def test_a_shorter_duration_on_the_command_line_cuts_a_fault_short() -> None:
    drill = load_drill(write(f"{KILL} primary, heal: 15s"), ["duration=5s"])
    Path("cut.yaml").write_text(written_drill(drill, load_cluster("patroni")))
    assert load_drill("cut.yaml").timeline[0].heal == "end"


def test_a_matrix_skips_what_a_system_lacks_and_refuses_what_none_has() -> None:
    words = ("--systems", "patroni,repmgr", "--profiles", "fast", "--json")
    cells = outlast_in_process("matrix", "--drills", write(f"{KILL} monitor"), *words).json["cells"]
    assert [(cell["verdict"], "has no monitor" in cell["reason"]) for cell in cells] == [
        ("skipped", True)
    ] * 2
    assert outlast_in_process("matrix", "--drills", write(f"{KILL} replica"), *words).code == USAGE


def test_a_suite_whose_only_drill_the_system_cannot_run_is_refused() -> None:
    done = outlast_in_process("suite", "manager", "--only", "manager-kill", "--system", "streaming", "--json")
    assert done.code == 64
    assert "has no cluster manager" in done.json["error"]["message"]


@pytest.mark.parametrize(
    ("name", "param"),
    [(kind.name, param.name) for kind in faults() for param in kind.params if type(param.default) is not str],
)
@pytest.mark.parametrize("value", ["much", [1], float("nan"), -1e12])
def test_every_non_string_parameter_rejects_invalid_values(name: str, param: str, value: object) -> None:
    assert refused(name, param, value)


@pytest.mark.parametrize(
    ("name", "param"),
    [
        (kind.name, param.name)
        for kind in faults()
        for param in kind.params
        if type(param.default) is str and kind.name != "command"
    ],
)
def test_no_parameter_takes_an_unknown_word(name: str, param: str) -> None:
    assert refused(name, param, "No such")


def refused(name: str, param: str, value: object) -> bool:
    kind = next(kind for kind in faults() if kind.name == name)
    try:
        kind.check_hosts(
            unstarted(load_cluster("patroni"), "client-1"),
            ("pg-node-1",),
            with_defaults(kind, {param: value}),
        )
    except ConfigError:
        return True
    return False


@pytest.mark.parametrize("suite_name", sorted(set(drill_suites()) - {"upgrades", "kubernetes"}))
def test_every_shipped_timeline_fits_its_own_cluster(
    suite_name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Upgrades depend on the installed versions (test_upgrades.py), and pods on tests/kubernetes."""
    monkeypatch.setattr(PlannedLab, "lacks", lambda *_: None)
    for service in (HaproxyService, PgbouncerService):
        monkeypatch.setattr(service, "unavailable_reason", lambda *_: None)
    suite = load_suite(suite_name)
    for name in suite.drills:
        drill = load_drill(name)
        source = suite.system or drill.cluster.preset or "patroni"
        spec = with_route(load_cluster(source, suite.settings, needs=drill.cluster), drill.route)
        check_timeline_fits(plan_drill(drill, spec).drill, unstarted(spec, "client-1"), spec.primary().name)


@pytest.mark.parametrize(
    "system", ["patroni", "pg_auto_failover", "repmgr", "streaming", "pgpool", "etcd", "raftlog"]
)
def test_chaos_draws_only_what_is_accepted(system: str) -> None:
    spec = load_cluster(system)
    cluster = unstarted(spec, "client-1")
    for scenario in SCENARIOS.keys() - ({"etcd-failure"} if system != "patroni" else set()):
        for seed in range(3):
            check_timeline_fits(chaos_drill(scenario, 300, seed, spec), cluster, spec.primary().name)


def test_a_campaign_whose_cells_are_all_refused_is_refused() -> None:
    done = outlast_in_process("campaign", write(f"{KILL} replica"), "--system", "patroni,repmgr")
    assert (done.code, "unknown target 'replica'" in done.err) == (USAGE, True)


def test_any_member_of_a_raft_group_may_be_its_first_leader() -> None:
    file = write("action: switchover, params: {to: etcd-node-1}", "cluster: etcd\nworkload: kv")
    assert outlast_in_process("validate", file).code == 0


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("d.yaml --html .", "is a directory"),
        ("d.yaml --html missing/run.html", "does not exist"),
        ("d.yaml --html d.yaml", "would be overwritten"),
        ("d.yaml --html out --junit out", "would be overwritten"),
        ("d.yaml --html run.html --dry-run", "cannot be used with"),
        ("alerts --html run.html", "cannot be used with"),
        ("spec.pgaf --html run.html", "cannot apply these options"),
    ],
)
def test_an_html_report_that_cannot_be_written_is_refused(arguments: str, message: str) -> None:
    write(f"{KILL} primary")
    done = outlast_in_process("drill", *arguments.split())
    assert done.code == USAGE
    assert message in " ".join(done.err.split())


@pytest.mark.parametrize("option", ["--html", "--junit"])
@pytest.mark.parametrize("command", ["drill primary-power-off", "assess patroni"])
def test_a_report_never_overwrites_another_kind_of_file(command: str, option: str) -> None:
    Path("app.py").write_text("print(1)\n")
    done = outlast_in_process(*command.split(), option, "app.py")
    assert (done.code, Path("app.py").read_text()) == (USAGE, "print(1)\n")
    assert "app.py is not a report" in " ".join(done.err.split())


def test_a_page_is_written_through_a_link_and_into_a_pipe() -> None:
    Path("link.html").symlink_to("target.html")
    write_html(Path("link.html"), "page")
    assert Path("target.html").read_text() == "page"
    os.mkfifo("pipe")
    with os.fdopen(os.open("pipe", os.O_RDONLY | os.O_NONBLOCK)) as reader:
        write_html(Path("pipe"), "page")
        assert reader.read() == "page"


@pytest.mark.parametrize(
    "command",
    [
        "assess patroni --profile fast",
        "drill switchover --profile fast",
        "matrix --systems patroni --profiles fast",
        "up patroni --profile fast",
    ],
)
def test_a_setting_that_contradicts_its_option_is_refused(command: str) -> None:
    done = outlast_in_process(*command.split(), "--set", "profile=default")
    assert (done.code, "another option sets profile to fast" in done.err) == (USAGE, True), done.err


def test_a_setting_may_repeat_its_option() -> None:
    assert outlast_in_process("validate", "switchover", "--profile=fast", "--set=profile=fast").code == 0


def test_a_page_is_written_to_a_device_in_a_read_only_directory(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "access", lambda path, _mode: not Path(path).is_dir())
    write_html(Path(os.devnull), "page")
    with pytest.raises(ConfigError, match="not writable"):
        write_html(Path("page.html"), "page")


@pytest.mark.parametrize(
    "command",
    [
        "check h.edn --model register --html",
        "report last --html",
        "report last --junit",
        "campaign h.edn --html",
        "matrix --drills h.edn --html",
        "suite replication --junit",
        "chaos health --junit",
        "soak --junit",
    ],
)
def test_a_report_never_overwrites_a_data_file(command: str) -> None:
    history = "{:process 0 :type :invoke :f :write :value 1}\n{:process 0 :type :ok :f :write :value 1}\n"
    Path("h.edn").write_text(history)
    done = outlast_in_process(*command.split(), "h.edn")
    assert (done.code, Path("h.edn").read_text()) == (USAGE, history)
    assert "would be overwritten" in done.err
