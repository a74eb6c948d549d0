"""The base class of our option types, for every supported version of click."""

from __future__ import annotations

from typing import TYPE_CHECKING, Generic, TypeVar

import click

T = TypeVar("T")

if TYPE_CHECKING:
    ValueType = click.ParamType
else:

    class ValueType(click.ParamType, Generic[T]):
        """A ``click.ParamType`` that converts to T. click's own class takes a type argument only from 8.4 on."""
