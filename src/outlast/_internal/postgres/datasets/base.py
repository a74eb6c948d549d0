"""The interface of a dataset: its tables, its fixed sample rows, and its generated rows."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final, Protocol

NULL: Final = "\\N"
_ESCAPES: Final = str.maketrans({"\\": "\\\\", "\t": "\\t", "\n": "\\n", "\r": "\\r"})


@dataclass(frozen=True, slots=True)
class RowBatch:
    """Rows of one table in COPY's text format. Columns that are not in ``columns`` get their defaults."""

    table: str
    columns: tuple[str, ...]
    data: bytes
    rows: int


class Dataset(Protocol):
    """A schema and its data. Stateless."""

    @property
    def name(self) -> str:
        """The dataset's name in a cluster spec."""
        ...

    @property
    def tables(self) -> tuple[str, ...]:
        """The dataset's tables, ordered so that each comes after the tables that it references."""
        ...

    @property
    def schema(self) -> tuple[str, ...]:
        """The statements that create the tables. They run before the rows are loaded."""
        ...

    @property
    def constraints(self) -> tuple[str, ...]:
        """The statements that add foreign keys and indexes, and advance sequences.

        They run after the rows are loaded, which is much faster.
        """
        ...

    def sample(self) -> Iterator[RowBatch]:
        """Yield the fixed sample rows, in the order of ``tables``."""
        ...

    def generated(self, rows: int, seed: int) -> Iterator[RowBatch]:
        """Yield a total of ``rows`` additional rows, in the order of ``tables``. The same seed gives the same rows.

        Raises ConfigError if the dataset cannot generate rows.
        """
        ...


def batch(table: str, columns: Sequence[str], rows: Iterable[Sequence[object]]) -> RowBatch:
    """Encode rows as a batch. None becomes NULL, and any other value is converted with ``str``."""
    lines = ["\t".join(map(_field, row)) for row in rows]
    return RowBatch(table, tuple(columns), "".join(f"{line}\n" for line in lines).encode(), len(lines))


def _field(value: object) -> str:
    return NULL if value is None else str(value).translate(_ESCAPES)
