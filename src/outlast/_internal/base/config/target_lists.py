"""Lists of targets for one fault. A list is stored as a comma-separated string, the form that ``--on`` accepts."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from outlast._internal.base.errors import ConfigError

DRAWN: Final = ("sync-standby", "one-standby", "dcs-member", "watchdog-standby")
"""Targets that pick one host from several candidates. In a list, each picks a host that is not yet selected."""


def split_targets(on: str) -> tuple[str, ...]:
    """Split a comma-separated list into targets, in the order of resolution: the ``DRAWN`` targets come last.

    Raises ConfigError for an empty target, for a repeated target that is not in ``DRAWN``, and for a ``link:``
    target that is combined with other targets.
    """
    targets = [target.strip() for target in on.split(",")]
    for place, target in enumerate(targets):
        if not target:
            raise ConfigError(
                "the target is empty",
                key="on",
                hint="specify a node name, or a target such as primary or one-standby",
            )
        if target in targets[:place] and target not in DRAWN:
            raise ConfigError(f"{target} is listed twice", key="on", hint="remove the duplicate")
        if target.startswith("link:") and len(targets) > 1:
            raise ConfigError(
                f"{target} cannot be combined with other targets",
                key="on",
                hint="use a separate timeline entry for it",
            )
    return tuple(sorted(targets, key=lambda target: DRAWN.index(target) if target in DRAWN else -1))


def join_targets(on: str | Sequence[str]) -> str:
    """Return one target or a list as a comma-separated string. Raises ConfigError as ``split_targets`` does."""
    text = on if isinstance(on, str) else ",".join(on)
    split_targets(text)
    return text
