"""Reads and edits etcd's options in a configuration file, an environment file, a unit or a Compose file.

Options are returned by their flag's name, such as ``initial-cluster``.
Sources: etcd's server/etcdmain/config.go and pkg/flags/flag.go.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from typing import Final

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.formats.options import (
    OptionStatement,
    parse_flags,
    statements_in,
    with_statements,
    without_shell,
)
from outlast._internal.deployment.formats.settings import FileSetting, FileSettings
from outlast._internal.deployment.formats.units import split
from outlast._internal.deployment.formats.yaml import read_yaml

SWITCHES: Final = ("force-new-cluster", "unsafe-no-fsync", "enable-v2")
TYPICAL_OPTIONS: Final = (
    "initial-cluster",
    "listen-client-urls",
    "listen-peer-urls",
    "advertise-client-urls",
    "election-timeout",
)
"""Options that identify etcd, because no other program of a cluster has them."""
_COMMAND_LINES_MAX: Final = 100
_TYPICAL_KEY: Final = re.compile(
    rf"""(?:^|[{{,]|^[ \t]+(?=["']))[ ]?["']?(?:{"|".join(TYPICAL_OPTIONS)})["']?:""", re.MULTILINE
)
_KEY_AND_VALUE: Final = re.compile(
    r"""^(?:[ \t]*["'])?([a-z][\w-]*)["']?:[ \t]*(?:[>|]-?\s+)?["']?((?>(?:,\s*+(?=[\w.=-]++://)|[^\s"'])*))""",
    re.MULTILINE,
)


def option_name(key: str) -> str:
    """Return the option that a flag, a key or a variable such as ETCD_ELECTION_TIMEOUT sets."""
    return key.removeprefix("ETCD_").lstrip("-").lower().replace("_", "-")


def variable_name(option: str) -> str:
    """Return the variable that sets an option."""
    return f"ETCD_{option.upper().replace('-', '_')}"


def is_configuration_file(text: str) -> bool:
    """Return whether a text is the YAML or JSON that ``--config-file`` takes."""
    return _TYPICAL_KEY.search(text) is not None


def read_configuration_file(source: Source) -> dict[str, FileSetting]:
    """Return the options in a file for ``--config-file``. Raises ConfigError."""
    return dict(read_yaml(source, "etcd").entries)


def legible_options(text: str) -> dict[str, str]:
    """Return the options that can be salvaged, line by line, from a configuration file that does not parse."""
    return {statement.key: statement.value for statement in _keys_in(re.sub(r"(?m)^[ \t]+", "", text))}


def read_statements(source: Source) -> dict[str, FileSetting]:
    """Return the options that a text sets by flags and variables.

    Flags take precedence; empty variables are ignored.
    """
    flags, from_variables = dict[str, FileSetting](), dict[str, FileSetting]()
    variables: dict[str, str] = {}
    for statement in statements_in(source.text):
        key = statement.key
        value = re.sub(r"\$\{?(\w+)\}?", lambda match: variables.get(match[1], match[0]), statement.value)
        setting = FileSetting("etcd", source.file, statement.line, (key,), value)
        if key.startswith("-"):
            flags[option_name(key)] = setting
            continue
        # Remember a variable for later substitution only if its value refers to no other variable. Nested references
        # could otherwise expand to a value of unlimited length.
        if "$" not in statement.value:
            variables[key] = value
        if key.startswith("ETCD_"):
            from_variables[option_name(key)] = setting
    return {name: setting for name, setting in from_variables.items() if setting.value} | flags


def read_compose_file(source: Source) -> Iterator[tuple[FileSettings, str]]:
    """Yield the options and the ``_stock_version`` of each service that runs etcd. Raises ConfigError.

    All options are marked as uncertain, because an image's entry point, an override file or ``env_file`` may
    change them.
    """
    document = read_yaml(source, "etcd").settings()
    lines = source.text.split("\n")
    for name, definition in document.below("services").entries.items():
        if len(definition.path) == 2:
            service = document.below(f"services.{name}")
            options = {
                option_name(setting.key): replace(setting, is_certain=False)
                for setting in (*_container_variables(service), *_container_flags(service, lines))
            }
            if options.keys() & TYPICAL_OPTIONS:
                yield (
                    FileSettings(replace(definition, path=(), value=None, is_certain=False), options),
                    _stock_version(service),
                )


def _stock_version(service: FileSettings) -> str:
    """Return the version in the tag of etcd's image, or "" if the service may get options from elsewhere."""
    tag = re.search(r"etcd:v?(\d\.\d+(\.\d+)?)", service["image"].text)
    is_altered = any(service[key] for key in ("build", "env_file", "extends"))
    has_script = ".sh" in service["entrypoint"].text + service["command"].text
    return tag[1] if tag and not is_altered and not has_script else ""


def _container_variables(service: FileSettings) -> Iterator[FileSetting]:
    is_mapping = isinstance(service["environment"].value, Mapping)
    for key, entry in service.below("environment").entries.items():
        name, value = (key, entry.text) if is_mapping else entry.text.partition("=")[::2]
        if name.startswith("ETCD_") and value:
            yield replace(entry, path=(name,), value=value)


def _container_flags(service: FileSettings, lines: list[str]) -> Iterator[FileSetting]:
    parts = [service[key] for key in ("entrypoint", "command") if service[key]]
    argv: list[str] = []
    for part in parts:
        argv += map(str, part.value) if isinstance(part.value, list) else split(part.text)
    for name, value in dict(parse_flags(without_shell(argv), SWITCHES)).items():
        first, flag = parts[-1].line or 1, re.compile(rf"-{name}(?![\w-])")
        nearby = enumerate(lines[first - 1 : first + _COMMAND_LINES_MAX], start=first)
        line = next((number for number, text in nearby if flag.search(text)), first)
        yield replace(parts[-1], line=line, path=(f"--{name}",), value=value)


def with_options(text: str, change: Callable[[str, str], str]) -> str:
    """Return a file's text with its option values rewritten.

    Args:
        change: Takes an option's name and value, and returns the new value.
    """

    def new_value(statement: OptionStatement) -> str:
        if statement.key.isupper() and not statement.key.startswith("ETCD_"):
            return statement.value
        return change(option_name(statement.key), statement.value)

    return with_statements(
        text, _keys_in(text) if is_configuration_file(text) else statements_in(text), new_value
    )


def with_option(text: str, name: str, value: str) -> str:
    """Return a file's text with every occurrence of the option ``name`` set to ``value``."""
    return with_options(text, lambda option, old: value if option == name else old)


def _keys_in(text: str) -> Iterator[OptionStatement]:
    for match in _KEY_AND_VALUE.finditer(text):
        value = match[2].removesuffix(",")  # In JSON, a comma follows the value.
        yield OptionStatement(match[1], value, 0, (match.start(2), match.start(2) + len(value)))


def parse_peers(initial_cluster: str) -> dict[str, list[str]]:
    """Return the URLs of each member that ``initial-cluster`` lists."""
    peers: dict[str, list[str]] = {}
    for entry in initial_cluster.split(","):
        name, _, url = entry.strip(" \t\r\n\\").partition("=")
        if "://" in url:
            peers.setdefault(name, []).append(url)
    return peers
