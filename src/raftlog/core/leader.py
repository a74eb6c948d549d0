"""Message handlers for the leader: proposals, heartbeats, replication, leadership transfer and reads."""

from __future__ import annotations

import contextlib

from raftlog.core.config_change import Change, ConfigChange, Op
from raftlog.core.quorum import VoteResult
from raftlog.core.raft import HANDLERS, Raft
from raftlog.core.types import (
    NOBODY,
    Entry,
    EntryKind,
    Kind,
    Message,
    ProgressState,
    ProposalDropped,
    ReadState,
    Role,
)

# --- proposals ----------------------------------------------------------------------------------------------


def _propose(raft: Raft, message: Message) -> None:
    """Append the proposed entries and replicate them (Raft §5.3).

    A membership change that is not allowed at this time is replaced by an empty entry.
    """
    if raft.id not in raft.progress:
        raise ProposalDropped("this leader is no longer a member")
    if raft.transferee != NOBODY:
        # A leader accepts no proposals during a transfer (thesis §3.10, step 1).
        raise ProposalDropped(f"leadership is being transferred to node {raft.transferee}")
    entries = list(message.entries)
    normal = EntryKind.NORMAL
    for offset, entry in enumerate(entries):
        if entry.kind != normal:
            if config_change_allowed(raft, ConfigChange.decode(entry.data)):
                raft.pending_config_index = raft.log.last_index + offset + 1
            else:
                entry.kind, entry.data = EntryKind.NORMAL, b""
    raft.append_entries(entries)
    raft.broadcast_append()


def config_change_allowed(raft: Raft, change: ConfigChange) -> bool:
    """Return whether a membership change may be proposed now (thesis §4.1, §4.3).

    The previous change must have been applied. In a joint configuration, the only allowed change is to
    leave the joint configuration. At other times, every change except that one is allowed.
    """
    applied = raft.pending_config_index <= raft.log.applied
    return applied and raft.config.joint == change.leaves_joint


def name_stores(raft: Raft) -> None:
    """Propose a membership change that records the store id of each member that has none recorded.

    A store id identifies a member's data directory.

    Nothing is proposed until every member without a recorded store id has reported its id. In a new cluster,
    the change is the leader's second entry. A cluster that an older version created gets the entry when its
    last member has been upgraded.
    """
    unnamed = raft.config.nodes - raft.config.stores.keys()
    if not unnamed or not unnamed <= raft.stores_heard.keys():
        return
    change = ConfigChange(tuple(Change(Op.UPDATE, node, raft.stores_heard[node]) for node in sorted(unnamed)))
    if config_change_allowed(raft, change):
        with contextlib.suppress(ProposalDropped):
            raft.step(Message(Kind.PROPOSE, entries=[Entry(0, 0, change.encode(), EntryKind.CONFIG)]))


# --- heartbeats and quorum ----------------------------------------------------------------------------------


def _beat(raft: Raft, _message: Message) -> None:
    name_stores(raft)
    broadcast_heartbeat(raft, raft.reads.last_round)


def broadcast_heartbeat(raft: Raft, context: bytes) -> None:
    """Send a heartbeat to every follower (Raft §5.2)."""
    for node, progress in sorted(raft.progress.items()):
        if node != raft.id:
            # The commit index is capped at the follower's match index, because the follower may lack the
            # later entries.
            commit = min(progress.match, raft.log.committed)
            raft.send(Message(Kind.HEARTBEAT, to=node, commit=commit, context=context))
            progress.sent_commit = commit
            raft.counters.heartbeats_sent += 1


def _check_quorum(raft: Raft, _message: Message) -> None:
    """Step down if no majority has responded for an election timeout.

    Another leader may exist by then (Ongaro's Raft thesis, §6.2).
    """
    heard = {node: progress.active or node == raft.id for node, progress in raft.progress.items()}
    if raft.config.vote(heard) != VoteResult.WON:
        raft.become_follower(raft.term, NOBODY)
    for node, progress in raft.progress.items():
        if node != raft.id:
            progress.active = False


def _heartbeat_reply(raft: Raft, message: Message) -> None:
    """Send the follower any entries that it lacks, and count its reply towards pending reads (thesis §6.4)."""
    progress = raft.progress.get(message.sender)
    if progress is None:
        return
    progress.active = True
    # Unpause even if the in-flight window is full, because every append in the window may have been lost. One
    # more append, even without entries, detects the loss.
    progress.paused = False
    if progress.match < raft.log.last_index or progress.state == ProgressState.PROBE:
        raft.send_append(message.sender, even_empty=True)
    if (
        message.context
        and raft.config.vote(raft.reads.ack(message.sender, message.context)) == VoteResult.WON
    ):
        for read in raft.reads.release(message.context):
            answer_read(raft, read.request, read.index)


# --- replication --------------------------------------------------------------------------------------------


def _append_reply(raft: Raft, message: Message) -> None:
    progress = raft.progress.get(message.sender)
    if progress is None:
        return
    progress.active = True
    if message.reject:
        _append_refused(raft, message)
    elif progress.on_accepted(message.index) or (
        progress.match == message.index and progress.state == ProgressState.PROBE
    ):
        _append_accepted(raft, message)


