"""Collects the evidence of what a Compose service runs: its image, command, variables, files and scripts."""

# Use os.path: unlike pathlib, it does not raise an error for a user's path that is too long or unreadable.
# ruff: noqa: PTH113, PTH119
from __future__ import annotations

import os
import re
import shlex
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import cached_property
from pathlib import Path
from typing import Final, NamedTuple

from outlast._internal.base.config.importers.base import At, Source, shown
from outlast._internal.deployment.compose.compose_files import LoadedProject
from outlast._internal.deployment.compose.container_files import (
    CONFIGURATION,
    ContainerFile,
    copied_files,
    mounted_files,
)
from outlast._internal.deployment.compose.dockerfile import BuildStage, read_stage
from outlast._internal.deployment.compose.long_form import Tree, as_list, as_mapping
from outlast._internal.deployment.compose.shell import (
    embedded,
    expand,
    expand_script,
    here_documents,
    without_comments,
)
from outlast._internal.deployment.compose.variables import HIDDEN, Text, is_hidden, read_env_file

COPIES_MAX: Final = 64
_DATA: Final = re.compile(
    r"/var/lib/(postgres|pgsql)|/bitnami/postgresql$|/bitnami/postgresql/data|pgdata|pgroot"
)
_SCRIPT: Final = re.compile(r"[\w.-]+\.(?:sh|bash)\b|[\w.-]*entrypoint[\w.-]*")
_PASSED_ON: Final = re.compile(r'(?m)^([ \t]*exec[ \t]+\w[\w /.=-]{0,200} )"?\$(?:@|\{@\})"?[ \t]*$')
"""Matches an entrypoint line such as ``exec program "$@"``, which passes the container's command on as arguments."""


class ScriptMatch(NamedTuple):
    """A regular expression match in a script, with its location."""

    match: re.Match[str]
    at: At


