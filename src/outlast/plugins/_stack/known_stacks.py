"""The stacks that this process has read or received. Reading one is slow, and a Dask worker lacks its files."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any, Final

from pydantic import ConfigDict, TypeAdapter, with_config

from outlast.plugins._deployment.facts.model import FACTS_FILE
from outlast.plugins._deployment.hosts import Stack
from outlast.sdk import ConfigError

_KEPT_MAX: Final = 32


@with_config(ConfigDict(ser_json_bytes="base64", val_json_bytes="base64"))
@dataclass(frozen=True, slots=True)
class KnownStack:
    """A stack, and the keys of the cluster file that stands for it."""

    stack: Stack
    document: dict[str, Any]


_known: dict[str, tuple[KnownStack, dict[str, object]]] = {}


def remember(known: KnownStack, *, watches_files: bool = True) -> None:
    """Keep a copy of a stack until one of its files changes."""
    stack, section = known.stack, known.document["stack"]
    files = [
        stack.live_settings,
        stack.versions_file,
        *(file for host in stack.hosts for file in host.files.values()),
    ]
    paths = [*section["files"], *(file.origin for file in files if file and file.origin)]
    paths += [str(Path(stack.origin, FACTS_FILE))] if stack.observed else []
    stamps = {path: _stamp(path) for path in paths if watches_files}
    _known[_key(section["files"], section["patch"], section.get("cluster"))] = deepcopy(known), stamps
    if len(_known) > _KEPT_MAX:
        del _known[next(iter(_known))]


def recall(
    paths: Sequence[str], patch: Mapping[str, str], cluster: str | None, *, digest: str = ""
) -> KnownStack | None:
    """Return a copy of what was last read from some files, if it has the digest or they have not changed."""
    known, stamps = _known.get(_key(paths, patch, cluster), (None, {}))
    is_wanted = known is not None and known.document["stack"]["digest"] == digest
    return (
        deepcopy(known) if is_wanted or all(_stamp(path) == stamp for path, stamp in stamps.items()) else None
    )


@cache
def stack_adapter() -> TypeAdapter[KnownStack]:
    return TypeAdapter(KnownStack)


def packed(known: KnownStack) -> bytes:
    """Return a stack for ``receive``. It holds the passwords in the files."""
    return stack_adapter().dump_json(known)


def receive(file: Path) -> None:
    """Use a packed stack in place of the files that it was read from. Raises ConfigError."""
    try:
        remember(stack_adapter().validate_json(file.read_bytes()), watches_files=False)
    except (OSError, ValueError, KeyError):
        raise ConfigError("cannot read the packed files", file=str(file), hint="omit --packed") from None


def _key(paths: Sequence[str], patch: Mapping[str, str], cluster: str | None) -> str:
    return json.dumps([list(paths), sorted(patch.items()), cluster])


def _stamp(path: str) -> object:
    try:
        status = Path(path).stat()
    except OSError:
        return None
    return status.st_ino, status.st_size, status.st_ctime_ns
