"""What a docker-compose.yml refers to: files it includes, its .env, env_file, and the Dockerfile of a build."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from pydantic import JsonValue

from outlast.config.document import Document, read_text
from outlast.config.formats.env import parse_env
from outlast.config.importers.base import At, Source, is_secret
from outlast.errors import ConfigError

_VARIABLE: Final = re.compile(r"\$\{(?P<name>\w+)(?::?[-?+](?P<default>[^}]*))?\}|\$(?P<bare>\w+)")
_BASE_IMAGE: Final = re.compile(r"^FROM\s+(?:--\S+\s+)*(\S+)", re.MULTILINE | re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class ComposeFile:
    """A compose file, read. variables: of the .env beside it, which Compose fills in."""

    document: Document
    folder: Path
    variables: Mapping[str, str]

    @classmethod
    def read(cls, source: Source) -> ComposeFile:
        """Return a file with its variables; a password is none of them. Raises ConfigError for what is no YAML."""
        folder = Path(source.file).parent
        beside = read_variables(folder / ".env")
        variables = {key: value for key, (value, _) in beside.items() if not is_secret(key)}
        return cls(source.yaml(), folder, variables)

    def filled(self, text: object) -> str:
        """Return a text with its variables filled in; one without value or default is empty."""

        def value(match: re.Match[str]) -> str:
            return self.variables.get(match["name"] or match["bare"]) or match["default"] or ""

        return _VARIABLE.sub(value, "" if text is None else str(text))

    def included(self) -> Iterator[Path]:
        """Yield the files that its ``include`` names and that are there."""
        entries = self.document.data.get("include")
        for entry in entries if isinstance(entries, list) else ():
            paths = entry.get("path") if isinstance(entry, dict) else entry
            for path in paths if isinstance(paths, list) else [paths]:
                file = self.folder / self.filled(path)
                if path and file.is_file():
                    yield file

    def env_files(self, service: Mapping[str, JsonValue]) -> Iterator[tuple[At, str]]:
        """Yield each variable of a service's ``env_file``, as the place that sets it and its value."""
        entries = service.get("env_file")
        for entry in entries if isinstance(entries, list) else [entries]:
            path = entry.get("path") if isinstance(entry, dict) else entry
            if path:
                file = self.folder / self.filled(path)
                for key, (value, line) in read_variables(file).items():
                    yield At(str(file), line, key), self.filled(value)

    def built_from(self, service: Mapping[str, JsonValue]) -> str:
        """Return what tells what a service's ``build`` makes: its folder, its Dockerfile's name and base image."""
        build = service.get("build")
        entry: Mapping[str, JsonValue] = build if isinstance(build, dict) else {"context": build}
        context, name = self.filled(entry.get("context")), self.filled(entry.get("dockerfile"))
        if not context:
            return ""
        file = self.folder / context / (name or "Dockerfile")
        images = _BASE_IMAGE.findall(read_text(file)) if file.is_file() else []
        return " ".join([*images[-1:], name, Path(context).name])


def read_files(source: Source) -> Iterator[tuple[Source, ComposeFile]]:
    """Yield a compose file and all that it includes, each once. Raises ConfigError naming the file."""
    waiting, seen = [source], {Path(source.file).resolve()}
    while waiting:
        here = waiting.pop(0)
        file = ComposeFile.read(here)
        yield here, file
        for path in file.included():
            if path.resolve() not in seen:
                seen.add(path.resolve())
                waiting.append(Source.read(str(path)))


def read_variables(file: Path) -> dict[str, tuple[str, int]]:
    """Return the variables of an env file with their lines; {} when there is none. What Compose would not read, and
    what is not an assignment, is passed over: the file is not the one that is imported."""
    if not file.is_file():
        return {}
    variables: dict[str, tuple[str, int]] = {}
    for number, line in enumerate(read_text(file).splitlines(), start=1):
        try:
            variables |= {key: (value, number) for key, (value, _) in parse_env(line, file="").items()}
        except ConfigError:
            continue
    return variables
