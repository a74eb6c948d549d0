"""Replaces an Ansible playbook among the arguments of ``outlast assess`` with the hosts that it configures."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from outlast._internal.base.lab_differences import described
from outlast._internal.places.ansible.playbook import playbook_in


def rendered_sources(
    sources: tuple[str, ...],
    inventories: Sequence[str],
    extra_vars: Sequence[str],
    progress: Callable[[str], None],
    warn: Callable[[str], None] | None = None,
) -> tuple[str, ...]:
    """Return a playbook's directory of hosts, or else `sources`. Raises ConfigError or UnavailableError.

    Args:
        warn: Gets each decisive difference, if no plan is going to list them.
    """
    playbook = playbook_in(sources, inventories, extra_vars)
    if playbook is None:
        return sources
    # Imported here, so that a review of other files starts faster.
    from outlast._internal.places.ansible.rendering import render

    rendered = render(playbook, progress)
    directory = rendered.cache()
    progress(f"the rendered files are in {directory}")
    if warn:
        for line in described(rendered.stack.differences):
            warn(line)
    return (directory,)
