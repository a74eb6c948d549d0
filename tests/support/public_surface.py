"""The public surface as sorted lines, one for each thing that a user may rely on.

    python tests/support/public_surface.py     adds today's lines to the snapshots; CI fails while they are stale

An addition makes new lines and changes no old one. Whatever is optional has a line that says so.
"""

from __future__ import annotations

import argparse
import ast
import inspect
import json
import re
import tomllib
from collections.abc import Iterator
from enum import Enum
from importlib import import_module
from pathlib import Path
from typing import Any, Final
from unittest.mock import MagicMock

import click
from pydantic import TypeAdapter

import outlast
import raftlog.cli
from outlast import api
from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.drill import DrillSpec
from outlast._internal.frontends import pytest_plugin
from outlast._internal.frontends.cli import main
from outlast._internal.frontends.cli.operate import balancers
from outlast._internal.frontends.cli.tools import listing
from outlast._internal.monitoring.exporter.metrics import LabCollector
from raftlog.config import ENVIRONMENT, NodeConfig

SNAPSHOT: Final = Path(__file__).with_name("released") / "surface.txt"
MODULES: Final = SNAPSHOT.with_name("modules.txt")
CHECKOUT: Final = Path(outlast.__file__).parents[2]
Lines = Iterator[str]


def _default(value: object) -> str:
    is_plain = isinstance(value, str | int | float) and not isinstance(value, Enum)
    return f" = {json.dumps(value)}" if is_plain and value else ""


def _click(command: click.Command, path: str) -> Lines:
    yield f"command {path}"
    for param in command.params:
        if isinstance(param, click.Option):
            state = "" if param.required else " optional"
            for name in (*param.opts, *param.secondary_opts):
                yield f"command {path} {name}{state}{_default(param.default)}"
            for choice in getattr(param.type, "choices", ()):
                yield f"command {path} {param.opts[0]} takes {choice}"
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            yield from _click(command.get_command(context, name), f"{path} {name}")


def _argparse(parser: argparse.ArgumentParser, path: str) -> Lines:
    yield f"command {path}"
    for action in parser._actions:
        yield from (f"command {path} {name}" for name in action.option_strings)
        if isinstance(action.choices, dict):
            for name, subcommand in action.choices.items():
                yield from _argparse(subcommand, f"{path} {name}")


def _commands() -> Lines:
    project = tomllib.loads((CHECKOUT / "pyproject.toml").read_text())["project"]
    yield from (f"program {name}" for name in project["scripts"])
    yield from (f"extra {name}" for name in project["optional-dependencies"])
    yield from _click(main.outlast_command, "outlast")
    yield from (f"command outlast {alias}" for alias in main.ALIASES)
    group = next(value for value in vars(balancers).values() if isinstance(value, click.Command))
    yield from _click(group, "pgbalancer-cluster")
    yield from _argparse(raftlog.cli._parser(), "raftlog")
    yield from (f"variable {name}" for name in ENVIRONMENT)


def _python(thing: Any, name: str) -> Lines:
    yield f"python {name}"
    if inspect.isfunction(thing):
        for place, parameter in enumerate(inspect.signature(thing).parameters.values()):
            if parameter.name != "self":
                where = "keyword" if parameter.kind >= parameter.KEYWORD_ONLY else place
                yield f"python {name}({parameter.name}) {where}"
                if parameter.default is not parameter.empty:
                    yield f"python {name}({parameter.name}) optional{_default(parameter.default)}"
    elif inspect.isclass(thing):
        for base in (base for base in thing.__mro__ if base.__module__.startswith("outlast.")):
            for member in (*vars(base), *inspect.get_annotations(base)):
                if not member.startswith("_"):
                    found = inspect.getattr_static(thing, member, None)
                    yield from _python(found if inspect.isfunction(found) else None, f"{name}.{member}")


def _api() -> Lines:
    for name in dir(outlast):
        yield from _python(getattr(outlast, name), f"outlast.{name}")
    for name in api.__all__:
        yield from _python(None if name in dir(outlast) else getattr(api, name), f"outlast.api.{name}")
    for page in (CHECKOUT / "docs").rglob("*.md"):
        for module, names in re.findall(r"(?m)^from (outlast\.[\w.]+) import ([\w, ]+)$", page.read_text()):
            yield from (f"import {module} {name}" for name in names.split(", "))


