"""How a history represents the rows and operations of the ``soak-writer`` workload. Its checker uses this too."""

from __future__ import annotations

from typing import Final

BATCH_ROWS: Final = 10

INSERT: Final = "soak-writer"
"""The name under which a history records an insert.

An insert's value is the row's number, and its payload is ``[id, fixed hash, state hash]``. The fixed hash covers
the columns that never change, and the state hash covers those that an update changes.
"""

UPDATE: Final = "soak-update"
"""The name under which a history records an update.

An update's payload is ``[[id, number, fixed hash, old state hash, new state hash], …]``.
"""

UPDATE_ROWS: Final = 5
"""The maximum number of rows that one update changes."""

ROWS: Final = "/rows"
"""The workload's name plus this suffix is the key of the full rows that are read back after a run."""

ROW_FIELDS: Final = ("id", "number", "fixed", "state", "updated_us")
"""The fields that are read back for each row after a run. All rows' fields are concatenated in one flat array.

``updated_us`` is the update time in µs since 1970 for a row of type UPDATE, 0 for INSERT, and -1 otherwise.
"""


def row_name(number: int) -> str:
    """Return the ``test_value`` of a row."""
    return f"write_batch_{number // BATCH_ROWS}-row_{number % BATCH_ROWS}"
