"""Finds the files that a host's services read. When in doubt, a file counts as read."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Final

from outlast._internal.base.config.formats.cache import parsed_once
from outlast._internal.deployment.commands import code_of
from outlast._internal.deployment.formats.units import BY_HAND, STOPPED, listed_units
from outlast._internal.deployment.hosts import FIRST_BOOT, Stack, StackHost
from outlast._internal.deployment.services import PROGRAMS, HostService, services_at_boot, with_units

_ALWAYS_READ: Final = re.compile(
    rf"{FIRST_BOOT}|/dev/.*|.*/\.[^/]*|.*\.(so|control|preset)|/usr/.*/extension/.*|.*\.wants/.*"
    r"|/etc/(hosts|hostname|resolv\.conf|environment|profile.*|sysctl.*\.conf|outlast/(?!user-rights).*|postgresql-common/.*)"
    r"|/etc/default/repmgrd"
)
SPARE_COPY: Final = re.compile(
    r".*(~|[.-](sample|example|dist|default|bak|backup|old|orig|save|disabled|swp|rpm\w+|dpkg-\w+|ucf-\w+|\d{6,}))"
)
_READ_THEIR_DIRECTORY: Final = ("postgres", "pgpool", "zookeeper", "consul")
_READS_NOTHING: Final = re.compile(
    r"(?m)\bPATH=\S+|(?<!\S)-+(?!\S)|(?:^[ \t]*|(?<=; ))mkdir [\w ./@+-]+(?=;|$)"
)
"""Matches what looks like a directory's name, but reads none of its files: a PATH, a lone dash, or a plain mkdir."""
_WORD: Final = re.compile(r"([\w.@+/-]+)([$%*{]?)")


def mark_unread_files(stack: Stack) -> None:
    """Mark the user's files that no service reads. They are kept, because a drill's command may use them."""
    live = stack.live_settings.text if stack.live_settings else ""
    for host, complete in zip(stack.hosts, with_units(stack).hosts, strict=True):
        paths = [path for path in host.files if _ALWAYS_READ.fullmatch(path)]
        texts = [live]
        for service in services_at_boot(complete):
            paths += _own_files(service)
            texts.append(_directives(service))
        for path in host.files.keys() - files_named(complete, paths, texts):
            host.files[path] = replace(host.files[path], is_read=not host.files[path].origin)


def text_read_by(service: HostService) -> str:
    """Return as one text a service's unit directives, its configuration, and the files that either refers to."""
    host, directives = service.host, _directives(service)
    paths = files_named(host, _own_files(service), [directives])
    return "\n".join([directives, *(_code(host, path) for path in sorted(paths) if "/systemd/" not in path)])


def files_named(host: StackHost, paths: Iterable[str], texts: Iterable[str] = ()) -> set[str]:
    """Return `paths`, plus the host's files that they or `texts` refer to, recursively."""
    found = {*paths, *(path for text in texts for path in _named_in(host, "/", text))}
    waiting = list(found)
    for path in waiting:  # the loop appends newly found files to `waiting`
        named = set(_named_in(host, posixpath.dirname(path), _code(host, path))) - found
        found |= named
        waiting += named
    return found


def with_called_scripts(host: StackHost, commands: str) -> str:
    """Return some commands, and the code of the scripts that they may run, directly or through each other."""
    texts, found = [commands], set[str]()
    for text in texts:  # the loop appends each newly found script to `texts`
        for path in sorted(set(_named_in(host, "/", text)) - found):
            found.add(path)
            if host.text(path).startswith("#!") or path.endswith(".sh"):
                texts.append(_code(host, path))
    return "\n".join(texts)


def _code(host: StackHost, path: str) -> str:
    text = host.text(path)
    if path in (BY_HAND, STOPPED):  # these name units, and no other file of the same name
        return "\n".join(f"{unit}.service" for unit in listed_units(text))
    return "" if "\0" in text[:100] else re.sub(r"(?m)^(Description|Documentation)=.*", "", code_of(text))


def _directives(service: HostService) -> str:
    """Return the values of a unit's directives that can refer to files, with specifiers such as %i expanded."""
    keys = [key for key in service.unit.directives if re.match("Exec|Environment|WorkingDirectory", key)]
    return "\n".join(service.unit.all(*keys))


def _own_files(service: HostService) -> Iterator[str]:
    yield from (line.path for lines in service.unit.directives.values() for line in lines)
    if service.config:
        yield from (service.config, *service.more_configs)
    if service.config and service.program in _READ_THEIR_DIRECTORY:
        beside = service.host.matching(f"{posixpath.dirname(service.config)}/*")
        yield from (path for path in beside if not SPARE_COPY.fullmatch(path))


def _named_in(host: StackHost, directory: str, text: str) -> Iterator[str]:
    """Yield the host's files that a text refers to, directly or by their directory.

    Relative paths in the text are resolved against `directory`.
    """
    suffixes, prefixes = _paths_in(directory, text)
    for path in host.files:
        if path.endswith(suffixes) or (path.startswith(prefixes) and not SPARE_COPY.fullmatch(path)):
            yield path


@parsed_once
def _paths_in(directory: str, text: str) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the endings and the beginnings of the paths that a text may refer to."""
    endings, beginnings = set[str](), set[str]()
    for word, wildcard in set(_WORD.findall(_READS_NOTHING.sub("", text))):
        path = posixpath.normpath(posixpath.join(directory, word.lstrip("-")))
        name = posixpath.basename(path)
        if word.lstrip("-").startswith("/"):
            # The word may be only the end of a path, as /bin/check.sh is in ${BASE}/bin/check.sh. So match by suffix.
            endings.add(path)
        else:
            endings |= {f"/{name}", f"/{name}.py", f"/{name}.service"}
            beginnings.add(f"/etc/systemd/system/{name.removesuffix('.service')}.service.d/")
        # The word may be a command, such as pgbackrest, that reads /etc/NAME/ or /etc/NAME.conf by default.
        if name not in PROGRAMS:
            beginnings |= (
                {f"/etc/{name}/", f"/etc/{name}.conf"} if name not in ("default", "systemd") else set()
            )
        if path.count("/") > 1 and word.strip("./"):
            beginnings.add(path if wildcard else f"{path}/")
    return tuple(endings), tuple(beginnings)
