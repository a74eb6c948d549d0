"""Applies the tasks that write or read files to a directory for each host."""

from __future__ import annotations

import base64
import json
import os
import posixpath
import re
import runpy
import shutil
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from ansible.module_utils.parsing.convert_bool import boolean

from .journal import CONTROLLER, HOSTS, VAULT, WORK, EventKind, PlaybookEvent, record
from .packaged import packaged_text

PATH_ARGUMENTS: Final = ("path", "dest", "destfile", "name")
_USUAL_DIRECTORY: Final = re.compile(
    r"/(tmp|opt|root|usr(/local)?/s?bin|var/lib/(postgresql|pgsql)|(etc|usr/lib)/systemd/system|etc/postgresql/\d+/\w+"
    r"|etc(/(default|patroni|etcd|haproxy|keepalived|pgbouncer|pgpool2|[\w/]+\.d))?)"
)
_NOT_FOR_A_COPY: Final = ("owner", "group", "mode", "validate", "backup", "attributes", "seuser", "setype")
Arguments = Mapping[str, Any]


def is_set(arguments: Arguments, name: str, *, default: bool = False) -> bool:
    return bool(boolean(arguments.get(name, default), strict=False))


def path_in(arguments: Arguments) -> str:
    """Return the file that a task's arguments name, or ""."""
    return next((str(arguments[key]) for key in PATH_ARGUMENTS if arguments.get(key)), "")


def full_path(path: str) -> str:
    """Return a path on a host without ``~`` and the usual links."""
    path = re.sub(r"^~postgres\b", "/var/lib/postgresql", path)
    path = posixpath.normpath(posixpath.join("/root", re.sub(r"^~(root)?/", "", path)))
    return re.sub(r"^/+(?=(lib|s?bin)/)", "/usr/", path).replace("//", "/")


