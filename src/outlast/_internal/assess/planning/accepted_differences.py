"""Refuses a name in ``--accept`` that no difference of this cluster can have."""

from __future__ import annotations

from collections.abc import Collection
from difflib import get_close_matches
from typing import Final

from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.lab_differences import COPY_NETWORK, FAILING_ARCHIVER, OPERATOR_NAME, name_of

_TYPO_SIMILARITY: Final = 0.9
_SUGGESTION_SIMILARITY: Final = 0.7


def check_accepted_differences(names: Collection[str], spec: ClusterSpec, *, is_lab: bool) -> None:
    """Raise ConfigError for a name that is neither a difference of `spec`, nor one that a run may reveal.

    Args:
        is_lab: Whether the cluster will run in a lab, as opposed to a place where it is already running.
    """
    listed = {difference.name for difference in spec.differences}
    possible = {*listed, OPERATOR_NAME, name_of(FAILING_ARCHIVER), name_of(COPY_NETWORK)}
    unknown = [name for name in names if name not in possible]
    if unknown and is_lab and spec.traits.runs_user_files:
        # This is imported only when needed, because it is slow to load.
        from outlast._internal.places.as_written.startup.late_names import LateNames

        late = LateNames(spec)
        possible |= late.exact
        unknown = [
            name
            for name in unknown
            if name not in possible
            and (_nearest(name, listed, _TYPO_SIMILARITY) or not late.may_be_computed(name))
        ]
    for name in unknown:
        nearest = _nearest(name, listed, _TYPO_SIMILARITY) or _nearest(name, possible, _SUGGESTION_SIMILARITY)
        hint = f"did you mean {nearest!r}?" if nearest else "--dry-run prints the names in brackets"
        raise ConfigError(f"this cluster has no difference named {name!r}", key="--accept", hint=hint)


def _nearest(name: str, names: Collection[str], similarity: float) -> str:
    return "".join(get_close_matches(name, names, n=1, cutoff=similarity))
