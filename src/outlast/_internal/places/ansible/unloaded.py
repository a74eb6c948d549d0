"""Finds a file of the project that holds the variables which Ansible calls undefined."""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from outlast._internal.base.config.user_files import read_bounded
from outlast._internal.base.errors import ConfigError
from outlast._internal.places.ansible.playbook import Playbook
from outlast._internal.places.ansible.project import project_root

_BYTES_MAX: Final = 1 << 20
_DEFINITION: Final = re.compile(r"(?m)^(\w+):(?!\s*!vault)")
_LOADS_VARIABLES: Final = re.compile(r"\b(include_vars|vars_files)\b")
_NOT_FOR_ALL_HOSTS: Final = frozenset(("roles", "host_vars", "defaults", "molecule", "tests"))


@dataclass(frozen=True, slots=True)
class UnloadedFile:
    """A file of variables, and the undefined variables that it sets."""

    path: str
    names: frozenset[str]

    @property
    def option(self) -> str:
        return f"-e {shlex.quote(f'@{self.path}')}"

    @property
    def explanation(self) -> str:
        what = min(self.names) if len(self.names) == 1 else f"{len(self.names)} of these variables"
        return (
            f"{self.path} sets {what}, but Ansible does not load it for these hosts, "
            "so a real run would fail too unless you pass that file"
        )


def find_unloaded(playbook: Playbook, undefined: Collection[str]) -> UnloadedFile | None:
    """Return the file that sets the most of some undefined variables, or None if no file sets any."""
    root = project_root(playbook)
    texts = dict(_yaml_texts(root))
    # A task may choose its file by a fact that is different on the real hosts.
    tasks_load_files = any(map(_LOADS_VARIABLES.search, texts.values()))
    found = []
    for path, text in texts.items():
        directories = path.relative_to(root).parts[:-1]
        if _NOT_FOR_ALL_HOSTS.intersection(directories) or (
            tasks_load_files and "group_vars" not in directories
        ):
            continue
        if names := frozenset(_DEFINITION.findall(text)).intersection(undefined):
            found.append(UnloadedFile(os.path.relpath(path), names))
    return max(found, key=lambda file: len(file.names), default=None)


def _yaml_texts(root: Path) -> Iterator[tuple[Path, str]]:
    for directory, below, names in os.walk(root):
        below[:] = [] if "pyvenv.cfg" in names else sorted(name for name in below if not name.startswith("."))
        for path in (Path(directory, name) for name in sorted(names)):
            is_yaml = path.suffix in (".yml", ".yaml") or (
                path.parent.name == "group_vars" and not path.suffix
            )
            if not is_yaml or path.is_symlink() or not path.is_file():
                continue
            try:
                yield path, read_bounded(path, _BYTES_MAX).decode(errors="replace")
            except ConfigError:
                continue
