"""Finds the secrets in a project's .env files.

A program may load such a file by itself and print a value without its name. The secrets are therefore hidden whether or
not Outlast passes them to the program.
"""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Iterator
from itertools import islice
from pathlib import Path
from typing import Final

from outlast._internal.base.config.document import BYTES_MAX
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.secrets import secrets_in, values
from outlast._internal.base.secrets.hiding import StatedSecret, is_hidden_anywhere, is_log_word
from outlast._internal.base.secrets.names import NameKind, name_kind
from outlast._internal.postgres.application.env_files import (
    SIZE_LIMIT,
    assignments_in,
    read_env_file,
    text_of,
)
from outlast._internal.postgres.application.settings import ProgramSettings

_ENV_FILE: Final = re.compile(r"\.env([._-].*)?|.+\.env|\.envrc|\.flaskenv")
_ENV_DIRECTORY: Final = re.compile(r"\.envs?")
"""Matches a directory in which a file of any name holds variables."""
_SKIPPED_DIRECTORY: Final = re.compile(r"\..*|node_modules|__pycache__|vendor")
_DEPTH_MAX: Final = 3
_DIRECTORIES_MAX: Final = 2000
_LOADED_BY_COMMAND: Final = re.compile(
    r"""(?:--env[-_]?file[\w-]*|\bdotenvx?(?: run)? -[ef]|\bsource|(?:^| )\.)[= ]+["']?([^\s"';&|]+)"""
)
_PIECE_CHARS_MIN: Final = 8


def secrets_of_env_files(settings: ProgramSettings) -> list[str]:
    """Return the secrets that logs must hide, in ``env_file`` and in the files that the program may load."""
    secrets: list[str] = []
    ordinary_words = set(re.findall(r"\w+", " ".join(word for argv in settings.commands for word in argv)))
    for path in _env_files(settings):
        for name, value in _variables(path):
            found = _secrets_of(name, value)
            secrets += found
            if not found:
                ordinary_words.add(value)
    hidden: list[str] = []
    for secret in dict.fromkeys(secrets):
        # To hide a password that is also the user's or the program's name would reveal it, and destroy the evidence.
        if is_hidden_anywhere(secret) or not (secret in ordinary_words or is_log_word(secret)):
            hidden.append(StatedSecret(secret))
    return hidden


def check_env_file_sizes(settings: ProgramSettings) -> None:
    """Raise ConfigError if a file that the program may load is too large to be searched for secrets."""
    for path in _env_files(settings):
        if path.stat().st_size > BYTES_MAX and _text(path):
            raise ConfigError(
                f"{path} is larger than {SIZE_LIMIT}, so Outlast cannot hide its secrets if your program prints them",
                key="workload.command.directory",
                hint="shorten the file, or rename it if your program does not load it",
            )


def _env_files(settings: ProgramSettings) -> list[Path]:
    directory = Path(os.path.abspath(settings.directory))  # noqa: PTH100 - pathlib would keep ".."
    paths = [directory / name for name in settings.env_file]
    for argv in settings.commands:
        paths += [directory / name for name in _LOADED_BY_COMMAND.findall(" ".join(argv))]
    paths += [parent / ".env" for parent in directory.parents]  # python-dotenv searches upwards
    paths += _below(directory)
    return list(filter(os.path.isfile, dict.fromkeys(paths)))


def _below(top: Path) -> Iterator[Path]:
    """Yield the paths in a directory, and in those nearest to it, that are named like files of variables."""
    pending = [top]
    for directory in islice(pending, _DIRECTORIES_MAX):
        parts = directory.relative_to(top).parts
        holds_variables = any(map(_ENV_DIRECTORY.fullmatch, parts))
        with contextlib.suppress(OSError), os.scandir(directory) as entries:
            if (directory / "pyvenv.cfg").exists() and parts:
                continue
            for entry in entries:
                if not entry.is_dir(follow_symlinks=False):
                    if holds_variables or _ENV_FILE.fullmatch(entry.name):
                        yield Path(entry.path)
                elif len(parts) < _DEPTH_MAX and (holds_variables or _is_searched(entry.name)):
                    pending.append(Path(entry.path))


def _is_searched(name: str) -> bool:
    return bool(_ENV_DIRECTORY.fullmatch(name)) or not _SKIPPED_DIRECTORY.fullmatch(name)


def _text(path: Path) -> str:
    text = text_of(path)
    return "" if "\0" in text else text


def _variables(path: Path) -> list[tuple[str, str]]:
    """Return each name with each value that a library may read for it, even if a later line replaces that."""
    text, variables = _text(path), []
    for assignment in assignments_in(text):
        variables.append((assignment.name, assignment.value))
    # The libraries disagree on escapes, on a # in a value, and on what follows an unclosed quote.
    for name, rest in re.findall(r"(?m)^[ \t]*(?:export[ \t]+)?([\w.-]+)[ \t]*[=:](.*)", text):
        uncommented = rest.partition("#")[0]
        variables += [(name, value.strip().strip("'\"`")) for value in (rest, uncommented)]
    with contextlib.suppress(ConfigError):
        variables += read_env_file(path, "", os.environ, {}).items()
    return list(dict.fromkeys(variables))


def _secrets_of(name: str, value: str) -> list[str]:
    found = secrets_in({name: value})
    if (
        name_kind(name) is not NameKind.PUBLIC
        and values.is_like_password(value)
        and not values.is_name(value)
    ):
        found.append(value)
    # A log is redacted line by line, and a key has several.
    lines = [line.strip() for secret in found if "\n" in secret for line in secret.splitlines()]
    found += [line for line in lines if len(line) >= _PIECE_CHARS_MIN]
    return [secret for secret in found if not (values.is_placeholder(secret) or values.is_ordinary(secret))]
