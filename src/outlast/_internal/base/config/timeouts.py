"""The client timeouts that a drill can set for a workload.

Source: PostgreSQL manual, "Parameter Key Words" of libpq; Linux's include/net/tcp.h for the keepalives' bounds.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Final

from pydantic import PlainValidator

from outlast._internal.base.config.document import did_you_mean, kind_of
from outlast._internal.base.config.fields import problem
from outlast._internal.base.units import as_number, parse_duration_s

NONE: Final = "none"
KEEPALIVES: Final = ("keepalives_idle", "keepalives_interval", "keepalives_count")
TIMEOUTS: Final = ("connect", "query", "tcp_user_timeout", *KEEPALIVES)
_LEAST_S: Final = 0.01
_MOST_S: Final = 32_767
_PROBES_MAX: Final = 127

Timeouts = Mapping[str, float | None]
"""The configured timeouts by name, in seconds, except that ``keepalives_count`` is a number of probes.

None means that the client does not set that timeout.
"""


def _timeout(name: str, value: object) -> float | None:
    value = as_number(value)
    if value is None or value == NONE or (value == 0 and not isinstance(value, bool)):
        return None
    if name == "keepalives_count":
        if type(value) is not int or not 1 <= value <= _PROBES_MAX:
            raise problem(f"must be none or a number from 1 to {_PROBES_MAX}, got {kind_of(value)}", name)
        return value
    try:
        seconds = parse_duration_s(value) if isinstance(value, str | int | float) else -1.0
    except ValueError:
        seconds = -1.0
    if seconds == 0:
        return None
    if not _LEAST_S <= seconds <= _MOST_S:
        raise problem(f"must be none or a duration from 10ms to {_MOST_S}s, got {kind_of(value)}", name)
    if name in KEEPALIVES and not seconds.is_integer():
        raise problem(f"must be a whole number of seconds, got {kind_of(value)}", name)
    return seconds


def _timeouts(value: object) -> Timeouts:
    if value == NONE:
        return dict.fromkeys(TIMEOUTS)
    if not isinstance(value, Mapping):
        raise ValueError(f"must be none or {{{', '.join(TIMEOUTS)}}}, got {kind_of(value)}")
    for name in value:
        if name not in TIMEOUTS:
            raise problem("unknown client timeout", name, hint=did_you_mean(str(name), TIMEOUTS))
    return {name: _timeout(name, given) for name, given in value.items()}


TimeoutsSetting = Annotated[Timeouts, PlainValidator(_timeouts)]
