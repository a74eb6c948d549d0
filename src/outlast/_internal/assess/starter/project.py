"""Guesses how a project's application starts, and what it needs."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from outlast._internal.postgres.application.env_files import assignments_in, text_of

_ENV_FILES: Final = (".env", ".env.local")
_ENV_TEMPLATES: Final = (".env.example", ".env.sample", ".env.dist")
_MANIFESTS: Final = (
    "requirements*.txt",
    "requirements/*.txt",
    "pyproject.toml",
    "Pipfile",
    "Gemfile",
    "go.mod",
)
_PROCESS: Final = re.compile(r"(?m)^([\w-]+):[ \t]*(\S.*?)\s*$")
_STATED_PORT: Final = re.compile(r"(?:--port[= ]|-p |(?:0\.0\.0\.0|127\.0\.0\.1|localhost|[ =]):)(\d{2,5})\b")
_WEB_FRAMEWORKS: Final = re.compile(
    r"express|fastify|koa|hono|next|nuxt|@nestjs/core|@hapi/hapi|@adonisjs/core"
)
_MIGRATION_SCRIPT: Final = re.compile(r"(db[:-])?(migrate|migrations?)([:-](up|run|deploy|latest))?")
_REDIS_CLIENTS: Final = re.compile(r"(?i)redis|\b(bull(mq)?|sidekiq)\b")
_LOCAL_REDIS: Final = "redis://localhost:6379"
_DATABASE_VARIABLE: Final = re.compile(r"\b(?:[A-Z]+_)*(?:DB|DATABASE|POSTGRES|POSTGRESQL|PG|SQL)_([A-Z]+)\b")
_OTHER_DATABASE: Final = re.compile(r"(^|_)(REDIS|MONGO|MYSQL|CACHE|TEST|SHADOW|REPLICA)_")
_LAB_VALUES: Final = {
    **dict.fromkeys(("HOST", "HOSTNAME", "SERVER"), "$OUTLAST_HOST"),
    "PORT": "$OUTLAST_PORT",
    **dict.fromkeys(("NAME", "DB", "DATABASE"), "$PGDATABASE"),
    **dict.fromkeys(("USER", "USERNAME"), "$PGUSER"),
    **dict.fromkeys(("PASSWORD", "PASS"), "$OUTLAST_PASSWORD"),
    **dict.fromkeys(("URL", "URI"), "$DATABASE_URL"),
}


@dataclass(frozen=True, slots=True)
class GuessedSetting:
    """A value for ``outlast.yaml``, and what suggests it."""

    value: object
    origin: str


@dataclass(slots=True)
class ProjectGuesses:
    """What a directory shows about its application.

    Attributes:
        settings: The guesses by their keys in ``outlast.yaml``.
        port: The port of its web server, or 0 if it seems to have none.
        env_template: The name of a sample .env file, if the project has only that.
    """

    settings: dict[str, GuessedSetting] = field(default_factory=dict)
    port: int = 0
    is_django: bool = False
    env_template: str = ""

    def add(self, key: str, value: object, origin: str) -> None:
        """Add a guess, unless it is empty or an earlier source has made one."""
        if value:
            self.settings.setdefault(key, GuessedSetting(value, origin))


def guess_project(directory: Path) -> ProjectGuesses:
    """Return the guesses. A Procfile states the most, so it comes first."""
    guesses = ProjectGuesses()
    package = _package_of(directory)
    _read_procfile(directory, guesses)
    _read_django(directory, guesses)
    _read_package(package, guesses)
    _read_environment(directory, package, guesses)
    return guesses


def _read_procfile(directory: Path, guesses: ProjectGuesses) -> None:
    commands = dict(_PROCESS.findall(text_of(directory / "Procfile")))
    guesses.add("setup", commands.pop("release", ""), "the release command of the Procfile")
    services = {name: commands.pop(name) for name in list(commands) if "redis-server" in commands[name]}
    guesses.add("sidecars", services, "the Procfile")
    if commands:
        main = "web" if "web" in commands else next(iter(commands))
        guesses.port = _port_in(commands[main], 8000) if main == "web" else 0
        guesses.add("argv", commands.pop(main), f"the {main} process of the Procfile")
        guesses.add("processes", commands, "the other processes of the Procfile")


def _read_django(directory: Path, guesses: ProjectGuesses) -> None:
    if not (directory / "manage.py").is_file():
        return
    pythons = [
        f"{name}/bin/python" for name in (".venv", "venv") if (directory / name / "bin/python").exists()
    ]
    python = pythons[0] if pythons else "python3"
    guesses.is_django = True
    guesses.port = guesses.port or 8000
    guesses.add("setup", f"{python} manage.py migrate", "manage.py; also create the user who logs in")
    origin = "manage.py; use production's server instead, because runserver reconnects for every request"
    guesses.add("argv", f"{python} manage.py runserver --noreload 8000", origin)


def _package_of(directory: Path) -> dict[str, dict[str, Any]]:
    """Return the sections of package.json, or {} if it cannot be read."""
    try:
        package = json.loads(text_of(directory / "package.json"))
    except (ValueError, RecursionError):
        return {}
    sections = package.items() if isinstance(package, dict) else ()
    return {name: section for name, section in sections if isinstance(section, dict)}


def _read_package(package: dict[str, dict[str, Any]], guesses: ProjectGuesses) -> None:
    scripts, dependencies = package.get("scripts", {}), package.get("dependencies", {})
    if "@prisma/client" in dependencies:
        guesses.add("setup", "npx --no-install prisma migrate deploy", "Prisma in package.json")
    for name in filter(_MIGRATION_SCRIPT.fullmatch, scripts):
        guesses.add("setup", f"npm run {name}", "the scripts of package.json")
    if "start" in scripts and "argv" not in guesses.settings:
        guesses.add(
            "argv", "npm start", "the scripts of package.json; build the project first if it needs that"
        )
        if any(map(_WEB_FRAMEWORKS.fullmatch, dependencies)):
            guesses.port = _port_in(str(scripts["start"]), 3000)


def _port_in(command: str, default: int) -> int:
    stated = _STATED_PORT.search(command)
    return int(stated[1]) if stated else default


def _read_environment(directory: Path, package: dict[str, dict[str, Any]], guesses: ProjectGuesses) -> None:
    """Point the project's own variables to the lab. No value of a .env file is copied, because it may be a secret."""
    files = [name for name in _ENV_FILES if (directory / name).is_file()]
    templates = [name for name in _ENV_TEMPLATES if (directory / name).is_file()]
    guesses.add("env_file", files if files[1:] else "".join(files), "the files in this directory")
    guesses.env_template = templates[0] if templates and not files else ""
    stated = _variables_in(directory, [*templates, *files])
    names = [*stated, *_variables_of_django(directory)] if guesses.is_django else list(stated)
    env = {**dict(_database_variables(names)), **dict(_service_urls(stated))}
    env.pop("DATABASE_URL", None)  # Outlast sets it
    if guesses.port:
        env["PORT"] = str(guesses.port)
    guesses.add("env", env, "the names that the project uses; these values override any other")
    if _uses_redis(directory, package, env):
        redis = {"redis": "redis-server --bind 127.0.0.1 --port 6379 --save ''"}
        guesses.add("sidecars", redis, "the project's use of Redis")


