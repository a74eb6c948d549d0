"""Runs the tasks that bring whole files to a host, with Ansible's own action plugins."""

from __future__ import annotations

import os
import posixpath
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

from .files import HostFiles, is_set
from .journal import CONTROLLER, COPIES, HOSTS, UNKNOWN, VAULT
from .modules import Arguments, RealActions, is_installed, require_success, run_module

COPIERS: Final = ("template", "copy", "assemble", "unarchive", "synchronize")
_OF_THE_TRANSFER: Final = (
    *("dest_port", "private_key", "rsync_path", "rsync_timeout", "use_ssh_args", "verify_host", "mode"),
    *(
        "set_remote_user",
        "ssh_connection_multiplexing",
        "compress",
        "partial",
        "perms",
        "times",
        "owner",
        "group",
    ),
    *("checksum", "copy_links"),
)
"""The arguments of ``synchronize`` that do not decide which files arrive."""


class UnavailableSourceError(Exception):
    """A task's files are not in the seal, or the seal cannot copy them. The task counts as not run."""


def copy_files(module: str, arguments: Arguments, files: HostFiles, actions: RealActions) -> dict[str, Any]:
    """Run one of `COPIERS`, and return its result. Raises UnavailableSourceError, or an error if the task fails."""
    copy = _Copy(arguments, files, actions)
    steps: dict[str, Callable[[], Arguments]] = {
        "template": copy.template,
        "copy": copy.copy,
        "assemble": copy.assemble,
        "unarchive": copy.unarchive,
        "synchronize": copy.synchronize,
    }
    before = files.files_below(copy.dest)
    result = steps[module]()
    require_success(result)
    path = copy.record_changes(before, result)
    return {"changed": bool(result.get("changed")), "dest": path, "path": path}


def _is_marker(place: Path) -> bool:
    """Return whether a file only stands for one that is encrypted, or too large for the seal."""
    if not place.is_file():
        return False
    with place.open("rb") as file:
        return file.read(len(VAULT)) == VAULT.encode()


