"""Translates the syntax that Ansible has removed, so that an old playbook means what it meant then."""

from __future__ import annotations

import copy
import re
from collections.abc import Callable
from typing import Any, Final

from ansible import constants
from ansible.parsing.splitter import parse_kv
from ansible.playbook import block
from ansible.playbook.playbook_include import PlaybookInclude

from .journal import PlaybookEvent, record

_INCLUDE: Final = ("include", "ansible.builtin.include", "ansible.legacy.include")
_REMOVED_KEYWORD: Final = re.compile(r"(sudo|su)(_(user|pass|exe|flags))?|always_run|static|accelerate\w*")
_BECOME: Final = {"sudo": "become", "su": "become", "sudo_user": "become_user", "su_user": "become_user"}
_TESTS_AS_FILTERS: Final = (
    *("changed", "failed", "skipped", "succeeded", "success"),
    *("match", "search", "version_compare"),
)


class FilterModule:
    """The tests that were also filters before Ansible 2.9, as in ``result | changed``."""

    def filters(self) -> dict[str, Callable[..., object]]:
        from ansible.plugins.test.core import TestModule

        tests = TestModule().tests()
        return {name: tests[name] for name in _TESTS_AS_FILTERS}


def install_legacy_hooks() -> None:
    """Make Ansible pass each list of tasks, and each include of a playbook, through this module."""
    load_tasks, load_include = block.load_list_of_tasks, PlaybookInclude.preprocess_data

    def load_modern_tasks(tasks: Any, *arguments: object, **options: object) -> Any:
        modern = list(map(_modern_task, tasks)) if isinstance(tasks, list) else tasks
        return load_tasks(modern, *arguments, **options)

    block.load_list_of_tasks = load_modern_tasks
    load_block = block.Block.preprocess_data
    block.Block.preprocess_data = lambda own, data: load_block(
        own, with_modern_keywords(data) if isinstance(data, dict) and "block" in data else data
    )
    constants._ACTION_IMPORT_PLAYBOOK = (*constants._ACTION_IMPORT_PLAYBOOK, *_INCLUDE)
    PlaybookInclude.preprocess_data = lambda include, data: load_include(
        include, _renamed_include(data, "import_playbook")
    )


def with_modern_keywords(data: Any) -> Any:
    """Return a copy of a play, a block or a task with ``become`` for ``sudo``, and with ``vars`` as a mapping."""
    changed = copy.copy(data)  # the copy keeps the file and the line
    for key in data:
        if _REMOVED_KEYWORD.fullmatch(str(key)):
            record(PlaybookEvent("legacy", text=str(key)))
            value = changed.pop(key)
            if key in _BECOME:
                changed.setdefault(_BECOME[key], value)
    if isinstance(data.get("vars"), list):
        record(PlaybookEvent("legacy", text="a list as vars"))
        changed["vars"] = {name: value for entry in data["vars"] for name, value in entry.items()}
    return changed


def _modern_task(data: Any) -> Any:
    if not isinstance(data, dict):
        return data
    changed = with_modern_keywords(data)
    stated = next((data[key] for key in _INCLUDE if key in data), None)
    if stated is not None:
        has_loop = any(key == "loop" or key.startswith("with_") for key in data)
        is_static = data.get("static", not has_loop and "{{" not in _split(stated)[0])
        changed = _renamed_include(changed, "import_tasks" if is_static else "include_tasks")
    if any(key.rpartition(".")[2] in ("include_tasks", "include_role") for key in changed):
        for key in ("become", "become_user", "become_method"):  # Ansible allowed them before 2.8
            changed.pop(key, None)
    return changed


def _renamed_include(data: Any, action: str) -> Any:
    """Return ``include: FILE NAME=VALUE`` as another action, with its variables in ``vars``."""
    changed = copy.copy(data)
    for key in _INCLUDE:
        if key in changed:
            record(PlaybookEvent("legacy", text="include"))
            changed[action], variables = _split(changed.pop(key))
            if variables:
                changed["vars"] = {**(changed.get("vars") or {}), **variables}
    return changed


def _split(stated: Any) -> tuple[str, dict[str, Any]]:
    """Return the file that an include names, and its variables."""
    if isinstance(stated, dict):
        return stated["file"], {key: value for key, value in stated.items() if key != "file"}
    variables = parse_kv(stated)  # it keeps the mark without which Ansible does not template a text
    return variables.pop("_raw_params", ""), variables
