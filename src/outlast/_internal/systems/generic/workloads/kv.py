"""Workload ``kv``: reads, writes and compare-and-set operations on single keys, checked for linearizability."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from random import Random
from typing import ClassVar, Final

from outlast._internal.base.clock import now_ns
from outlast._internal.drill.workloads.base import Invocation, Options, Txn
from outlast._internal.drill.workloads.parameters import Parameter, small_int
from outlast._internal.drill.workloads.routed import RoutedWorkload
from outlast._internal.results.history.op import NONE

VALUES: Final = 5
"""The number of distinct values. It is small, so that a compare-and-set often finds the expected value."""

_NS_PER_MS: Final = 1_000_000


@dataclass(frozen=True, slots=True)
class KvWorkload(RoutedWorkload):
    """Operates on a sliding window of keys, as the ``register`` workload does on tables.

    Every ``key_ms``, a new key replaces the oldest. That keeps each key's history short, and the
    linearizability search fast.
    """

    name: ClassVar[str] = "kv"
    example_cluster = "etcd"
    route: ClassVar[str] = "kv-primary"
    parameters: ClassVar[tuple[Parameter, ...]] = (
        small_int("keys", 3, "number of keys in use at any time", minimum=1),
        small_int(
            "key_ms", 1000, "interval at which a new key replaces an old one, in milliseconds", minimum=1
        ),
    )
    checkers: ClassVar[tuple[str, ...]] = ("cas_register",)
    read_function: ClassVar[str] = "read"

    def ignores_isolation_level(self) -> bool:
        return True

    def generator(self, process: int, rng: Random, options: Options) -> Iterator[Invocation]:
        """Yield reads, writes and compare-and-set operations with equal probability, unless ``reads_only`` is set."""
        keys, period_ns = options.params["keys"], options.params["key_ms"] * _NS_PER_MS
        while True:
            key = max(0, now_ns() - options.epoch_ns) // max(1, period_ns) + rng.randrange(max(1, keys))
            choice = 0 if options.reads_only else rng.randrange(3)
            if choice == 0:
                yield Invocation(NONE, [], key, Txn("read", ()))
            elif choice == 1:
                yield Invocation(rng.randrange(VALUES), [], key, Txn("write", ()))
            else:
                payload = f"[{rng.randrange(VALUES)},{rng.randrange(VALUES)}]"
                yield Invocation(NONE, [], key, Txn("cas", (), payload))
