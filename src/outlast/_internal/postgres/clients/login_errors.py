"""Obtains the SQLSTATE of a failed login. libpq has no call for that, but its verbose messages include it."""

from __future__ import annotations

import ctypes
import re
import sys
from functools import cache
from typing import Any, Final, cast

from psycopg import pq

_VERBOSE: Final = 2
"""The value of libpq's ``PQERRORS_VERBOSE``."""
_SQLSTATE: Final = re.compile(r"(?<=:  )([0-9A-Z]{5}): ")
_LOCATION: Final = re.compile(r"^LOCATION:  .*\n?", re.MULTILINE)


def report_sqlstates(pgconn: Any) -> None:
    """Make a new connection's error messages verbose, so that they include the SQLSTATE.

    This calls libpq directly, because psycopg does not wrap ``PQsetErrorVerbosity``.
    """
    if set_verbosity := getattr(_libpq(), "PQsetErrorVerbosity", None):  # a static build may not export it
        set_verbosity(ctypes.c_void_p(pgconn.pgconn_ptr), _VERBOSE)


def split_sqlstate(message: str) -> tuple[str, str]:
    """Split a verbose libpq message into its non-verbose form and the SQLSTATE of its last error, or "" if none.

    There are two errors if libpq tried both with and without TLS.
    """
    codes = _SQLSTATE.findall(message)
    return _LOCATION.sub("", _SQLSTATE.sub("", message)), codes[-1] if codes else ""


@cache
def _libpq() -> ctypes.CDLL:
    """Return a ctypes handle for calling the same libpq that psycopg uses."""
    if pq.__impl__ == "python":
        return cast("ctypes.CDLL", sys.modules["psycopg.pq._pq_ctypes"].pq)
    return ctypes.CDLL(sys.modules[pq.PGconn.__module__].__file__)