class HostFiles:
    """The files of one host, as one task sees them. Those of the controller are the seal's own.

    Attributes:
        touched: The paths that the task has changed.
    """

    def __init__(self, host: str, task: str) -> None:
        self.host, self._task = host, task
        self.touched: list[str] = []

    def record(self, kind: EventKind, path: str = "", text: str = "", names: tuple[str, ...] = ()) -> None:
        record(PlaybookEvent(kind, self.host, self._task, path, text, names))

    def locate(self, path: str) -> Path:
        if self.host == CONTROLLER:
            return Path(path).absolute()
        return HOSTS / self.host / full_path(path).lstrip("/")

    def put(
        self, arguments: Arguments, name: str, content: bytes, source: str, copied: tuple[str, ...] = ()
    ) -> None:
        """Write a whole file. It is called `name` if the destination is a directory."""
        path = str(arguments["dest"])
        if path.endswith("/") or self.locate(path).is_dir() or _USUAL_DIRECTORY.fullmatch(path):
            path = posixpath.join(path, name)
        keeps_existing = not is_set(arguments, "force", default=True)
        if keeps_existing and self.locate(path).exists():
            return
        if content.startswith(VAULT.encode()):
            self.record("failed", full_path(path), "its source is encrypted, or too large", ("copy",))
            return
        self._prepare(path).write_bytes(content)
        self.record("wrote", full_path(path), source, tuple(map(full_path, copied)))
        if keeps_existing and path.startswith("/etc/"):
            self.record("packaged", full_path(path))

    def copy(self, arguments: Arguments, source: Path) -> None:
        """Copy a file or a directory, which is on the host itself if ``remote_src`` is set."""
        stated, is_remote = str(arguments["src"]), is_set(arguments, "remote_src")
        if not source.exists():
            raise FileNotFoundError(f"no task that was run has made {stated}")
        top = source if stated.endswith("/") and source.is_dir() else source.parent
        for file in sorted(source.rglob("*")) if source.is_dir() else [source]:
            if file.is_file():
                relative = file.relative_to(top)
                dest = f"{arguments['dest']}/{relative}" if source.is_dir() else arguments["dest"]
                copied = (posixpath.join(posixpath.dirname(stated), relative),) if is_remote else ()
                origin = "" if is_remote else str(file)
                self.put({**arguments, "dest": dest}, file.name, file.read_bytes(), origin, copied)

    def assemble(self, arguments: Arguments, directory: Path) -> None:
        parts = [
            part for part in sorted(directory.iterdir()) if re.search(arguments.get("regexp", ""), part.name)
        ]
        delimiter = f"{arguments['delimiter']}\n".encode() if arguments.get("delimiter") else b""
        content = delimiter.join(part.read_bytes().removesuffix(b"\n") + b"\n" for part in parts)
        self.put(arguments, "", content, "", tuple(f"{arguments['src']}/{part.name}" for part in parts))

    def set_state(self, arguments: Arguments) -> None:
        """Do what the module ``file`` does, apart from owners and modes."""
        path, state = path_in(arguments), arguments.get("state")
        place = self.locate(path)
        if state in ("absent", "link", "hard"):
            self.touched += [full_path(path)] if place.exists() else []
            if place.is_dir() and not place.is_symlink():
                shutil.rmtree(place)
            else:
                place.unlink(missing_ok=True)
        if state == "directory":
            place.mkdir(parents=True, exist_ok=True)
            self.record("directory", full_path(path))
        elif state == "touch" and not place.exists():
            self._prepare(path).touch()
        elif state in ("link", "hard"):
            target = posixpath.join(posixpath.dirname(path), arguments["src"])
            self._prepare(path).symlink_to(self.locate(target))
            self.record("wrote", full_path(path), names=(full_path(target),))
            unit = re.fullmatch(r"/etc/systemd/system/(.*\.wants/)?(.+)\.service", path)
            if unit and (unit[1] or target == os.devnull):
                self.record("service", unit[2], "enabled" if unit[1] else "masked")

    def edit(self, python_module: str, arguments: Arguments) -> dict[str, Any]:
        """Run a real module, such as ``lineinfile``, on the host's file. Raises RuntimeError if it fails."""
        place = self.open_for_edit(path_in(arguments), may_create=is_set(arguments, "create"))
        stated = {key: str(place) if key in PATH_ARGUMENTS else value for key, value in arguments.items()}
        kept = {key: value for key, value in stated.items() if key not in _NOT_FOR_A_COPY}
        result = _run_module(python_module, kept)
        if result.get("failed"):
            raise RuntimeError(result.get("msg"))
        return {"changed": bool(result.get("changed"))}

    def open_for_edit(self, path: str, *, may_create: bool = False) -> Path:
        """Record an edit, and return the file. One that no task has written starts as a package's stand-in."""
        is_new = not self.locate(path).exists()
        place = self._prepare(path)
        if is_new:
            place.write_text(packaged_text(full_path(path)))
            self.record("packaged", full_path(path), "create" if may_create else "")
        self.record("edited", full_path(path))
        return place

    def append(self, path: str, line: str) -> None:
        with self._prepare(path).open("a") as file:
            file.write(f"{line}\n")
        self.record("edited", full_path(path))

    def stat(self, arguments: Arguments) -> dict[str, Any]:
        place = self.locate(path_in(arguments))
        found = {"path": path_in(arguments), "isdir": place.is_dir(), "isreg": place.is_file()}
        return {
            "stat": {"exists": True, "islnk": place.is_symlink(), **found}
            if place.exists()
            else {"exists": False}
        }

    def slurp(self, path: str) -> dict[str, Any]:
        return {"content": base64.b64encode(self.locate(path).read_bytes()).decode(), "encoding": "base64"}

    def _prepare(self, path: str) -> Path:
        self.touched.append(full_path(path))
        self.locate(path).parent.mkdir(parents=True, exist_ok=True)
        return self.locate(path)


def _run_module(python_module: str, arguments: Arguments) -> dict[str, Any]:
    """Run a module as Ansible's guide to debugging does, in a copy of this process, which saves its imports."""
    request, reply = WORK / "module-arguments", WORK / "module-result"
    request.write_text(json.dumps({"ANSIBLE_MODULE_ARGS": arguments}, default=str))
    if (child := os.fork()) == 0:
        try:
            with reply.open("w") as sys.stdout:
                sys.argv = [python_module, str(request)]
                runpy.run_module(python_module, run_name="__main__")
        finally:
            os._exit(0)
    os.waitpid(child, 0)
    result: dict[str, Any] = json.loads(reply.read_text() or "{}")
    return result or {"failed": True, "msg": _not_installed(python_module)}


def _not_installed(python_module: str) -> str:
    name = python_module.removeprefix("ansible_collections.").replace(".plugins.modules", "")
    return f"{name} is not installed, or cannot run; 'pip install ansible' brings it"