class Container:
    """One service of a Compose project. Its files are read lazily."""

    def __init__(self, name: Text, service: Tree, project: LoadedProject) -> None:
        self.name, self.at = str(name), name.at
        self.service = service
        self.project = project
        self.image = self.text("image") or Text("", name.at)

    def text(self, key: str) -> Text | None:
        """Return a scalar of the service. Raises ConfigError for a list or a mapping."""
        value = self.service.get(key)
        if not isinstance(value, Text | None):
            raise self.place(key).error("must be a string")
        return value

    def place(self, key: str) -> At:
        """Return where a key of the service is written."""
        return next((own.at for own in self.service if own == key), self.at)

    @cached_property
    def build(self) -> Tree:
        """The service's ``build`` section, or that of another service that builds the same image."""
        services = map(as_mapping, self.project.model["services"].values())
        builders = [other for other in services if self.image and other.get("image") == self.image]
        return next(
            (as_mapping(other["build"]) for other in (self.service, *builders) if other.get("build")), {}
        )

    @cached_property
    def stage(self) -> BuildStage | None:
        """The build stage from the service's Dockerfile, or None if there is no Dockerfile to read."""
        return read_stage(self.build) if self.build else None

    @property
    def base_image(self) -> Text:
        """The image in the Dockerfile's ``FROM``, or the service's ``image`` if there is no Dockerfile."""
        return self.stage.base if self.stage else self.image

    @cached_property
    def repositories(self) -> list[str]:
        """The names of the service's image and base image, without registry and tag, such as ``bitnami/pgpool``."""
        names = [
            re.sub(r"(:[^/]*)?(@.*)?$", "", image.lower()) for image in (self.image, self.base_image) if image
        ]
        return list(
            dict.fromkeys(re.sub(r"^([^/]*[.:][^/]*/)?(docker/)?(library/)?", "", name) for name in names)
        )

    @cached_property
    def labels(self) -> str:
        """Names that hint at the container's purpose, joined by spaces. These are not Docker labels.

        They are the last path components of its images, Dockerfile, build stage and build context.
        """
        names = [*self.repositories, self.build.get("dockerfile"), self.build.get("target")]
        if self.build.get("context") and not Path(self.build["folder"]).resolve().is_relative_to(
            Path(self.build["context"]).resolve()
        ):
            names.append(self.build["context"])
        return " ".join(os.path.basename(str(name)).lower() for name in names if name)

    @cached_property
    def env(self) -> dict[str, Text]:
        """The container's environment variables.

        Passwords are masked or left out, except inside a ``with real_passwords()`` block.

        ``environment`` overrides ``env_file``, which overrides the Dockerfile.
        """
        found = dict(self.stage.env) if self.stage else {}
        from_files: dict[str, Text] = {}
        for entry in as_list(self.service.get("env_file")):
            if os.path.isfile(entry["path"]):
                known = {**from_files, **entry["variables"]}
                from_files |= read_env_file(Path(entry["path"]), known, raw=entry.get("format") == "raw")
        found |= from_files
        for key, value in as_mapping(self.service.get("environment")).items():
            found.pop(key, None)
            if isinstance(value, Text):
                found[str(key)] = Text(value, value.at, value.unset)
        return {key: Text(HIDDEN, value.at) if is_hidden(key) else value for key, value in found.items()}

    def variable(self, *names: str) -> Text | None:
        """Return the value of the first variable in `names` that is set and not empty, or None."""
        return next((self.env[name] for name in names if self.env.get(name)), None)

    @cached_property
    def hosts(self) -> set[str]:
        """The names and addresses by which other containers reach this one."""
        hosts = [self.name, self.text("hostname"), self.text("container_name")]
        for network in map(as_mapping, as_mapping(self.service.get("networks")).values()):
            hosts += [network.get("ipv4_address"), *as_list(network.get("aliases"))]
        for other in map(as_mapping, self.project.model["services"].values()):
            links = [str(link).partition(":") for link in as_list(other.get("links"))]
            hosts += [Text(alias, self.at) for name, _, alias in links if name == self.name]
        return {str(host) for host in hosts if host}

    def is_named_in(self, text: str) -> bool:
        """Return whether a text, such as a connection string, contains one of the container's host names."""
        return bool(
            self.hosts & set(re.findall(r"\w[\w.-]*", text) + re.findall(r"(?<![\w.-])\w[\w-]*(?=\.)", text))
        )

    @cached_property
    def copies(self) -> int:
        """The number of replicas that Compose starts. Raises ConfigError for an invalid number."""
        count = as_mapping(self.service.get("deploy")).get("replicas", self.service.get("scale"))
        if count is None:
            return 1
        if not (isinstance(count, Text) and re.fullmatch("[0-9]{1,3}", count) and int(count) <= COPIES_MAX):
            unset = ", ".join(getattr(count, "unset", ()))
            raise getattr(count, "at", self.at).error(
                f"must be a number from 0 to {COPIES_MAX}, got {shown(count) or 'nothing'}",
                hint=f"set {unset} in the environment or in .env" if unset else None,
            )
        return int(count)

    @cached_property
    def keeps_data(self) -> bool:
        """Whether a volume is mounted where PostgreSQL keeps its data."""
        data = self.env.get("PGDATA", "")
        targets = [
            target for target in as_mapping(self.service.get("volumes")) if not CONFIGURATION.search(target)
        ]
        return any(
            _DATA.search(target) or (target and f"{data}/".startswith(f"{target}/")) for target in targets
        )

    @cached_property
    def volumes(self) -> set[str]:
        """The named volumes and the directories that the container mounts."""
        mounts = as_mapping(self.service.get("volumes")).values()
        return {
            str(name)
            for mount in mounts
            for name in mount.values()
            if name and not CONFIGURATION.search(name)
        }

    @cached_property
    def files(self) -> list[ContainerFile]:
        """The container's configuration files and scripts. A mount or config replaces a copied file at its path."""
        found: list[ContainerFile] = []
        for origin, target in self.stage.copies if self.stage else ():
            found += copied_files(origin, target)
        for target, mount in as_mapping(self.service.get("volumes")).items():
            found += mounted_files(mount["path"], target) if "path" in mount else []
        for kind in ("configs", "secrets"):
            for target, name in as_mapping(self.service.get(kind)).items():
                if kind == "configs" or CONFIGURATION.search(target):
                    found.append(
                        self._config(
                            target, name, as_mapping(as_mapping(self.project.model.get(kind)).get(name))
                        )
                    )
        return list({file.target: file for file in found}.values())

    def _config(self, target: str, name: Text, config: Tree) -> ContainerFile:
        content, variable = config.get("content"), config.get("environment")
        if isinstance(variable, Text) and variable in self.project.variables:
            content = Text(self.project.variables[variable], variable.at)
        if isinstance(content, Text):
            return ContainerFile(target, content, is_inline=True)
        file = config.get("file")
        return ContainerFile(target, file if isinstance(file, Text) else Text("", name.at))

    @cached_property
    def own_command(self) -> list[Source]:
        """The ``entrypoint`` and ``command`` that are set in the Compose file."""
        parts = [as_list(self.service.get(key)) for key in ("entrypoint", "command")]
        return [
            _command_line(words, isinstance(self.service[key], list))
            for key, words in zip(("entrypoint", "command"), parts, strict=True)
            if any(isinstance(word, Text) and word for word in words)
        ]

    @cached_property
    def command(self) -> list[Source]:
        """The container's entrypoint and command, from the Compose file or else from the Dockerfile."""
        if self.stage is None or self.service.get("entrypoint") is not None:
            return self.own_command
        parts = (self.stage.entrypoint, *self.own_command, None if self.own_command else self.stage.command)
        return [part for part in parts if part]

    @cached_property
    def startup(self) -> list[Source]:
        """The scripts that run at startup: the command, the scripts that it refers to, and the init scripts."""
        found = [self._script(part) for part in self.command]
        waiting = list(self.files)
        while reached := [file for file in waiting if _is_run(file, found)]:
            waiting = [file for file in waiting if file not in reached]
            found += [self._script(file.source) for file in reached if file.source]
        return found

    def _script(self, source: Source) -> Source:
        text = without_comments(source.text)
        arguments = self.command[1].text.strip() if len(self.command) == 2 else ""
        if arguments and "\n" not in arguments:
            text = _PASSED_ON.sub(lambda match: match[1] + arguments, text)
        return replace(source, text=expand_script(text, self.env))

    def find(self, pattern: str | re.Pattern[str]) -> ScriptMatch | None:
        """Return the first match in the startup scripts, or None."""
        return next(self.find_all(pattern), None)

    def find_all(self, pattern: str | re.Pattern[str]) -> Iterator[ScriptMatch]:
        """Yield each match in the startup scripts."""
        for script in self.startup:
            for match in re.finditer(pattern, script.text):
                yield ScriptMatch(
                    match, At(script.file, script.text.count("\n", 0, match.end()) + 1, self.at.key)
                )

    def configuration(self, fits: Callable[[Source], bool]) -> Source | None:
        """Return the file or here-document that ``fits`` accepts, with variables substituted, or None.

        If there are several, the order of preference is: a here-document, a file that the scripts or variables
        mention, a file that is named after the container, and a mounted file. Failing those, the result is None.
        """
        found = [
            (file, file.source) for file in self.files if not _SCRIPT.fullmatch(file.name) and file.source
        ]
        fitting = [(file, source) for file, source in found if fits(source)]
        mentions = " ".join([*(script.text for script in self.startup), *self.env.values()])
        named = [
            source for file, source in fitting if re.search(rf"(?<![\w.-]){re.escape(file.name)}", mentions)
        ]
        own = [source for file, source in fitting if self.is_named_in(file.name.replace(".", " "))]
        written = [
            document for script in self.startup for document in here_documents(script) if fits(document)
        ]
        mounted = [
            source for file, source in fitting if file.target in as_mapping(self.service.get("volumes"))
        ]
        only = [source for _, source in fitting] if len(fitting) == 1 else []
        source = next(iter([*written[-1:], *reversed(named), *own, *mounted, *only]), None)
        return replace(source, text=expand(source.text, self.env)) if source else None

    def option(self, name: str, *variables: str) -> Text | None:
        """Return the value of ``--name`` in the startup scripts, or else of the first of `variables` that is set."""
        found = self.find(rf"""--{name}(?:=|[ \t]+)["']?([^\s"']+)""")
        return Text(found.match[1], found.at) if found else self.variable(*variables)

    def variables_behind(self, name: str, *variables: str) -> Iterator[Text]:
        """Yield the environment variables that decide the value of an ``option``, even through a script's own."""
        value = self.option(name, *variables)
        for key, text in self.env.items():
            if value and text and text in value:
                altered = Container(Text(self.name, self.at), self.service, self.project)
                altered.env = self.env | {key: Text(f"{text}0", text.at)}
                if altered.option(name, *variables) != value:
                    yield text

    @cached_property
    def unseen_scripts(self) -> list[str]:
        """The scripts that the command refers to but that are not in the project."""
        seen = {file.name for file in self.files if file.source and _SCRIPT.fullmatch(file.name)}
        named = [name for part in self.command for name in _SCRIPT.findall(part.text)]
        return [name for name in named if name not in seen and name != "docker-entrypoint.sh"]

    @cached_property
    def missing(self) -> list[Text]:
        """The Dockerfile, env files, configuration files and scripts that are referred to but cannot be read."""
        found = [
            Text(os.path.basename(file.origin or file.target), file.origin.at)
            for file in self.files
            if not file.is_inline and (not os.path.isfile(file.origin) or _is_unreadable(file))
        ]
        found += [
            Text(os.path.basename(entry["path"]), entry["path"].at)
            for entry in as_list(self.service.get("env_file"))
            if not os.path.isfile(entry["path"]) and entry.get("required") != "false"
        ]
        if self.build and self.stage is None:
            found.append(Text(f"the Dockerfile of {self.name}", self.place("build")))
        return found


