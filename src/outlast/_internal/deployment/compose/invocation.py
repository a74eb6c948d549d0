"""Builds the Compose commands that reports print, from the way in which the user selected the project.

A command that lacks one of a project's files recreates a container without that file's volumes. One that lacks the
project's name starts a second container on the same mounted directories.
"""

from __future__ import annotations

import contextlib
import os
import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from outlast._internal.base.secrets import redacted_command

DEFAULT_NAMES: Final = ("compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml")
"""The files that Compose looks for, in its order."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ComposeInvocation:
    """The directory and the options with which Compose finds a project. Compose chooses whatever is left empty.

    Attributes:
        directory: Where the command runs. Relative paths and ``$PWD`` depend on it.
        disables_env_file: The value of ``COMPOSE_DISABLE_ENV_FILE``, for which Compose has no option.
    """

    directory: Path
    files: tuple[Path, ...] = ()
    name: str = ""
    env_files: tuple[Path, ...] = ()
    profiles: tuple[str, ...] = ()
    project_directory: Path | None = None
    disables_env_file: str = ""
    program: tuple[str, ...] = ("docker", "compose")

    @classmethod
    def of_user(cls, files: Sequence[Path]) -> ComposeInvocation:
        """Return the invocation for `files` in this process's directory, with its ``COMPOSE_`` variables."""
        directory = _shell_directory()
        return cls(
            directory=directory,
            files=tuple(directory / file for file in files),
            name=os.environ.get("COMPOSE_PROJECT_NAME", ""),
            env_files=tuple(directory / file for file in _listed_in("COMPOSE_ENV_FILES")),
            profiles=_listed_in("COMPOSE_PROFILES"),
            disables_env_file=os.environ.get("COMPOSE_DISABLE_ENV_FILE", ""),
        )

    def argv(self) -> list[str]:
        """Return the program and its options, to be run in ``directory``."""
        argv = list(self.program)
        if self.name:
            argv += ["-p", self.name]
        if self.project_directory:
            argv += ["--project-directory", self._shortened(self.project_directory)]
        for file in self.files:
            argv += ["-f", self._shortened(file)]
        for file in self.env_files:
            argv += ["--env-file", self._shortened(file)]
        for profile in self.profiles:
            argv += ["--profile", profile]
        return argv

    def command(self, *arguments: str) -> str:
        """Return a shell command that works in any directory, and without the ``COMPOSE_`` variables."""
        argv = self.argv()
        if self.disables_env_file:
            argv.insert(0, f"COMPOSE_DISABLE_ENV_FILE={self.disables_env_file}")
        return f"cd {shlex.quote(str(self.directory))} && {shlex.join(argv)} {redacted_command(arguments)}"

    def _shortened(self, path: Path) -> str:
        return str(path.relative_to(self.directory) if path.is_relative_to(self.directory) else path)


def _listed_in(variable: str) -> tuple[str, ...]:
    return tuple(entry.strip() for entry in os.environ.get(variable, "").split(",") if entry.strip())


def _shell_directory() -> Path:
    """Return the working directory without resolving its links, because Compose names a project after the link."""
    stated = Path(os.environ.get("PWD", ""))
    with contextlib.suppress(OSError):
        if stated.is_absolute() and stated.samefile("."):
            return stated
    return Path.cwd()
