"""Workload ``long-fork``: checks whether two readers see two writes in opposite orders.

Time is divided into slices. In each slice, every writer writes its own key once, and all clients read all of
the slice's keys in one snapshot. The reads from a single node are totally ordered. However, a primary makes
commits visible in the order in which their backends wake up, and a standby in WAL order, so reads from both can
fork.

With ``mixed: 1``, every second writer commits with ``synchronous_commit = local``, as an application might for
less important data. Such a write is visible on the primary immediately, while an earlier write in the WAL is
still waiting for the standby. That widens the window for a fork from a backend's wake-up time to a network
round trip.
Source: jepsen.tests.long-fork; Kingsbury, "Amazon RDS for PostgreSQL 17.4" (Jepsen, 2025).
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from random import Random
from typing import ClassVar, Final

from outlast._internal.base.clock import now_ns
from outlast._internal.drill.workloads.base import Answers, Invocation, Options, Txn
from outlast._internal.drill.workloads.parameters import Parameter, small_int
from outlast._internal.postgres.workloads.base import SqlWorkload
from outlast._internal.postgres.workloads.micro_ops import number, payload_text
from outlast._internal.postgres.workloads.sql import READ_BY, SERVED_BY, TxnStep
from outlast._internal.results.history.op import NONE

_NS_PER_MS: Final = 1_000_000
_WRITE: Final = (
    "INSERT INTO outlast_long_fork (slice, writer, value) "
    f"VALUES ($1::bigint, $2::bigint, $3::bigint) RETURNING {SERVED_BY}"
).encode()
_READ: Final = (
    f"SELECT {READ_BY}, (SELECT array_agg(writer) FROM outlast_long_fork WHERE slice = $1::bigint)".encode()
)
_LOCAL: Final = TxnStep(b"SET LOCAL synchronous_commit = local", ())


@dataclass(frozen=True, slots=True)
class LongForkWorkload(SqlWorkload):
    """Writes each key of ``outlast_long_fork`` once, and reads the keys of a slice together."""

    name: ClassVar[str] = "long-fork"
    tables: ClassVar[tuple[str, ...]] = ("outlast_long_fork",)
    setup: ClassVar[tuple[str, ...]] = (
        "DROP TABLE IF EXISTS outlast_long_fork",
        "CREATE TABLE outlast_long_fork "
        "(slice bigint, writer bigint, value bigint NOT NULL, PRIMARY KEY (slice, writer))",
    )
    parameters: ClassVar[tuple[Parameter, ...]] = (
        small_int("writers", 4, "number of clients that write"),
        small_int("slice_ms", 15, "length of a time slice, in milliseconds", minimum=1),
        small_int("mixed", 0, "set to 1 to make half of the writers commit with synchronous_commit = local"),
        small_int("readers", 4, "number of additional read-only clients, which may connect to any node"),
    )
    checkers: ClassVar[tuple[str, ...]] = ("long_fork", "rw_register")
    read_function: ClassVar[str] = "txn"

    def generator(self, process: int, rng: Random, options: Options) -> Iterator[Invocation]:
        """In each time slice, yield one write if this process is a writer, and then reads of all the slice's keys."""
        writers, slice_ns = options.params["writers"], options.params["slice_ms"] * _NS_PER_MS
        written = -1
        while True:
            now = max(0, now_ns() - options.epoch_ns) // slice_ns
            if not options.reads_only and process < writers and now > written:
                written = now
                yield _write(now, process, writers, local=bool(options.params["mixed"]) and process % 2 == 1)
            else:
                yield _read(now, writers)


def _write(slice_: int, writer: int, writers: int, *, local: bool) -> Invocation:
    key = slice_ * writers + writer
    step = TxnStep(_WRITE, (number(slice_), number(writer), number(key)), needed=True)
    return Invocation(
        NONE, [], None, Txn("txn", (_LOCAL, step) if local else (step,), payload_text([["w", key, key]]))
    )


def _read(slice_: int, writers: int) -> Invocation:
    keys = range(slice_ * writers, (slice_ + 1) * writers)

    def told(answers: Answers) -> str:
        seen = {int(each) for each in (answers[0] or b"{}")[1:-1].split(b",") if each}
        return payload_text([["r", key, key if key - keys.start in seen else None] for key in keys])

    asked = payload_text([["r", key, None] for key in keys])
    return Invocation(NONE, [], None, Txn("txn", (TxnStep(_READ, (number(slice_),)),), asked, told))
