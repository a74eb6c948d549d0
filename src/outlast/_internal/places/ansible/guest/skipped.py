"""Records a task that is not run, so that Outlast can tell whether it would have changed the cluster."""

from __future__ import annotations

import json
import posixpath
import re
from collections.abc import Iterator
from typing import Final

from .clones import follow_clone
from .files import HostFiles, path_in
from .journal import PlaybookEvent, record
from .modules import Arguments

_RUN_FILE: Final = re.compile(
    r"""(?m)(?:^|[;&|<]|\b(?:ba)?sh |\bsudo |\bpython3? |\bcat | -[cf] ?| --file[= ]|\\i )[ "']*([~\w./-]+)"""
)
"""Matches what may be a script that a command runs."""
_SCRIPT_SUFFIXES: Final = (".sh", ".sql", ".py")
_SQL_FILE_ARGUMENTS: Final = ("path", "path_to_script", "target")


def record_module(module: str, arguments: Arguments, files: HostFiles, condition: str = "") -> None:
    """Record a module's arguments, with the SQL in a file that they name."""
    stated = dict(arguments)
    if module.startswith("postgresql_"):
        places = [files.locate(str(stated[key])) for key in _SQL_FILE_ARGUMENTS if stated.get(key)]
        stated["script"] = "\n".join(place.read_text(errors="replace") for place in places if place.is_file())
    path = files.account.expand(str(stated.get("dest") or stated.get("basedir") or path_in(stated)))
    if module == "get_url" and files.is_directory(path):
        path = posixpath.join(path, posixpath.basename(str(stated.get("url"))))
    if module == "user" and stated.get("home"):
        files.account.set_home(path, str(stated["home"]))
    text = json.dumps(stated, default=str)
    record(
        PlaybookEvent("module", files.host, files.task, path, text, (module,), condition, files.account.user)
    )


def record_command(command: str, arguments: Arguments, files: HostFiles, condition: str = "") -> None:
    """Record a command, with its input and the text of the scripts that it runs."""
    directory = files.full_path(str(arguments["chdir"])) if arguments.get("chdir") else ""
    command = re.sub(r"(?<![^\s>])~[\w.-]*(?=/)", lambda home: files.account.expand(home[0]), command)
    if arguments.get("stdin"):
        command += f"\n{arguments['stdin']}"
    scripts = dict(_scripts_in(command, directory, files))
    text = "\n".join([command, *scripts.values()])
    user = files.account.user
    record(PlaybookEvent("command", files.host, files.task, directory, text, tuple(scripts), condition, user))
    follow_clone(text, HostFiles(files.account, files.task))


def _scripts_in(command: str, directory: str, files: HostFiles) -> Iterator[tuple[str, str]]:
    """Yield the name and the text of each of the host's scripts that a command runs."""
    for name in _RUN_FILE.findall(command):
        for parent in (directory, "/usr/local/bin"):
            place = files.locate(posixpath.join(parent, name))
            if place.is_file():
                text = place.read_text(errors="replace")
                if name.endswith(_SCRIPT_SUFFIXES) or text.startswith("#!"):
                    yield name, text
                break
