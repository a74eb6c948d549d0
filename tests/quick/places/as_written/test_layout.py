"""The clients' entry point is called the only one if they have no other way in."""

from __future__ import annotations

from typing import cast

import pytest

from outlast._internal.places.as_written.production.layout import layout_of
from outlast._internal.places.as_written.section import StackFacts

NAMES = {"db1": "192.0.2.11", "db2": "192.0.2.12", "vip": "192.0.2.100"}


@pytest.mark.parametrize(
    ("entry", "proxies", "expected"),
    [
        ("host=db1 port=5000", ["db1"], ("db1", "HAProxy")),
        ("host=192.0.2.12 port=5000", ["db1", "db2"], ("db2", "HAProxy")),
        ("host=db1,db2 port=5000,5000", ["db1", "db2"], (None, None)),
        ("host=vip port=5000", ["db1", "db2"], (None, None)),
        ("host=vip port=5000", ["db2"], ("db2", "HAProxy")),
        ("host=db1 port=6432", [], ("db1", "PgBouncer")),
        ("host=db1 port=5432", ["db1"], ("db1", "PostgreSQL")),
        ("host=db1,db2 port=5432,5432", ["db1"], (None, None)),
        ("host=vip port=5432", ["db1"], (None, None)),
    ],
)
def test_the_lone_entry_point_is_found(
    entry: str, proxies: list[str], expected: tuple[str | None, str | None]
) -> None:
    hosts = {
        name: {"member": name, "port": 5432, "units": {"pgbouncer": "pgbouncer"}} for name in ("db1", "db2")
    }
    for name in proxies:
        hosts[name]["units"] = {"pgbouncer": "pgbouncer", "haproxy": "haproxy"}
    layout = layout_of(cast("StackFacts", {"entry": entry, "hosts": hosts, "names": NAMES}))
    assert (layout.get("entry.host"), layout.get("entry.program")) == expected
