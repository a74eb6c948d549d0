"""Values that the user's files do not determine, such as a variable or a part that an overlay may change."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Final, NoReturn

from outlast._internal.deployment.formats.settings import FileSetting


@dataclass(frozen=True, slots=True)
class UnknownCause:
    """Why a value is not known.

    Attributes:
        reason: The explanation for the report, such as "prod/kustomization.yaml may change the value".
        overlay: The directory that Kustomize can render to show the value, or "".
    """

    reason: str
    overlay: str = ""


VARIABLE: Final = UnknownCause("a variable or a template fills in the value")


class UnknownValueError(Exception):
    """Raised when a review rule uses a value that the files do not determine."""

    def __init__(self, at: FileSetting, cause: UnknownCause) -> None:
        super().__init__(at.key)
        self.at = at
        self.cause = cause


@dataclass(frozen=True, slots=True, eq=False)
class UnknownValue:
    """Stands for the value of ``at``. Comparing, converting or printing it raises UnknownValueError."""

    at: FileSetting

    def _refuse(self, *_: object) -> NoReturn:
        raise UnknownValueError(self.at, VARIABLE)

    __eq__ = __lt__ = __le__ = __gt__ = __ge__ = __hash__ = __bool__ = _refuse
    __str__ = __format__ = __int__ = __float__ = __len__ = __iter__ = _refuse


skipping_unknown: Final = suppress(UnknownValueError)
"""Ends a block at the first unknown value that the block uses."""


def as_unknown(setting: FileSetting) -> FileSetting:
    """Return a setting that is set, in the same place, but whose value cannot be used."""
    return replace(setting, value=UnknownValue(setting))


def is_known(setting: FileSetting) -> bool:
    """Return whether a setting's value can be used."""
    return not isinstance(setting.value, UnknownValue)
