"""A finding names the stuck program, and quotes the log lines that set its run apart."""

from dataclasses import replace
from types import SimpleNamespace

import pytest
from duty_cells import duty_cell
from histories import s, seen

from outlast._internal.assess.evidence import UNDECIDED, explain
from outlast._internal.assess.outcome import Occurrence, RunOutcome
from outlast._internal.assess.reading import logs
from outlast._internal.assess.reading.tour import add_failed_duties
from outlast._internal.drill.run import blame
from outlast._internal.lab.interfaces.hops import StuckHop
from outlast._internal.results.checkers.causes.novelty import (
    drop_bystanders,
    rank_lines,
    select_period,
    severity_of,
    summarise_logs,
)
from outlast._internal.results.history.diagnosis import ScriptLine, Severity
from outlast._internal.results.history.history import LogExcerpt

HOSTS = ("ant", "bee")
FAULT_S = 10
NO_ENTRY = "FATAL: no pg_hba.conf entry for replication"
WRONG_PASSWORD = "FATAL: password authentication failed"


def logged(at_s, text, host="ant", log="pgbouncer", lasted_s=0):
    return LogExcerpt(s(at_s), host, log, text, last_ns=s(at_s + lasted_s))


def summary_of(*lines):
    summary = summarise_logs(lines, HOSTS, s(0), s(FAULT_S))
    return replace(summary, logs={host: ["patroni", "postgresql", "haproxy", "pgbouncer"] for host in HOSTS})


def refusal(text):
    relayed = f"FATAL: could not connect to the primary server: connection failed: {text}"
    return [logged(20, relayed, log="postgresql"), logged(20, text, "bee", "postgresql")]


def finding_of(monkeypatch, duty, lines):
    monkeypatch.setattr(logs, "_read_summary", lambda _: summary_of(*lines))
    duties = (duty_cell("ant", duty, "failed"),)
    outcome = add_failed_duties(RunOutcome(seed=1, duties=duties), duties)
    (occurrence,) = logs.add_log_evidence(outcome, SimpleNamespace(outages=[])).found.values()
    return occurrence


def test_other_numbers_hosts_and_addresses_do_not_make_a_line_new():
    before = logged(1, "S-0x5f1a: bee at 10.0.0.2:5432 failed at 0/A1F")
    assert not summary_of(before, logged(20, "S-0x7bc: ant at 10.0.0.17:6432 failed at 1/FF", "bee")).lines


def test_a_line_in_json_is_quoted_by_its_messages():
    text = '{"level":"fatal","ts":"12:00","msg":"discovery failed","error":"no \\"db2\\"","stacktrace":"go.e'
    (line,) = summary_of(logged(12, text)).lines
    assert line.text == 'fatal: discovery failed: no \\"db2\\"'


def test_the_first_error_of_the_stuck_program_comes_first():
    summary = summary_of(
        logged(11, "ERROR: elsewhere", "bee"),
        logged(12, "got SIGHUP"),
        logged(13, "closing because: server refused SSL"),
        logged(15, "pooler error: no more connections allowed (max_client_conn)"),
    )
    assert [line.at_s for line in rank_lines(summary.lines, "ant", "pgbouncer")] == [13, 15, 11, 12]


@pytest.mark.parametrize(("lasted_s", "is_kept"), [(4, False), (60, True)])
def test_a_line_of_a_passing_run_is_new_only_if_it_keeps_recurring(lasted_s, is_kept):
    passing = RunOutcome(seed=1, log_templates=summary_of(logged(12, "connect failed", lasted_s=3)).templates)
    lines = summary_of(logged(12, "connect failed", lasted_s=lasted_s)).lines
    explained = explain(Occurrence("", log_lines=lines), [passing])
    assert (bool(explained.log_lines), explained.cause) == (is_kept, UNDECIDED)


@pytest.mark.parametrize(("lasted_s", "is_quoted"), [(0, True), (60, False)])
def test_a_probes_error_is_left_out_if_it_follows_from_a_lasting_one(lasted_s, is_quoted):
    errors = summary_of(
        logged(13, "server refused SSL", lasted_s=lasted_s), logged(20, "error: max_client_conn")
    )
    hop = StuckHop("ant", "pgbouncer", "It failed: FATAL: max_client_conn.", error="FATAL: max_client_conn")
    sentence = blame.describe_hop(hop, errors.lines)
    assert ("refused SSL" in sentence, "max_client_conn" in sentence) == (True, is_quoted)


def test_a_known_cause_stays_and_is_shown_without_plain_information():
    lines = summary_of(logged(12, "Stopping")).lines
    explained = explain(Occurrence("", "Known.", ("hop-misrouted",), log_lines=lines), [])
    assert (explained.cause, explained.log_lines) == ("Known.", ())


def test_the_summary_of_a_run_holds_no_secret(monkeypatch):
    monkeypatch.setattr(blame, "folded_lines", lambda *_, break_ns: [logged(12, "login failed: Tr0ub4dor")])
    monkeypatch.setattr(blame, "log_files", lambda *_: {})
    monkeypatch.setattr(blame, "known_secrets", lambda _: ["Tr0ub4dor"])
    cluster = SimpleNamespace(spec=SimpleNamespace(members=lambda: [SimpleNamespace(name="ant")]))
    (line,) = blame.summarise_run(cluster, s(0), ()).lines
    assert "Tr0ub4dor" not in line.text


