"""The types of setting values, each with a validator whose error messages are written for the user.

A validator takes the raw input and returns the value, or raises a ValueError that states what is accepted.
Alternative spellings are accepted, such as ``"5"`` for 5 and ``yes`` for on. Values of the wrong type are rejected,
such as ``1`` for an on/off setting.
"""

from __future__ import annotations

import ipaddress
import math
import re
import zlib
from collections.abc import Callable, Mapping
from typing import Annotated

from pydantic import BeforeValidator, ConfigDict, PlainValidator
from pydantic_core import PydanticCustomError

from outlast._internal.base.config.document import kind_of
from outlast._internal.base.config.target_lists import join_targets
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.units import as_number, as_switch, parse_duration_s, parse_rate_per_s

STRICT = ConfigDict(extra="forbid", validate_default=True, populate_by_name=True, defer_build=True)
"""The pydantic configuration that the configuration models share.

Unknown keys are rejected, and defaults are validated like user input. A model's schema is built on first use,
because most commands never read a user's file.
"""

DURATION_S_MAX = 366 * 86400.0
RATE_PER_S_MAX = 1e6

_NAME = re.compile(r"[A-Za-z0-9](?:[A-Za-z0-9_-]{0,61}[A-Za-z0-9])?")
_ROLES = ("postgres", "replicator", "public", "none")
_IDENTIFIER = re.compile(r"[a-z][a-z0-9_-]{0,62}")
_PARAMETER = re.compile(r"[A-Za-z_][A-Za-z0-9_.]{0,127}")


def problem(message: str, *path: str | int, hint: str | None = None) -> PydanticCustomError:
    """Return a validation error with a hint, and with a more precise location than pydantic would report.

    Args:
        path: The keys that lead from the value being validated to the invalid part.
    """
    return PydanticCustomError("config", "{message}", {"message": message, "path": list(path), "hint": hint})


def generated_name(text: str) -> str:
    """Return a valid name for something that Outlast names itself, such as a failure that is named after two hosts.

    A valid name is returned unchanged. Any other ends in a hash of the whole text, so that it stays unique.
    """
    if _NAME.fullmatch(text):
        return text
    start = re.sub(r"[^A-Za-z0-9_-]+", "-", text)[:54].strip("-_")
    return f"{start}-{zlib.crc32(text.encode()):08x}".lstrip("-")


def _name(value: object) -> str:
    if not isinstance(value, str) or not _NAME.fullmatch(value):
        raise ValueError(
            f"a name must have 1 to 63 letters, digits, hyphens or underscores, got {kind_of(value)}"
        )
    return value


def _targets(value: object) -> str:
    names = (
        value.split(",") if isinstance(value, str) else value if isinstance(value, list | tuple) else [value]
    )
    try:
        return join_targets([_target(name.strip() if isinstance(name, str) else name) for name in names])
    except ConfigError as error:
        raise ValueError(f"{error.reason}; {error.hint}") from error


def _target(value: object) -> str:
    if isinstance(value, str) and re.fullmatch(r"(zone|link):[A-Za-z0-9_-]{1,127}", value):
        return value
    return _name(value)


def _database(value: object) -> str:
    name = _name(value)
    if name in ("template0", "template1"):
        raise ValueError(f"the name {name} is reserved by PostgreSQL; choose another name")
    return name


def _role(value: object) -> str:
    name = _name(value)
    if name in _ROLES or name.startswith("pg_"):
        raise ValueError(f"the role {name} is reserved for the cluster; choose another name")
    return name


def _identifier(value: object) -> str:
    if not isinstance(value, str) or not _IDENTIFIER.fullmatch(value):
        raise ValueError(
            f"must contain only lowercase letters, digits, hyphens and underscores, got {kind_of(value)}"
        )
    return value


def _line_of_text(value: object) -> str:
    if not isinstance(value, str) or any(ord(character) < 32 for character in value):
        raise ValueError(f"must be one line of text, got {kind_of(value)}")
    return value


def _prose(value: object) -> str:
    if not isinstance(value, str):
        raise ValueError(f"must be text, got {kind_of(value)}")
    return value


def _switch(value: object) -> bool:
    value = as_switch(value)
    if not isinstance(value, bool):
        raise ValueError(f"must be on or off, got {kind_of(value)}")
    return value


def _duration_s(value: object) -> float:
    if not isinstance(value, str | int | float):
        raise ValueError(
            f"must be a duration such as 5s, 150ms or 2m, or a number of seconds, got {kind_of(value)}"
        )
    seconds = parse_duration_s(value)
    if seconds > DURATION_S_MAX:
        raise ValueError("must be at most 366 days")
    return seconds