class _Copy:
    """One task that copies."""

    def __init__(self, arguments: Arguments, files: HostFiles, actions: RealActions) -> None:
        self._arguments, self._files, self._actions = arguments, files, actions
        self.dest, self._src = str(arguments["dest"]), str(arguments.get("src") or "")
        self._origin = ""
        """The file or the directory in the project."""
        self._remote_paths: tuple[str, ...] = ()
        """The host's own files that the task reads."""
        self._keeps_modes = False

    def template(self) -> Arguments:
        self._origin = self._actions.find("templates", self._src)
        return self._actions.run("template", self._with_places())

    def copy(self) -> Arguments:
        if not self._src:
            return self._actions.run("copy", self._with_places())
        return self._actions.run("copy", self._with_places(**self._find_source(is_remote=self._is_remote())))

    def assemble(self) -> Arguments:
        source = self._find_source(is_remote=self._is_remote(default=True))
        if self._remote_paths:
            self._remote_paths += tuple(self._files.files_below(self._src))
        return self._actions.run("assemble", self._with_places(**source))

    def unarchive(self) -> Arguments:
        self._keeps_modes = True
        is_remote = self._is_remote() or not is_set(self._arguments, "copy", default=True)
        if UNKNOWN in self.dest or (is_remote and not self._files.locate(self._src).is_file()):
            raise UnavailableSourceError
        places = self._find_source(is_remote=is_remote)
        if _is_marker(Path(self._origin or places["src"])):
            raise UnavailableSourceError
        creates = self._arguments.get("creates")
        if creates and self._files.locate(creates).exists():
            return {}
        self._files.locate(self.dest).mkdir(parents=True, exist_ok=True)
        arguments = self._with_places(**places)
        arguments.pop("creates", None)
        return self._actions.run("unarchive", arguments)

    def synchronize(self) -> Arguments:
        self._keeps_modes = True
        if UNKNOWN in self.dest or ":" in self._src + self.dest:
            raise UnavailableSourceError
        self._origin = self._actions.find("files", self._src)
        source = self._origin.rstrip("/") + "/" * self._src.endswith("/")
        arguments = self._with_places(src=source)
        options = {key: value for key, value in arguments.items() if key not in _OF_THE_TRANSFER}
        if is_installed("synchronize") and shutil.which("rsync"):
            return run_module("synchronize", {**options, "checksum": True})
        return self._synchronize_by_copy(options)

    def _synchronize_by_copy(self, options: dict[str, Any]) -> Arguments:
        """Do without ansible.posix or rsync. Ansible's ``copy`` leaves the same files, unless some are filtered."""
        source = Path(options.pop("src"))
        top = Path(dest := options.pop("dest"), "" if self._src.endswith("/") else source.name)
        deletes = is_set(options, "delete")
        options.pop("delete", None)
        is_plain = all(key in ("archive", "recursive", "links") and is_set(options, key) for key in options)
        if not is_plain or any(source.rglob(".rsync-filter")):
            raise UnavailableSourceError
        src = str(source) + "/" * self._src.endswith("/")
        result = dict(self._actions.run("copy", {"src": src, "dest": dest, "mode": "preserve"}))
        for place in sorted(top.rglob("*"), reverse=True) if deletes and source.is_dir() else ():
            if not os.path.lexists(source / place.relative_to(top)):
                (place.rmdir if place.is_dir() and not place.is_symlink() else place.unlink)()
                result["changed"] = True
        return result

    def _is_remote(self, *, default: bool = False) -> bool:
        return is_set(self._arguments, "remote_src", default=default)

    def _find_source(self, *, is_remote: bool) -> dict[str, str]:
        """Note where the files come from, and return the argument ``src`` if it needs another path in the seal."""
        if not is_remote:
            self._origin = self._actions.find("files", self._src)
            return {}
        if not self._files.locate(self._src).exists():
            raise FileNotFoundError(f"no task that was run has made {self._src}")
        self._remote_paths = (self._files.full_path(self._src),)
        return {"src": str(self._files.locate(self._src)) + "/" * self._src.endswith("/")}

    def _with_places(self, **places: str) -> dict[str, Any]:
        """Return the arguments for the seal, and make the directories that a package may have made."""
        place = self._files.locate(self.dest)
        (place if self._files.is_directory(self.dest) else place.parent).mkdir(parents=True, exist_ok=True)
        return {**self._arguments, "dest": str(place) + "/" * self.dest.endswith("/"), **places}

    def record_changes(self, before: Arguments, result: Arguments) -> str:
        """Record each file that the task has written or deleted. Return the only file, or else the directory."""
        files = self._files
        after = files.files_below(self.dest)
        keeps_existing = not is_set(self._arguments, "force", default=True)
        written = [path for path in after if after[path] != before.get(path)]
        own = files.full_path(self.dest)
        named = posixpath.join(own, posixpath.basename(str(result.get("dest", ""))))
        only = next((path for path in (own, named) if path in after and files.locate(path).is_file()), "")
        if only and only not in written and not keeps_existing:  # it had that content already
            written.append(only)
        for path in written:
            self._record_file(path)
            if keeps_existing and path.startswith("/etc/"):
                files.record("packaged", path)
        self._record_permissions(written)
        files.touched += [path for path in before if path not in after]
        if not only and self._remote_paths:
            files.record("merged", own, names=self._remote_paths)
        return only or own

    def _record_permissions(self, written: list[str]) -> None:
        """Record those of the files. An archive and rsync bring modes of their own."""
        stated = dict(self._arguments)
        if stated.get("mode") in (None, "push"):
            stated["mode"] = "preserve" if self._keeps_modes else None
        if self._keeps_modes and isinstance(stated.get("owner"), bool):  # a switch of synchronize
            stated.update(owner=None, group=None)
        self._files.record_permissions(written, stated)

    def _record_file(self, path: str) -> None:
        files = self._files
        place = files.prepare(path)
        if place.is_symlink() and files.host != CONTROLLER:
            target = str(place.readlink())
            if target.startswith("/") and not target.startswith((f"{COPIES}/", f"{HOSTS}/")):
                place.unlink()
                place.symlink_to(files.locate(target))
        if _is_marker(place):
            place.unlink()
            files.record("failed", path, "its source is encrypted, or too large", ("copy",))
            return
        relative = posixpath.relpath(path, files.full_path(self.dest))
        if self._remote_paths:
            is_tree = relative != "." and files.locate(self._src).is_dir()
            top = self._src if self._src.endswith("/") else posixpath.dirname(self._src)
            copied = (files.full_path(posixpath.join(top, relative)),) if is_tree else self._remote_paths
            files.record("wrote", path, names=copied)
        elif self._origin and Path(self._origin).is_dir():
            origin = Path(self._origin)
            source = (origin if self._src.endswith("/") else origin.parent) / relative
            files.record("wrote", path, str(source) if source.is_file() else "")
        else:
            files.record("wrote", path, self._origin)