def _imports_that_still_work() -> Lines:
    """Yield the snapshot's imports that work, whether or not today's manual shows them."""
    for line in released():
        if line.startswith("import "):
            _, module, name = line.split()
            if hasattr(import_module(module), name):
                yield line


def _plugin() -> Lines:
    parser = MagicMock()
    pytest_plugin.pytest_addoption(parser)
    yield from (f"pytest option {call.args[0]}" for call in parser.getgroup().addoption.call_args_list)
    yield from (f"pytest setting {name}" for name in pytest_plugin.INI)
    yield from (f"pytest marker {re.split('[(:]', marker)[0]}" for marker in pytest_plugin.MARKERS)


def _keys(schema: Any, definitions: dict[str, Any], path: str) -> Lines:
    if not isinstance(schema, dict):
        return
    if "$ref" in schema:  # each definition once on a path, for those that contain themselves
        name = schema["$ref"].rpartition("/")[2]
        yield from _keys(definitions.get(name), definitions | {name: None}, path)
    yield from (f"{path} takes {json.dumps(value)}" for value in schema.get("enum", ()))
    for key, value in schema.get("properties", {}).items():
        yield f"{path}.{key}"
        yield from _keys(value, definitions, f"{path}.{key}")
    for inner in (*schema.get("anyOf", ()), schema.get("items"), schema.get("additionalProperties")):
        yield from _keys(inner, definitions, path)


def _files() -> Lines:
    for name, model in (("cluster", ClusterSpec), ("drill", DrillSpec), ("raftlog", NodeConfig)):
        schema = TypeAdapter(model).json_schema()
        yield from _keys(schema, schema.get("$defs", {}), f"key {name}")


def _catalogue() -> Lines:
    for kind in ("presets", "systems", "drills", "suites", "faults", "workloads", "checks", "alerts"):
        for row in listing.KINDS[kind]():
            yield f"{kind} {row['name']}"
            for param in row.get("params", ()):
                yield f"{kind} {row['name']} {param['name'] if isinstance(param, dict) else param}"
    for system in ("patroni", "pgpool", "pg_auto_failover"):
        samples = MagicMock(**{"config.system": system})
        yield from (f"metric {family.name} {family.type}" for family in LabCollector(samples).collect())


def released() -> list[str]:
    """Return the lines of the snapshot."""
    return SNAPSHOT.read_text(encoding="utf-8").splitlines()


def current() -> set[str]:
    """Return the lines of the checkout from which outlast is imported."""
    parts = (_commands, _api, _imports_that_still_work, _plugin, _files, _catalogue)
    return {line for part in parts for line in part()}


def defined_names(source: Path = Path(outlast.__file__).parents[1]) -> dict[str, set[str]]:
    """Return the public functions and classes of each public module."""
    names = {}
    for path in source.rglob("*.py"):
        parts = str(path.relative_to(source)).removesuffix(".py").removesuffix("/__init__").split("/")
        # The files in a "programs" directory are scripts, which run when they are imported.
        if "programs" not in parts[:-1] and not any(part.startswith("_") for part in parts):
            kinds = ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef
            defined = (node.name for node in ast.parse(path.read_bytes()).body if isinstance(node, kinds))
            names[".".join(parts)] = {name for name in defined if not name.startswith("_")}
    return names


def released_names() -> dict[str, set[str]]:
    """Return the snapshot of modules, each with its functions and classes."""
    return {module: set(names) for module, *names in map(str.split, MODULES.read_text().splitlines())}


def add_names(names: dict[str, set[str]]) -> None:
    known = released_names()
    known |= {module: own | known.get(module, set()) for module, own in names.items()}
    MODULES.write_text("".join(" ".join([module, *sorted(known[module])]) + "\n" for module in sorted(known)))


if __name__ == "__main__":
    add_names(defined_names())
    SNAPSHOT.write_text("".join(f"{line}\n" for line in sorted({*released(), *current()})), encoding="utf-8")
