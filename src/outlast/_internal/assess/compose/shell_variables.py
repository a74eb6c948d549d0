"""Finds the variables that a Compose project takes from the user's shell.

Compose is the judge, because a variable can enter through an included file, an env file or a name without a value.
"""

from __future__ import annotations

import os
import tempfile
from collections.abc import Collection
from dataclasses import replace
from pathlib import Path
from typing import Final

from outlast._internal.assess.compose.isolation_keys import ComposeModel
from outlast._internal.assess.compose.project_commands import resolve
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.compose.invocation import ComposeInvocation

_IN_EVERY_SHELL: Final = frozenset({"HOME", "PATH", "PWD", "USER"})
_FOR_COMPOSE_ITSELF: Final = frozenset(
    {"DOCKER_CONFIG", "DOCKER_CONTEXT", "DOCKER_HOST", "COMPOSE_DISABLE_ENV_FILE"}
)


def shell_variables(invocation: ComposeInvocation, resolved: ComposeModel) -> set[str]:
    """Return the exported variables without which `invocation` does not give the project `resolved`."""
    exported = os.environ.keys() - _IN_EVERY_SHELL - _FOR_COMPOSE_ITSELF
    # Compose does not print the values of these, so leaving them out would change nothing.
    entries = [*resolved.get("secrets", {}).values(), *resolved.get("configs", {}).values()]
    unprinted = {entry.get("environment") for entry in entries}
    unused: set[str] = set()
    groups = [sorted(exported - unprinted)]
    while groups:
        group = groups.pop()
        if _resolved_without(invocation, unused.union(group)) == resolved:
            unused.update(group)
        elif half := len(group) // 2:
            groups += [group[:half], group[half:]]
    return exported - unused


def is_same_in_any_directory(invocation: ComposeInvocation) -> bool:
    """Return whether Compose can read the project, and reads the same one with another ``$PWD``."""
    here = _resolved_without(invocation, ())
    with tempfile.TemporaryDirectory() as directory:
        elsewhere = _resolved_without(replace(invocation, directory=Path(directory)), ())
    return here is not None and here == elsewhere


def _resolved_without(invocation: ComposeInvocation, variables: Collection[str]) -> ComposeModel | None:
    try:
        model, _unset = resolve(invocation, without=variables)
    except ConfigError:  # one of them is required
        return None
    return model
