"""A success without its row is lost, if the query returns the requests' numbers. The fault begins at request 100."""

from dataclasses import replace

import numpy as np
import pytest

from outlast._internal.postgres.application.request_numbers import NumberedRequests, StoredRows
from outlast._internal.postgres.application.settings import COMMAND, ProgramSettings
from outlast._internal.results.history.programs import IdComparison
from outlast._internal.results.history.sketch import sketch

ORDER = {"url": "http://localhost/orders", "form": {"number": "$OUTLAST_REQUEST"}}
SENT = [number for number in range(1, 301) if number not in (9, 62, 115)]
FAILED = range(101, 131)
SUCCEEDED = [number for number in SENT if number not in FAILED]


def at_ns(number):
    return number * 10**8


def requests(*http, queued=()):
    """Return a run in which the requests were sent in turn."""
    ops = sketch("\n".join(f"{n} {'maybe' if n in FAILED else 'does'} command {n}" for n in SENT))
    keys = (np.arange(len(SENT)) % len(http)).astype(ops.key.dtype)
    ops = replace(ops, key=keys, value=np.array(SENT), complete_ns=at_ns(np.array(SENT)))
    settings = ProgramSettings.read("command", COMMAND, {"argv": ["shop"], "http": list(http)})
    return NumberedRequests(ops, "command", settings, queued)


def compared(stored, http=(ORDER,), queued=(), **facts):
    rows = StoredRows(set(map(str, stored)), **facts)
    return requests(*http, queued=queued).compare(rows, at_ns(100))


def without(*lost):
    return [number for number in SUCCEEDED if number not in lost]


@pytest.mark.parametrize(
    ("lost", "facts"),
    [
        ([], {}),
        ([100], {}),
        ([1], {}),
        ([50, 200, 300], {}),
        (list(range(131, 301)), {}),
        ([100], {"is_filtered": True, "changes": {"insert", "update"}}),
        ([100], {"queued": [0]}),
        ([99, 100], {"changes": {"delete"}, "discarded": 2}),
        ([number for number in SUCCEEDED if number <= 100], {"is_unlogged": True}),
    ],
)
def test_each_success_without_a_row_is_missing(lost, facts):
    result = compared([*without(*lost), 101, 900_001], **facts)
    assert (result.missing, result.unchecked, result.doubt) == (list(map(str, lost)), [], "")
    assert len(result.answered_ns) == len(SUCCEEDED)


@pytest.mark.parametrize(
    ("request_", "spelling"),
    [
        ({"url": "http://localhost/orders/$OUTLAST_REQUEST", "method": "PUT"}, "{}"),
        ({"url": "http://localhost/", "body": {"order": [{"ref": "web-${OUTLAST_REQUEST}"}]}}, "web-{}"),
        ({"url": "http://localhost/", "body": '{"ref": "web-$OUTLAST_REQUEST"}'}, "web-{}"),
        (
            {"url": "http://localhost/", "body": "x", "headers": {"Idempotency-Key": "k$OUTLAST_REQUEST"}},
            "k{}",
        ),
    ],
)
def test_the_number_may_be_anywhere_in_the_request(request_, spelling):
    assert compared(map(spelling.format, without(100)), [request_]).missing == [spelling.format(100)]


@pytest.mark.parametrize(
    ("stored", "facts", "reason"),
    [
        (range(1, len(SUCCEEDED) + 1), {}, "does not return the requests' numbers"),
        (range(20, 290), {}, "does not return the requests' numbers"),
        (range(2, 280, 2), {}, "does not return the requests' numbers"),
        (["a1b2"], {}, "does not return the requests' numbers"),
        ([], {}, "does not return the requests' numbers"),
        (SUCCEEDED, {"earlier": set(map(str, SUCCEEDED))}, "before they were sent"),
        (SUCCEEDED[150:], {"changes": {"delete"}}, "deletes such rows"),
        (without(20, 220), {"changes": {"delete"}}, "deletes such rows"),
        (without(20, 220), {"is_filtered": True}, "only some"),
        (SUCCEEDED[:200], {"is_filtered": True, "is_limited": True}, "only some"),
        (SUCCEEDED[::10], {}, "only some"),
        (SUCCEEDED[-1:], {"changes": {"update"}}, "only some"),
        (SUCCEEDED[40:], {}, "the oldest numbers"),
        (SUCCEEDED, {"http": [{"url": "http://localhost/", "body": "x"}]}, "has no $OUTLAST_REQUEST"),
        (without(100), {"http": ["http://localhost/$OUTLAST_REQUEST"]}, "GET request promises no row"),
        (without(100), {"http": [ORDER | {"method": "DELETE"}]}, "DELETE request promises no row"),
    ],
)
def test_rows_that_are_not_those_of_the_requests_are_not_compared(stored, facts, reason):
    result = compared(stored, **facts)
    (note,) = result.unchecked
    assert "the responses were not compared with the data" in note and reason in note
    assert (result.answered_ns, result.missing, result.doubt) == ({}, [], "")


def test_without_a_query_the_responses_are_not_compared():
    (note,) = requests(ORDER).compare(None).unchecked
    assert "no stored_ids" in note


def test_each_request_is_compared_by_itself():
    http = [ORDER, "http://localhost/health", ORDER | {"url": "http://localhost/reviews"}]
    orders = [number for number in SENT[::3] if number not in FAILED]
    result = compared(orders[:-1], http)
    (note,) = result.unchecked
    assert result.missing == [str(orders[-1])] and "/reviews" in note
    assert result.added_to(IdComparison(), ()).is_partial


def test_the_end_of_a_queue_is_awaited_and_then_named_but_is_not_lost():
    stored = without(100, 299, 300)
    assert requests(ORDER).count_awaited(StoredRows(set(map(str, stored[5:])))) == 3
    result = compared(stored, queued=[0])
    assert result.missing == ["100"] and "the last successes" in result.unchecked[0]


def test_a_row_that_the_program_may_have_deleted_gives_no_verdict():
    ids = compared(without(200), changes={"delete"}).added_to(IdComparison(), ())
    assert ids.missing == 0 and "lacks the successful request 200" in ids.error


def test_an_id_that_the_program_also_printed_counts_once():
    own = IdComparison(acked=1, missing=1, first_missing=("100",))
    ids = compared(without(100, 200)).added_to(own, {"100"})
    assert (ids.acked, ids.first_missing) == (len(SUCCEEDED), ("100", "200"))
    assert (ids.missing, ids.missing_between_ns) == (2, (at_ns(100), at_ns(200)))