def _append_refused(raft: Raft, message: Message) -> None:
    """Move the follower's next index back to where the logs can match, and retry (Raft §5.3, last paragraphs)."""
    hint = message.hint
    if message.log_term:
        hint, _ = raft.log.last_at_or_below_term(message.hint, message.log_term)
    progress = raft.progress[message.sender]
    if progress.on_rejected(message.index, hint):
        if progress.state == ProgressState.REPLICATE:
            progress.probe()
        raft.send_append(message.sender, even_empty=True)


def _append_accepted(raft: Raft, message: Message) -> None:
    """Commit what a majority has now stored, and send the follower its next entries at once (Raft §5.3)."""
    progress = raft.progress[message.sender]
    if progress.state == ProgressState.PROBE:
        progress.replicate()
    elif progress.state == ProgressState.SNAPSHOT:
        if progress.match + 1 >= raft.log.first_index:
            progress.probe()
            progress.replicate()
    else:
        progress.inflight.free_to(message.index)
        progress.paused = progress.inflight.full

    eager = raft.settings.eager_commit
    if raft.advance_commit():
        _release_early_reads(raft)
        if eager:
            raft.broadcast_append()
    elif eager and message.sender != raft.id and progress.can_raise_commit(raft.log.committed):
        raft.send_append(message.sender, even_empty=True)
    if message.sender == raft.id:
        return
    while raft.send_append(message.sender, even_empty=False):
        pass  # Fill the in-flight window now instead of waiting for the next heartbeat.
    if message.sender == raft.transferee and progress.match == raft.log.last_index:
        raft.send(Message(Kind.TIMEOUT_NOW, to=message.sender))


def _unreachable(raft: Raft, message: Message) -> None:
    """Stop pipelining appends to a follower after the network lost a message, as those in flight may be lost too."""
    progress = raft.progress.get(message.sender)
    if progress is not None and progress.state == ProgressState.REPLICATE:
        progress.probe()


def _snapshot_status(raft: Raft, message: Message) -> None:
    """Handle the report that a snapshot was sent, or that it failed if ``message.reject`` is set.

    Replication stays paused until the follower responds.
    """
    progress = raft.progress.get(message.sender)
    if progress is not None and progress.state == ProgressState.SNAPSHOT:
        if message.reject:
            progress.pending_snapshot = 0
        progress.probe()
        progress.paused = True


# --- leadership transfer, thesis §3.10 ----------------------------------------------------------------------


def _transfer(raft: Raft, message: Message) -> None:
    """Bring the target voter up to date, then send it TIMEOUT_NOW. Proposals are rejected in the meantime."""
    progress = raft.progress.get(message.sender)
    if progress is None or progress.learner or message.sender in (raft.id, raft.transferee):
        return
    raft.election_elapsed = 0
    raft.transferee = message.sender
    if progress.match == raft.log.last_index:
        raft.send(Message(Kind.TIMEOUT_NOW, to=message.sender))
    else:
        progress.paused = False
        raft.send_append(message.sender, even_empty=True)


# --- reads, thesis §6.4 -------------------------------------------------------------------------------------


def _read_index(raft: Raft, message: Message) -> None:
    if raft.log.term_or_zero(raft.log.committed) != raft.term:
        # A leader does not know the true commit index until it has committed an entry in its own term. This
        # also applies to a sole voter, whose commit index may not have reached the disk before a crash.
        raft.early_reads.append(message)
    else:
        _start_read(raft, message)


def _start_read(raft: Raft, message: Message) -> None:
    if raft.config.electorate == [raft.id]:
        answer_read(raft, message, raft.log.committed)  # This leader alone is a majority.
        return
    raft.reads.add(message, raft.log.committed, message.context, raft.id)
    broadcast_heartbeat(raft, message.context)


def _release_early_reads(raft: Raft) -> None:
    if raft.early_reads and raft.log.term_or_zero(raft.log.committed) == raft.term:
        waiting, raft.early_reads = raft.early_reads, []
        for message in waiting:
            _start_read(raft, message)


def answer_read(raft: Raft, request: Message, index: int) -> None:
    """Report the read index to the requester, which is this node or the follower that forwarded the read."""
    if request.sender in (NOBODY, raft.id):
        raft.read_states.append(ReadState(index, request.context))
    else:
        raft.send(Message(Kind.READ_INDEX_REPLY, to=request.sender, index=index, context=request.context))


HANDLERS[Role.LEADER].update(
    {
        Kind.PROPOSE: _propose,
        Kind.BEAT: _beat,
        Kind.CHECK_QUORUM: _check_quorum,
        Kind.HEARTBEAT_REPLY: _heartbeat_reply,
        Kind.APPEND_REPLY: _append_reply,
        Kind.UNREACHABLE: _unreachable,
        Kind.SNAPSHOT_STATUS: _snapshot_status,
        Kind.TRANSFER: _transfer,
        Kind.READ_INDEX: _read_index,
    }
)
