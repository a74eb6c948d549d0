"""The result of one check of ``outlast doctor``."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass
from enum import StrEnum

from outlast._internal.lab.interfaces.base import Cluster, ClusterView


class CheckState(StrEnum):
    """The result of one of ``doctor``'s checks.

    ``ok`` means passed, ``note`` is a harmless remark, ``missing`` means that an optional part is not installed,
    ``bad`` is a problem, and ``unseen`` means that the check could not be performed.
    """

    OK = "ok"
    NOTE = "note"
    MISSING = "missing"
    BAD = "bad"
    UNSEEN = "unseen"


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """The outcome of one ``outlast doctor`` check.

    Attributes:
        check: The name of the check.
        state: The verdict of the check.
        said: What the check observed.
        remedy: How to fix the problem, preferably as a command, or None.
    """

    check: str
    state: CheckState
    said: str
    remedy: str | None = None


Problem = tuple[CheckState, str, str | None]
"""A diagnosis without the name of its check: the state, what was found, and the remedy."""

Examination = Callable[[Cluster, ClusterView], Awaitable[Sequence[Problem]]]
"""A read-only check of a running cluster. It returns the problems that it found, or an empty sequence."""

MachineCheck = Callable[[], list[Diagnosis]]
"""A check that this machine meets a requirement."""


def unseen(why: str, see: str) -> Problem:
    """Return a problem which reports that something could not be checked.

    Args:
        see: The name of the check that reports the underlying cause.
    """
    return CheckState.UNSEEN, f"not checked: {why}", f"see the '{see}' check"


def is_well(diagnoses: Iterable[Diagnosis]) -> bool:
    """Return whether no diagnosis is ``bad`` or ``unseen``. A check that could not run does not count as passed."""
    return all(diagnosis.state not in (CheckState.BAD, CheckState.UNSEEN) for diagnosis in diagnoses)
