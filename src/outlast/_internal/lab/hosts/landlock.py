"""Limits a process to its own Unix sockets with Landlock. Source: landlock(7)."""

from __future__ import annotations

import contextlib
import ctypes
import os
import struct
from collections.abc import Iterable
from pathlib import Path
from typing import Final

_SYS_CREATE_RULESET: Final = 444
_SYS_ADD_RULE: Final = 445
_SYS_RESTRICT_SELF: Final = 446
_PR_SET_NO_NEW_PRIVS: Final = 38
_ASK_FOR_VERSION: Final = 1
_RULE_PATH_BENEATH: Final = 1
_ACCESS_REFER: Final = 1 << 13
_ACCESS_RESOLVE_UNIX: Final = 1 << 16
_VERSION_WITH_SOCKETS: Final = 9

_libc = ctypes.CDLL(None, use_errno=True)


def can_restrict_sockets() -> bool:
    """Return whether Landlock is enabled and controls socket files, as it does from Linux 7.1."""
    try:
        return _call(_SYS_CREATE_RULESET, 0, 0, _ASK_FOR_VERSION) >= _VERSION_WITH_SOCKETS
    except OSError:
        return False


def restrict_sockets(allowed: Iterable[Path]) -> None:
    """Limit this thread and its descendants to the socket files that they create, and ``allowed``. Raises OSError.

    They can no longer mount anything either.
    """
    handled = struct.pack("=Q", _ACCESS_RESOLVE_UNIX | _ACCESS_REFER)
    ruleset = _call(_SYS_CREATE_RULESET, handled, len(handled), 0)
    try:
        # Every ruleset forbids moving files between directories, unless a rule allows it.
        _allow(ruleset, Path("/"), _ACCESS_REFER)
        for path in allowed:
            with contextlib.suppress(FileNotFoundError):
                _allow(ruleset, path, _ACCESS_RESOLVE_UNIX)
        _libc.prctl(_PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
        _call(_SYS_RESTRICT_SELF, ruleset, 0)
    finally:
        os.close(ruleset)


def _allow(ruleset: int, path: Path, access: int) -> None:
    descriptor = os.open(path, os.O_PATH)
    try:
        _call(_SYS_ADD_RULE, ruleset, _RULE_PATH_BENEATH, struct.pack("=Qi", access, descriptor), 0)
    finally:
        os.close(descriptor)


def _call(*arguments: int | bytes) -> int:
    converted = [ctypes.c_long(value) if isinstance(value, int) else value for value in arguments]
    result: int = _libc.syscall(*converted)
    if result < 0:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code), "Landlock")
    return result
