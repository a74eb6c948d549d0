"""Workload ``vectors``: stores 1,536-dimensional embeddings and searches for nearest neighbours.

The searches use an HNSW index, so a failover also exercises the index on the new primary. The superuser creates
the pgvector extension. The bundled PostgreSQL includes it, but a system installation may not.
Source: https://github.com/pgvector/pgvector
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from random import Random
from typing import ClassVar, Final

from outlast._internal.drill.workloads.base import Invocation, Options, Txn, unique_number
from outlast._internal.drill.workloads.parameters import Parameter, small_int
from outlast._internal.postgres.workloads.base import SqlWorkload
from outlast._internal.postgres.workloads.sql import READ_BY, SERVED_BY, TxnStep
from outlast._internal.results.history.op import NONE

DIMENSIONS: Final = 1536
READ: Final = "vectors-read"
_INSERT: Final = (
    f"INSERT INTO outlast_vectors (id, embedding) VALUES ($1::bigint, $2::vector) RETURNING {SERVED_BY}"
).encode()
_NEAREST: Final = (
    f"SELECT {READ_BY}, (SELECT json_agg(id) FROM "
    "(SELECT id FROM outlast_vectors ORDER BY embedding <-> $1::vector LIMIT 5) AS n)::text"
).encode()
_STEPS: Final = tuple(str(step / 64) for step in range(-64, 65))


@dataclass(frozen=True, slots=True)
class VectorsWorkload(SqlWorkload):
    """Inserts vectors into ``outlast_vectors``, and queries their nearest neighbours."""

    name: ClassVar[str] = "vectors"
    tables: ClassVar[tuple[str, ...]] = ("outlast_vectors",)
    superuser_setup: ClassVar[tuple[str, ...]] = ("CREATE EXTENSION IF NOT EXISTS vector",)
    setup: ClassVar[tuple[str, ...]] = (
        "DROP TABLE IF EXISTS outlast_vectors",
        f"CREATE TABLE outlast_vectors (id bigint PRIMARY KEY, embedding vector({DIMENSIONS}) NOT NULL)",
        "CREATE INDEX ON outlast_vectors USING hnsw (embedding vector_l2_ops)",
    )
    values_sql: ClassVar[str] = "SELECT id FROM outlast_vectors ORDER BY id"
    parameters: ClassVar[tuple[Parameter, ...]] = (
        small_int("reads_percent", 50, "percentage of operations that are reads", maximum=100),
    )
    checkers: ClassVar[tuple[str, ...]] = ("lost_writes", "outage", "split_brain")
    read_function: ClassVar[str] = READ

    def generator(self, process: int, rng: Random, options: Options) -> Iterator[Invocation]:
        """Yield a random mix of inserts and searches. Every vector is generated from ``rng``."""
        n = 0
        while True:
            vector = f"[{','.join(rng.choices(_STEPS, k=DIMENSIONS))}]".encode()
            if rng.random() * 100 < options.params.get("reads_percent", 50):
                yield Invocation(NONE, [], None, Txn(READ, (TxnStep(_NEAREST, (vector,)),)))
                continue
            number = unique_number(process, n)
            step = TxnStep(_INSERT, (str(number).encode(), vector), needed=True)
            yield Invocation(number, [], None, Txn(self.name, (step,)))
            n += 1