def _variables_in(directory: Path, file_names: list[str]) -> dict[str, str]:
    """Return the variables that these files set. A later file overrides an earlier one."""
    variables = {}
    for name in file_names:
        for assignment in assignments_in(text_of(directory / name)):
            if assignment.name:
                variables[assignment.name] = assignment.value
    return variables


def _uses_redis(directory: Path, package: dict[str, dict[str, Any]], env: dict[str, str]) -> bool:
    manifests = [text_of(path) for pattern in _MANIFESTS for path in directory.glob(pattern)]
    mentions = [*manifests, *package.get("dependencies", {}), *env.values()]
    return bool(_REDIS_CLIENTS.search(" ".join(mentions)))


def _variables_of_django(directory: Path) -> Iterator[str]:
    """Yield the quoted names in Django's settings that may be environment variables."""
    for pattern in ("settings.py", "*/settings.py", "*/settings/*.py"):
        for path in sorted(directory.glob(pattern)):
            yield from re.findall(r"""["']([A-Z][A-Z_]+)["']\s*[],)]""", text_of(path))


def _database_variables(names: list[str]) -> Iterator[tuple[str, str]]:
    for name in names:
        found = _DATABASE_VARIABLE.fullmatch(name)
        if found and found[1] in _LAB_VALUES and not _OTHER_DATABASE.search(name):
            yield name, _LAB_VALUES[found[1]]
        elif name == "REDIS_HOST":
            yield name, "localhost"


def _service_urls(stated: dict[str, str]) -> Iterator[tuple[str, str]]:
    for name, value in stated.items():
        if re.match(r"postgres(ql)?://", value) and not _OTHER_DATABASE.search(name):
            yield name, "$DATABASE_URL"
        elif re.match(r"rediss?://", value):
            number = re.search(r"/\d{1,2}$", value)
            yield name, _LOCAL_REDIS + (number[0] if number else "")
