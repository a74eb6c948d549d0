"""Reads files in postgresql.conf syntax, and follows their includes. repmgr and Pgpool-II use the same syntax.

Source: PostgreSQL manual, "Setting Parameters" and "Managing Configuration File Contents".
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator
from pathlib import Path

from outlast._internal.base.config.importers.assignments import Assignment
from outlast._internal.base.config.importers.base import At, Source, shown
from outlast._internal.deployment.formats.conf import INCLUDED_MAX, INCLUDES, parse_conf
from outlast._internal.translate.draft import Draft


def read_conf(source: Source, draft: Draft, kind: str = "postgresql") -> dict[str, Assignment]:
    """Return the last assignment of each setting, keyed by its lower-case name. Raises ConfigError for bad syntax."""
    return last_lines(_expanded(source, draft, kind, []), draft)


def last_lines(lines: Iterable[Assignment], draft: Draft) -> dict[str, Assignment]:
    """Return the last assignment of each setting, and record in ``draft`` that the earlier ones are overridden."""
    last: dict[str, Assignment] = {}
    for line in lines:
        if line.name in last:
            draft.leave_out(last[line.name].at, f"overridden by {line.at.file}:{line.at.line}", harmless=True)
        last[line.name] = line
    return last


def _expanded(source: Source, draft: Draft, kind: str, seen: list[Path]) -> Iterator[Assignment]:
    for line in parse_conf(source.text, kind):
        if line.value is None:
            template = "{{" in line.text or "{%" in line.text
            raise At(source.file, line.number, "").error(
                "this line is an unrendered template" if template else "syntax error",
                hint="import the rendered file"
                if template
                else "write each line as NAME = VALUE or as a # comment",
            )
        at = At(source.file, line.number, line.key)
        if line.name in INCLUDES:
            for other in included(draft, at, line.value, seen, folder=line.name == "include_dir"):
                yield from _expanded(other, draft, kind, seen)
        elif kind != "postgresql" and line.key not in (line.name, "delegate_IP"):
            draft.warn(
                at, f"{kind} ignores a name that is not in lower case, and so does the lab", harmless=True
            )
        else:
            yield Assignment(at, "", line.name, line.value)


def included(draft: Draft, at: At, target: str, seen: list[Path], *, folder: bool = False) -> list[Source]:
    """Return the files that an include directive refers to. If they are missing, warn and return [].

    An absolute path belongs to the user's server, not to this machine. So its trailing parts are tried relative to
    the directory of the including file: for /etc/pg/a.conf, these are etc/pg/a.conf, pg/a.conf and a.conf.
    """
    beside, parts = Path(at.file).parent, Path(target).parts
    tails = [parts[start:] for start in range(1, len(parts))] if target.startswith("/") else [parts]
    exists = Path.is_dir if folder else Path.is_file
    try:
        path = next(filter(exists, (beside.joinpath(*tail) for tail in tails if tail)), None)
    except OSError:
        path = None
    if path is None:
        draft.leave_out(at, f"{shown(target)} was not found")
        draft.warn(
            at,
            f"the settings in {shown(target)} were not read; copy that file into the same directory as this one",
        )
        return []
    files = sorted(file for file in path.glob("[!.]*.conf") if file.is_file()) if folder else [path]
    seen += files
    draft.included.update(map(os.path.realpath, files))
    if len(seen) > INCLUDED_MAX:
        raise at.error(
            f"includes more than {INCLUDED_MAX} files", hint="check for a file that includes itself"
        )
    draft.accept(at, f"read the included file {shown(target)}")
    return [Source.read(str(file)) for file in files]