@pytest.mark.parametrize(
    ("duty", "lines", "stuck"),
    [
        ("takes over", [], ("ant", "patroni")),
        ("keepalived hands over", [], ("ant", "keepalived")),
        ("follows", refusal(NO_ENTRY), ("bee", "postgres")),
        ("follows", refusal(WRONG_PASSWORD), ("ant", "postgres")),
        ("read port vip:5001 works", [], ("ant", "haproxy")),
        ("login billing works", [], ("ant", "pgbouncer")),
        ("login billing works", [logged(20, WRONG_PASSWORD, log="postgresql")], ("ant", "postgres")),
        ("archives", [], ("ant", "postgres")),
        ("loss is survived", [], ("", "")),
    ],
)
def test_a_failed_duty_names_the_stuck_program(monkeypatch, duty, lines, stuck):
    occurrence = finding_of(monkeypatch, duty, lines)
    assert (occurrence.stuck_host, occurrence.stuck_program) == stuck


def test_the_last_output_of_a_failed_unit_is_the_cause(monkeypatch):
    lines = [
        logged(20, "mkdir: File exists", log="patroni"),
        logged(21, "patroni.service is failed", log="systemd"),
    ]
    assert explain(finding_of(monkeypatch, "rejoins", lines), []).cause.endswith("mkdir: File exists.")


@pytest.mark.parametrize(("stuck_host", "advice"), [("ant", "Check line 6 of /a.sh on bee."), ("", "Usual.")])
def test_a_script_leads_the_cause_and_replaces_advice_about_the_stuck_program(stuck_host, advice):
    script = ScriptLine("bee", "/a.sh", 6, "It failed.")
    explained = explain(
        Occurrence("", "Known.", advice="Usual.", stuck_host=stuck_host, script_lines=(script,)), []
    )
    assert (explained.cause, explained.advice) == ("It failed. Known.", advice)


@pytest.mark.parametrize(
    ("text", "is_error"),
    [
        ("notify <img src=x onerror=alert(1)>", False),
        ("+ echo 'promotion failed'", False),
        ("++ grep -c ERROR /var/log/postgresql.log", False),
        ("running notify --on-error skip, which writes to error.log", False),
        ("psycopg2.OperationalError: SSL is off", True),
        ("level=error msg=stopping", True),
        ("[ALERT] (7) : config : parsing stopped", True),
    ],
)
def test_a_line_that_only_contains_the_word_is_not_an_error(text, is_error):
    assert (severity_of(text) is Severity.ERROR) == is_error


@pytest.mark.parametrize(
    ("host", "log", "from_s", "lasted_s", "is_error"),
    [
        ("bee", "postgresql", 20, 60, True),
        ("bee", "postgresql", 20, 2, False),
        ("bee", "postgresql", 11, 20, False),
        ("ant", "postgresql", 20, 60, False),
        ("ant", "repmgrd", 20, 0, True),
    ],
)
def test_a_refused_write_is_an_error_if_the_primary_repeats_it_or_a_script_gets_it(
    host, log, from_s, lasted_s, is_error
):
    roles = [seen(0, "ant", "standby", 1), seen(0, "bee", "standby", 1), seen(30, "bee", "primary", 2)]
    line = logged(from_s, "ERROR:  cannot execute INSERT in a read-only transaction", host, log, lasted_s)
    (quoted,) = summarise_logs([line], HOSTS, s(0), s(FAULT_S), roles=roles).lines
    assert (quoted.severity is Severity.ERROR) == is_error


@pytest.mark.parametrize(("complains_at_s", "quoted_s"), [(90, [-200, -199]), (20, [20])])
def test_a_stuck_program_without_a_new_complaint_is_quoted_from_before_the_fault(
    monkeypatch, complains_at_s, quoted_s
):
    lines = [
        logged(-201, "[WARNING] 'stats' statement ignored", log="haproxy"),
        logged(-200, "[WARNING] Server is DOWN: General socket error", log="haproxy"),
        logged(-199, "[ALERT] proxy has no server available!", log="haproxy"),
        logged(15, "WARNING: Request failed to bee", log="patroni"),
        logged(complains_at_s, "[WARNING] Proxy stopped", log="haproxy"),
    ]

    def folded_lines(_cluster, _host, start_ns, end_ns, break_ns=0):
        return [line for line in lines if start_ns <= line.at_ns <= end_ns]

    monkeypatch.setattr(blame, "folded_lines", folded_lines)
    monkeypatch.setattr(blame, "now_ns", lambda: s(100))
    monkeypatch.setattr(blame, "log_files", lambda *_: {})
    monkeypatch.setattr(blame, "known_secrets", lambda _: [])
    cluster = SimpleNamespace(spec=SimpleNamespace(members=lambda: [SimpleNamespace(name="ant")]))
    hop = blame.hop_line(StuckHop("ant", "haproxy", "It failed."), s(60))
    summary = blame.summarise_run(cluster, s(0), (), said=[hop])
    evidence = drop_bystanders(
        select_period(summary.lines, 10, 80, "ant", "haproxy"), "ant", "haproxy", "fails"
    )
    passing = RunOutcome(seed=1, log_templates=summary_of(*lines[:3]).templates)
    explained = explain(Occurrence("", log_lines=tuple(evidence)), [passing])
    assert [line.at_s for line in explained.log_lines] == quoted_s
    assert ("before the fault" in explained.cause) == (quoted_s[0] < 0)


@pytest.mark.parametrize(("problem", "quoted_s"), [("fails", [12, 13]), ("", [11, 12, 13])])
def test_beside_a_stuck_hop_other_programs_are_quoted_only_for_errors(problem, quoted_s):
    summary = summary_of(
        logged(11, "warn: dial tcp: i/o timeout", log="etcd"),
        logged(12, "WARNING: server conn crashed"),
        logged(13, NO_ENTRY, "bee", "postgresql"),
    )
    assert (
        sorted(line.at_s for line in drop_bystanders(summary.lines, "ant", "pgbouncer", problem)) == quoted_s
    )
