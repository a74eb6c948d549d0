"""The SQL attributes that every workload had in release 0.2, even one that sent no SQL.

They are not in ``compat``, because ``Workload`` inherits them.
"""

from __future__ import annotations

from typing import Any, ClassVar


class _InheritedOr:
    """A default that gives way to the attribute of any other base class, even one that comes after ``Workload``."""

    def __init__(self, default: object) -> None:
        self._default = default

    def __set_name__(self, owner: type, name: str) -> None:
        self._name = name

    def __get__(self, instance: Any, owner: Any) -> Any:
        later_bases = super(SqlDefaults, owner if instance is None else instance)
        return getattr(later_bases, self._name, self._default)


class SqlDefaults:
    """The values for a workload without SQL. ``SqlWorkload`` describes the attributes."""

    setup: ClassVar[Any] = _InheritedOr(())
    statement: ClassVar[Any] = _InheritedOr("")
    tables: ClassVar[Any] = _InheritedOr(())
    values_sql: ClassVar[Any] = _InheritedOr("")


def declares(part: object, name: str) -> bool:
    """Return whether an object has an attribute from anywhere but ``SqlDefaults``."""
    if not isinstance(part, SqlDefaults):
        return hasattr(part, name)
    return any(name in vars(holder) for holder in (part, *type(part).__mro__) if holder is not SqlDefaults)
