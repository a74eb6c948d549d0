"""Which discarded commits count as acknowledged. test_server_counts.py checks this on real clusters."""

from types import SimpleNamespace

import pytest

from outlast._internal.postgres.application import commits
from outlast._internal.postgres.application.commits import Ack, TermCommits, Transaction, without_recommitted
from outlast._internal.postgres.application.sampling import PrimarySample, Term
from outlast._internal.postgres.application.tables import Author, Written
from outlast._internal.postgres.application.wal import Commit
from outlast._internal.results.history.history import FaultRecord

TICK, XID, LSN = 100_000_000, 7, 500


@pytest.fixture
def term_of(monkeypatch):
    def make(story, *, sync=False, replicated=0, setting="on", faults=(), is_recorded=True, is_complete=True):
        """One letter a sample: . before the commit, w waiting, v visible, c also confirmed, d also disconnected,
        a also no longer synchronous, r visible after a restart."""
        samples = [
            PrimarySample(
                *(1 + (state == "r"), at * TICK, at * TICK, 1, at * TICK),
                flushed=LSN - (state == "."),
                next_xid=XID + (state not in ".w"),
                running=[],
                uncommitted=[],
                waiting=[XID] * (state == "w"),
                sessions=int(state != "d"),
                is_sync=sync and state != "a",
                sync_standbys=[],
                received=[LSN] * (state == "c"),
            )
            for at, state in enumerate(story, 1)
        ]
        found = [Commit(LSN, story.count(".") * TICK + 1, (XID,), frozenset())] * is_recorded
        monkeypatch.setattr(commits.Decoder, "commits", lambda *_: found)
        wal = SimpleNamespace(page=None, start=0, end=LSN, timeline=1, growth=[(LSN, 99 * TICK)])
        term = Term("n1", wal, {setting}, samples, is_complete, replicated)
        return TermCommits(term, lambda _: Written(Author.PROGRAM, ("orders",)), faults, {})

    return make


CUT = FaultRecord("net_partition", ("n1",), 0, 2 * TICK, 2 * TICK, None, True, "")


@pytest.mark.parametrize(
    ("story", "facts", "ack"),
    [
        ("...vv", {}, Ack.YES),
        ("...v", {}, Ack.UNCERTAIN),
        ("...", {}, Ack.UNCERTAIN),
        ("...rrr", {}, Ack.UNCERTAIN),
        ("...vdd", {}, Ack.UNCERTAIN),
        ("...vv", {"faults": [CUT]}, Ack.UNCERTAIN),
        ("...www", {"sync": True}, Ack.NO),
        ("...wwrrrrr", {"sync": True}, Ack.NO),
        ("...wwv", {"sync": True}, Ack.NO),
        ("...", {"sync": True}, Ack.NO),
        ("...", {"sync": True, "replicated": LSN}, Ack.UNCERTAIN),
        ("...", {"sync": True, "setting": "local"}, Ack.UNCERTAIN),
        ("...wwvvvvv", {"sync": True}, Ack.UNCERTAIN),
        ("...wwcc", {"sync": True}, Ack.YES),
        ("...wwaa", {"sync": True}, Ack.YES),
        ("...vvvvv", {"sync": True}, Ack.UNCERTAIN),
        ("...vvvvv", {"sync": True, "setting": "local"}, Ack.YES),
    ],
)
def test_a_discarded_commit_is_lost_only_if_it_was_acknowledged(term_of, story, facts, ack):
    (one,) = term_of(story, **facts).transactions(LSN - 1)
    assert (one.survived, one.ack) == (False, ack)


def test_a_commit_that_waited_for_a_standby_ends_when_the_wait_does(term_of):
    (one,) = term_of(".wwwwcc", sync=True).transactions(LSN)
    assert (one.survived, one.ack, one.ended_ns // TICK) == (True, Ack.YES, 5)


def test_a_transaction_that_never_reached_the_wal_is_counted(term_of):
    assert term_of("..vv", is_recorded=False).unrecorded(9 * TICK) == 1
    assert term_of("..vv").unrecorded(9 * TICK) == 0


def test_an_unread_end_of_the_wal_may_hide_asynchronous_commits(term_of):
    assert term_of("..v", is_complete=False).may_lack_commits
    assert not term_of("..v").may_lack_commits


def test_a_commit_prepared_that_is_repeated_after_a_failover_is_not_lost():
    written, prepares = Written(Author.PROGRAM), [Commit(LSN, 1, (xid,), frozenset()) for xid in (1, 2)]
    again, lost, plain = (
        Transaction("n1", 1, 0, 0, written, 0, 1, Ack.YES, False, prepare) for prepare in (*prepares, None)
    )
    kept = [again._replace(node="n2", survived=True), plain._replace(survived=True)]
    assert without_recommitted([again, lost, plain, *kept]) == [lost, plain, *kept]