def _command_line(words: list[object], is_list: bool) -> Source:
    """Return a command as a script. The argument of a shell's ``-c`` is a script itself, so it is not quoted."""
    texts = [word for word in words if isinstance(word, Text)]
    quoted = [
        shlex.quote(word)
        if is_list and re.fullmatch(r"[-\w.]+=.* .*", word) and ";" not in word and "&&" not in word
        else word
        for word in texts
    ]
    return embedded(Text(" ".join(quoted), next((word for word in texts if "\n" in word), texts[0]).at))


def _is_run(file: ContainerFile, scripts: list[Source]) -> bool:
    if "initdb.d" in file.target or "supervisor" in file.target or file.name == "docker-entrypoint.sh":
        return True
    if (
        not _SCRIPT.fullmatch(file.name)
        and not file.name.endswith(".sql")
        and not _SCRIPT.search(os.path.basename(file.origin))
    ):
        return False
    return any(re.search(rf"(?<![\w.-]){re.escape(file.name)}(?![\w.-])", script.text) for script in scripts)


def _is_unreadable(file: ContainerFile) -> bool:
    """Return whether a configuration file is too large or not text. SQL files are exempt, because they may be dumps."""
    return file.source is None and bool(CONFIGURATION.search(file.name)) and ".sql" not in file.name
