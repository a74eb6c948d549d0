"""Caches the stacks that this process has read or received.

Reading a stack is slow, and a Dask worker does not have the user's files.
"""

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
    """A cached stack, with the content of the equivalent cluster file in `document`."""

    stack: Stack
    document: dict[str, Any]


_known: dict[str, tuple[KnownStack, dict[str, object]]] = {}


def remember(known: KnownStack, *, watches_files: bool = True) -> None:
    """Cache a copy of a stack. With `watches_files`, also record its files' state, so that `recall` notices changes."""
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
    """Return a copy of the stack cached for `paths`, or None.

    The cached stack is returned only if its digest is `digest`, or if its files are unchanged.
    """
    known, stamps = _known.get(_key(paths, patch, cluster), (None, {}))
    is_wanted = known is not None and known.document["stack"]["digest"] == digest
    return (
        deepcopy(known) if is_wanted or all(_stamp(path) == stamp for path, stamp in stamps.items()) else None
    )


@cache
def stack_adapter() -> TypeAdapter[KnownStack]:
    return TypeAdapter(KnownStack)


def packed(known: KnownStack) -> bytes:
    """Serialise a stack for ``receive``. The result contains the passwords from the user's files."""
    return stack_adapter().dump_json(known)


def receive(file: Path) -> None:
    """Load a stack that ``packed`` serialised, and use it instead of the original files. Raises ConfigError."""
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
