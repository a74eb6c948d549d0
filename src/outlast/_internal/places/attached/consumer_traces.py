"""Remembers the logical consumers that come and go during a run, which the ``write_guard`` cannot always stop.

A publication leaves evidence: the statistics count the rows that its catalogs gain and lose. A dropped slot leaves
none in the catalogs or the statistics, so only a sample can show it.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any, Final

from outlast._internal.places.attached.spec import LOAD_NAME

SAMPLE_EVERY_S: Final = 0.05

SLOTS: Final = """
SELECT CASE plugin WHEN 'pgoutput' THEN 'pgoutput slot' ELSE 'slot' END, format('%s (%s)', slot_name, plugin)
FROM pg_replication_slots WHERE database = current_database() AND plugin <> ''
"""
_CATALOGS: Final = """
pg_class WHERE relnamespace = 'pg_catalog'::regnamespace
  AND relname IN ('pg_publication', 'pg_publication_rel', 'pg_publication_namespace')
"""
# This runs often, so it avoids pg_publication_tables, which lists every published table.
SAMPLE: Final = f"""
{SLOTS}
UNION ALL
SELECT 'published', '' WHERE EXISTS (SELECT FROM pg_publication WHERE puballtables)
  OR EXISTS (SELECT FROM pg_publication_rel JOIN pg_class ON pg_class.oid = prrelid
    WHERE relnamespace = to_regnamespace('{LOAD_NAME}'))
  OR EXISTS (SELECT FROM pg_depend WHERE refclassid = 'pg_namespace'::regclass
    AND refobjid = to_regnamespace('{LOAD_NAME}') AND classid = to_regclass('pg_catalog.pg_publication_namespace'))
UNION ALL
SELECT 'inserted', sum(pg_stat_get_tuples_inserted(oid))::text FROM {_CATALOGS}
UNION ALL
SELECT 'deleted', sum(pg_stat_get_tuples_deleted(oid))::text FROM {_CATALOGS}
"""
_COUNTERS: Final = frozenset({"inserted", "deleted"})


@dataclass(slots=True)
class ConsumerTraces:
    """What the samples have shown since the workload's schema was created.

    Attributes:
        listeners: The kind and the name of each slot and publication.
    """

    listeners: set[tuple[str, str]] = field(default_factory=set)
    _counts: dict[tuple[str, str], int] = field(default_factory=dict)
    _risen_counters: set[str] = field(default_factory=set)

    def add(self, node: str, rows: Iterable[tuple[Any, ...]], *, emits_messages: bool) -> None:
        """Record a node's rows of ``SAMPLE``.

        Args:
            emits_messages: Whether the workload writes logical messages, which pgoutput sends without a publication.
        """
        for kind, value in rows:
            if kind in _COUNTERS:
                self._count(node, kind, int(value))
            elif kind != "pgoutput slot" or emits_messages:
                self.listeners.add((kind, value))
        if self._risen_counters == _COUNTERS:
            self.listeners.add(("unknown publication", ""))

    def _count(self, node: str, counter: str, count: int) -> None:
        # Compare with the previous sample rather than the first, because a crash resets the statistics.
        if count > self._counts.get((node, counter), count):
            self._risen_counters.add(counter)
        self._counts[node, counter] = count
