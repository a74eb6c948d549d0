"""The requests must keep causing their writes. The cluster is down from 10 s to 15 s of a run of 30 s."""

from dataclasses import replace

import pytest
from histories import fault, s

from outlast._internal.postgres.application.http_settings import Request
from outlast._internal.postgres.application.request_writes import shows_work
from outlast._internal.postgres.application.settings import ProgramSettings
from outlast._internal.results.checkers.programs.request_work import missing_work_reason
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import Outcome
from outlast._internal.results.history.programs import ProgramRecord, commit_function
from outlast._internal.results.history.reading import read_recent
from outlast._internal.results.history.recorder import Recorder

RECORD = ProgramRecord(
    "command",
    changes=(("insert orders",),),
    requests=("POST /orders",),
    request_changes=((0, "insert orders"),),
)
ALWAYS = [tenths / 10 for tenths in range(300)]
WHILE_UP = ALWAYS[:100] + ALWAYS[150:]
FORM = Request("http://localhost/orders", "POST", {}, None)


def history_of(directory, successes_s, commits_s, urls=1, timeouts_s=()):
    events = [(at_s, "command", key) for at_s in (*successes_s, *timeouts_s) for key in range(urls)]
    events += [(at_s, commit_function("command"), 0) for at_s in commits_s]
    with Recorder(directory / "ops", clients=1) as recorder:
        for number, (at_s, function, key) in enumerate(sorted(events)):
            recorder.invoke(0, recorder.function(function), number, s(at_s) + 2 * number, key)
            is_late = function == "command" and at_s in timeouts_s
            tag = recorder.tag(Outcome.INFO, error="timeout") if is_late else recorder.tag(Outcome.OK)
            recorder.complete(0, tag, 0, s(at_s) + 2 * number + 1)
        ops = read_recent([directory / "ops"], 0)
    return History(ops, (fault(10),), (), None, s(0), s(30), programs=(RECORD,))


@pytest.mark.parametrize(
    ("successes_s", "commits_s"),
    [
        pytest.param(WHILE_UP, WHILE_UP, id="errors are reported"),
        pytest.param(ALWAYS, WHILE_UP + [16] * 50, id="a queue catches up"),
        pytest.param(ALWAYS, WHILE_UP[::50], id="rare batches"),
        pytest.param(ALWAYS, WHILE_UP[::2], id="frequent batches"),
    ],
)
def test_requests_whose_work_is_stored_support_a_pass(tmp_path, successes_s, commits_s):
    assert missing_work_reason(history_of(tmp_path, successes_s, commits_s), RECORD) is None


@pytest.mark.parametrize(
    ("successes_s", "commits_s", "words"),
    [
        pytest.param(ALWAYS, WHILE_UP, "without any inserts into orders", id="errors are hidden"),
        pytest.param(ALWAYS, WHILE_UP * 2, "without any inserts into orders", id="two commits each"),
        pytest.param([], [], "stopped causing", id="never in this run"),
        pytest.param([], ALWAYS[:80], "stopped causing", id="expired before the fault"),
        pytest.param(ALWAYS, WHILE_UP[:150], "stopped causing", id="expired after the fault"),
    ],
)
def test_requests_whose_work_is_missing_prevent_a_pass(tmp_path, successes_s, commits_s, words):
    assert words in missing_work_reason(history_of(tmp_path, successes_s, commits_s), RECORD)


def test_the_commits_of_requests_that_timed_out_do_not_make_up_for_hidden_errors(tmp_path):
    history = history_of(tmp_path, ALWAYS[:150] + ALWAYS[250:], WHILE_UP, timeouts_s=ALWAYS[150:250])
    assert "without any inserts into orders" in missing_work_reason(history, RECORD)


@pytest.mark.parametrize("commits_of_first", [1, 12])
@pytest.mark.parametrize("has_stopped", [False, True])
def test_one_url_does_not_hide_another_that_stops_writing_to_its_table(
    tmp_path, commits_of_first, has_stopped
):
    changes = ((0, "insert orders"), (1, "insert orders"))
    record = replace(RECORD, requests=("POST /import", "POST /orders"), request_changes=changes)
    commits_s = WHILE_UP * commits_of_first + (WHILE_UP[:100] if has_stopped else WHILE_UP)
    reason = missing_work_reason(history_of(tmp_path, WHILE_UP, commits_s, urls=2), record)
    assert "ended with fewer commits" in reason if has_stopped else reason is None


@pytest.mark.parametrize(
    ("change", "settings", "counts"),
    [
        ("insert orders", {"login": [FORM]}, True),
        ("insert django_session", {}, False),
        ("update accounts", {}, True),
        ("update accounts", {"login": [FORM]}, False),
        ("update accounts", {"http": [FORM._replace(headers={"X-Api-Key": "$KEY"})]}, False),
        ("update accounts", {"login": [FORM], "must_write": "public.accounts"}, True),
        ("insert audit", {"must_write": "orders"}, False),
        ("insert notes", {"must_write": "orders", "http": [FORM._replace(must_write="notes")]}, True),
    ],
)
def test_a_write_that_a_rejected_request_may_cause_does_not_count(change, settings, counts):
    program = ProgramSettings(**{"http": [FORM], **settings})
    assert shows_work(change, program.writing_requests[0], program) == counts
