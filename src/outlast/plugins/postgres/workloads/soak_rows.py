"""How the soak writer's rows and operations are represented in a history. Its checker shares these definitions."""

from __future__ import annotations

from typing import Final

BATCH_ROWS: Final = 10

INSERT: Final = "soak-writer"
"""The function name of an insert.

An insert's value is the row's number, and its payload is ``[id, fixed hash, state hash]``.
"""

UPDATE: Final = "soak-update"
"""The function name of an update.

An update's payload is ``[[id, number, fixed hash, old state hash, new state hash], …]``.
"""

UPDATE_ROWS: Final = 5
"""The maximum number of rows that one update changes."""

ROWS: Final = "/rows"
"""The suffix that, after a workload's name, forms the key of that workload's full rows in the final read."""

ROW_FIELDS: Final = ("id", "number", "fixed", "state", "updated_us")
"""The fields of each row in the final read, which stores them in one flat array.

``updated_us`` is the update time in µs since 1970 for a row of type UPDATE, 0 for INSERT, and -1 otherwise.
"""


def row_name(number: int) -> str:
    """Return the ``test_value`` of a row."""
    return f"write_batch_{number // BATCH_ROWS}-row_{number % BATCH_ROWS}"
