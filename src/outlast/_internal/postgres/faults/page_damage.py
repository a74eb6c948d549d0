"""Faults that corrupt a page on disk, by flipping one bit or by zeroing its second half.

Only the file changes. The server's cached copy stays intact. Data checksums detect a damaged data page when the server
rereads it from disk, unless the server has overwritten the page first. Source: PostgreSQL manual, "Data
Checksums".
"""

from __future__ import annotations

import random
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError, HostError
from outlast._internal.drill.faults.base import Effect, End, Fault, Injection, Mechanism, Param, of_target
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.postgres.faults.sql_fault import SqlFault, one_row, rows
from outlast._internal.results.history.history import Ending

PAGE_BYTES: Final = 8192
HEADER_BYTES: Final = 24
ROW_END_BYTES: Final = 8
"""The number of bytes at the end of a table's page in which a bit may be flipped.

Rows fill a page from its end, so these bytes hold the end of the page's first row, with any padding.
"""
_TABLE: Final = f"""
SELECT relid::regclass::text, pg_relation_filepath(relid) FROM pg_stat_user_tables
WHERE pg_relation_size(relid) > {PAGE_BYTES} AND schemaname !~ '^pg_temp_'
ORDER BY pg_relation_size(relid) DESC, relname LIMIT 1
"""
_DATA: Final = "SELECT pg_relation_filepath('pg_catalog.pg_depend')"
_WAL: Final = """
SELECT 'pg_wal/' || name FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$' ORDER BY modification DESC, name DESC LIMIT 1
"""


class PageDamage(SqlFault):
    """Corrupts a page directly in its file. The fault has taken effect when the file contains the corrupted page."""

    mechanism = Mechanism.FILE
    params = (
        Param(
            "file",
            "data",
            "",
            "page to corrupt: data (a system catalog page), table (the first row of the largest table) or wal (a "
            "page of the newest segment)",
        ),
    )
    on = "one-standby"

    def __init__(self, name: str, about: str, *, torn: bool) -> None:
        self.name = name
        self.about = about
        self._torn = torn

    def check_params(self, params: Mapping[str, JSON]) -> None:
        if params["file"] not in ("data", "table", "wal"):
            raise ConfigError(f"file must be data, table or wal, got {params['file']!r}")

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Choose a page, and compute its corrupted contents."""
        chosen: dict[str, JSON] = {}
        for target in targets:
            is_table = params["file"] == "table"
            if is_table:
                name = await _settled_table(cluster, target)
            else:
                (name,) = await one_row(cluster, target, _DATA if params["file"] == "data" else _WAL)
            path = cluster.lab.hosts[target].folder / "data" / name
            place, before = _some_page(path, rng, first=is_table)
            damaged = bytearray(before)
            if self._torn:
                damaged[PAGE_BYTES // 2 :] = bytes(PAGE_BYTES // 2)
            else:
                start = PAGE_BYTES - ROW_END_BYTES if is_table else HEADER_BYTES
                bit = rng.randrange(start * 8, PAGE_BYTES * 8)
                damaged[bit // 8] ^= 1 << bit % 8
            chosen[target] = {"path": str(path), "at": place, "before": before.hex(), "after": damaged.hex()}
        return Injection(self.name, targets, params, {"pages": chosen})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        for target in injection.targets:
            page = _page(injection, target)
            _write(page, "after")

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        damaged = []
        for target in injection.targets:
            page = _page(injection, target)
            damaged.append(f"{target}: {Path(page['path']).name} at byte {page['at']}")
            if _read(page) != bytes.fromhex(page["after"]):
                return Effect(False, f"{damaged[-1]} is not corrupted")
        return Effect(True, f"corrupted on disk: {'; '.join(damaged)}")

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Detect that the server has overwritten the page."""
        effect = await self.effective(cluster, injection)
        return (
            End(Ending.RECOVERED, f"{injection.targets[0]} has overwritten the page")
            if effect.bit is False
            else None
        )

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Restore the original page, unless the server has overwritten it or the file no longer exists."""
        for target in injection.targets:
            page = _page(injection, target)
            if _read(page) == bytes.fromhex(page["after"]):
                _write(page, "before")


async def _settled_table(cluster: Cluster, target: str) -> str:
    """Return the file of the application's largest table, after trying to flush its first page.

    If the server wrote that page again, the write would undo the corruption. Inserts should not cause that: the
    page is full, a read has set its hint bits, and on a primary, the checkpoint has flushed it. Raises HostError.
    """
    database = cluster.spec.database
    found = await rows(cluster, target, _TABLE, database=database)
    if not found:
        raise HostError(f"{target}: no table in database {database} has a full page yet")
    table, file = found[0]
    await rows(cluster, target, f"SELECT FROM {table} WHERE ctid < '(1,0)'", database=database)
    await rows(cluster, target, "CHECKPOINT")
    return str(file)


def _some_page(path: Path, rng: random.Random, *, first: bool) -> tuple[int, bytes]:
    """Return the offset and contents of a page that has data in its second half.

    The page is chosen at random. With ``first``, it is the first such page.
    """
    try:
        with path.open("rb") as file:
            pages = path.stat().st_size // PAGE_BYTES
            for number in range(pages) if first else rng.sample(range(pages), pages):
                file.seek(number * PAGE_BYTES)
                page = file.read(PAGE_BYTES)
                if any(page[PAGE_BYTES // 2 :]):
                    return number * PAGE_BYTES, page
    except OSError as error:
        raise HostError(f"cannot read {path}: {error.strerror}") from error
    raise HostError(f"cannot corrupt {path}: none of its pages has data in the second half")


def _page(injection: Injection, target: str) -> dict[str, str]:
    page = of_target(injection, "pages", target)
    assert isinstance(page, Mapping)
    return {key: str(value) for key, value in page.items()}


def _read(page: Mapping[str, str]) -> bytes:
    try:
        with Path(page["path"]).open("rb") as file:
            file.seek(int(page["at"]))
            return file.read(PAGE_BYTES)
    except OSError:
        return b""


def _write(page: Mapping[str, str], key: str) -> None:
    try:
        with Path(page["path"]).open("r+b") as file:
            file.seek(int(page["at"]))
            file.write(bytes.fromhex(page[key]))
    except OSError as error:
        raise HostError(f"cannot write {page['path']}: {error.strerror}") from error


FAULTS: Final[tuple[Fault, ...]] = (
    PageDamage("bit_flip", "flip one bit in a data or WAL page on disk", torn=False),
    PageDamage("torn_page", "simulate a torn write by losing the second half of a page on disk", torn=True),
)