def _rate_per_s(value: object) -> float:
    if not isinstance(value, str | int | float):
        raise ValueError(
            f"must be a rate such as 500/s or 600/m, or a number per second, got {kind_of(value)}"
        )
    rate = parse_rate_per_s(value)
    if rate > RATE_PER_S_MAX:
        raise ValueError("must be at most 1,000,000 per second")
    return rate


def _assigned_address(value: object) -> str:
    return "" if value == "" else _address(value)


def _address(value: object) -> str:
    try:
        return str(ipaddress.IPv4Address(_line_of_text(value)))
    except ValueError:
        raise ValueError(f"must be an IPv4 address like 172.28.0.11, got {kind_of(value)}") from None


def _subnet(value: object) -> str:
    try:
        network = ipaddress.IPv4Network(_line_of_text(value))
    except ValueError:
        raise ValueError(f"must be an IPv4 network like 172.28.0.0/24, got {kind_of(value)}") from None
    if not 8 <= network.prefixlen <= 29:
        raise ValueError(f"must have a prefix from /8 to /29, got {network}")
    return str(network)


def _parameter_name(value: object) -> str:
    if not isinstance(value, str) or not _PARAMETER.fullmatch(value):
        raise ValueError(
            f"a parameter name may contain only letters, digits, underscores and dots, got {kind_of(value)}"
        )
    return value


def _parameter(value: object) -> str | int | float | bool:
    if isinstance(value, float) and not math.isfinite(value):
        raise ValueError("must be a finite number")
    if isinstance(value, bool | int | float):
        return value
    if isinstance(value, str):
        return _line_of_text(value)
    raise ValueError(f"must be text, a number, on or off, got {kind_of(value)}")


def whole(least: int, most: int) -> Callable[[object], int]:
    """Return a validator that accepts integers from ``least`` to ``most``, inclusive."""

    def check(value: object) -> int:
        value = as_number(value)
        if isinstance(value, bool) or not isinstance(value, int) or not least <= value <= most:
            raise ValueError(f"must be a whole number from {least} to {most}, got {kind_of(value)}")
        return value

    return check


def _postgres_version(value: object) -> str:
    if isinstance(value, float):  # the parser has already turned 17.10 into 17.1
        raise ValueError('must be in quotes when it has a minor version, such as "17.10"')
    if not re.fullmatch(r"[1-9][0-9]?(\.[0-9]{1,2}){0,2}", str(value)):
        raise ValueError(f'must be a PostgreSQL version such as 17 or "17.4", got {kind_of(value)}')
    return str(value)


PostgresVersion = Annotated[str, PlainValidator(_postgres_version)]
Name = Annotated[str, PlainValidator(_name)]
TargetName = Annotated[str, PlainValidator(_targets, json_schema_input_type=str | list[str])]
DatabaseName = Annotated[str, PlainValidator(_database)]
RoleName = Annotated[str, PlainValidator(_role)]
Identifier = Annotated[str, PlainValidator(_identifier)]
Line = Annotated[str, PlainValidator(_line_of_text)]
Prose = Annotated[str, PlainValidator(_prose)]
Switch = Annotated[bool, PlainValidator(_switch)]
DurationS = Annotated[float, PlainValidator(_duration_s)]
RatePerS = Annotated[float, PlainValidator(_rate_per_s)]
HostAddress = Annotated[str, PlainValidator(_address)]
Address = Annotated[str, PlainValidator(_assigned_address)]
"""An IPv4 address, or "" to have one assigned."""
Subnet = Annotated[str, PlainValidator(_subnet)]
Size = Annotated[int, PlainValidator(whole(1, 10_000))]
NodeId = Annotated[int, PlainValidator(whole(1, 127))]
Port = Annotated[int, PlainValidator(whole(1, 65535))]
PortOrFree = Annotated[int, PlainValidator(whole(0, 65535))]
ParameterName = Annotated[str, PlainValidator(_parameter_name)]
Parameter = Annotated[str | int | float | bool, PlainValidator(_parameter)]
ProgramSettings = Mapping[ParameterName, Parameter]
"""The type of a cluster setting that passes parameters to a program: a mapping from parameter name to value."""


def _off_and_on(value: object) -> object:
    value = as_switch(value)
    if isinstance(value, bool):
        return "on" if value else "off"
    return value.lower() if isinstance(value, str) else value


OffAndOn = BeforeValidator(_off_and_on)
"""A validator for choices that include "off" and "on".

It maps true and yes to "on", maps false and no to "off", and converts other strings to lower case.
"""
