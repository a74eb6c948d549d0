"""Which failures of the list an assessment runs, and which of them the user accepts."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from outlast.config import ClusterSpec
from outlast.config.document import did_you_mean
from outlast.errors import ConfigError
from outlast.experiments.assess._place import AssessedPlace
from outlast.systems.assessment import FailureMode
from outlast.systems.registry import system

_last_listed: list[tuple[ClusterSpec, Sequence[FailureMode]]] = []


@dataclass(frozen=True, slots=True, kw_only=True)
class FailureSelection:
    """Names of failures.

    Attributes:
        only: The failures to run, or () for all. Leaving one out rules out a pass.
        accepted: The failures that run, but neither fail the assessment nor call for a fix.
        skipped: The failures to leave out. That rules out a pass.
        not_allowed: The optional failures that the place does not run. That rules out a pass, but not a verified fix.
    """

    only: tuple[str, ...] = ()
    accepted: tuple[str, ...] = ()
    skipped: tuple[str, ...] = ()
    not_allowed: tuple[str, ...] = ()

    @property
    def is_shortened(self) -> bool:
        """Whether a fix may miss failures, including those that only the changed cluster has."""
        return bool(self.only or self.skipped)

    def selects(self, name: str) -> bool:
        """Return whether ``only`` lets a failure run."""
        return not self.only or name in self.only

    def check_names(self, failures: Sequence[FailureMode]) -> None:
        """Raise ConfigError if a selected or accepted failure is not on the list, provided that there is one."""
        known = [failure.drill.name for failure in failures]
        for option, names in (("--only", self.only), ("--accept", self.accepted)):
            for name in names:
                if known and name not in known:
                    raise ConfigError(
                        f"this cluster's list has no failure named {name!r}",
                        key=option,
                        hint=f"{did_you_mean(name, known)} (--dry-run prints the list)",
                    )
        for name in self.accepted:
            if not self.selects(name):
                raise ConfigError(
                    f"{name} would not run, because --only leaves it out",
                    key="--accept",
                    hint="add it to --only, or remove it from --accept",
                )


def failure_names(values: object, option: str) -> tuple[str, ...]:
    """Return the distinct names in a string or in several, each separated by commas. Raises ConfigError."""
    if values is None:
        return ()
    texts = values if isinstance(values, Iterable) and not isinstance(values, str) else [values]
    names: list[str] = []
    for text in texts:
        if not isinstance(text, str):
            raise ConfigError(f"expected the name of a failure, got {text!r}", key=option)
        names += [name.strip() for name in text.split(",")]
    if "" in names:
        raise ConfigError("the name of a failure is empty", key=option, hint="--dry-run lists the names")
    return tuple(dict.fromkeys(names))


def failures_of(spec: ClusterSpec, place: AssessedPlace | None = None) -> Sequence[FailureMode]:
    """Return a cluster's failures. The last answer is kept, because listing them is slow."""
    if place is not None:
        return [failure for failure in place.failures(spec) if isinstance(failure, FailureMode)]
    if not _last_listed or _last_listed[0][0] is not spec:
        _last_listed[:] = [(spec, system(spec.system).failures(spec))]
    return _last_listed[0][1]
