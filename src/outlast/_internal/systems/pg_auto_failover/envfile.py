"""Reads env files, such as the ``.env.test`` and ``.env.prod`` profiles of the pg_auto_failover lab.

    LOAD_SCHEMA, LOAD_TEST_DATA     Whether to create the healthcare schema, and to load sample rows.
    APP_USER, APP_PASSWORD          The application's role. By default, each lab generates a password.
    POSTGRES_PASSWORD               The superuser's password. By default, each lab generates one.
    PG_HBA_CIDR                     A network that may connect. It becomes a pg_hba line on every node.
    PG_WAL_SENDER_TIMEOUT           PostgreSQL's wal_sender_timeout, in milliseconds.
    PG_AUTOCTL_HEARTBEAT_INTERVAL   The seconds between the monitor's health checks.
    PG_AUTOCTL_<SETTING>            A monitor or keeper setting in its own unit, such as
                                    PG_AUTOCTL_PRIMARY_DEMOTE_TIMEOUT.
    PG_AUTOCTL_DEBUG                Passed to pg_autoctl. The lab sets pg_autoctl's other options itself.

The syntax is that of shell assignments, but nothing is expanded, so a password may contain ``$``. Passwords
never appear in a ClusterSpec, a repr or an error. Other programs often share the file, so an unknown key
causes a warning instead of an error.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from difflib import get_close_matches
from ipaddress import ip_network
from pathlib import Path

from pydantic import TypeAdapter, ValidationError

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.document import read_text
from outlast._internal.base.config.fields import RoleName
from outlast._internal.base.config.formats.env import parse_env
from outlast._internal.base.config.formats.templates import placeholder_in, unfilled
from outlast._internal.base.errors import ConfigError
from outlast._internal.postgres.section import DATASET, POSTGRESQL, with_parameters
from outlast._internal.systems.pg_auto_failover.section import (
    KEEPER_DEFAULTS,
    MONITOR_DEFAULTS,
    PG_AUTO_FAILOVER,
)

_KEYS = ("LOAD_SCHEMA", "LOAD_TEST_DATA", "APP_USER", "APP_PASSWORD", "POSTGRES_PASSWORD", "PG_HBA_CIDR")
_AUTOCTL = {
    f"PG_AUTOCTL_{name.upper()}": name for name in (*MONITOR_DEFAULTS, *KEEPER_DEFAULTS, "monitor_keepalives")
}
_HEARTBEAT = "PG_AUTOCTL_HEARTBEAT_INTERVAL"
_DEBUG = "PG_AUTOCTL_DEBUG"
_WAL_SENDER = "PG_WAL_SENDER_TIMEOUT"
_KNOWN = (*_KEYS, *_AUTOCTL, _HEARTBEAT, _DEBUG, _WAL_SENDER)
_NEAR_MISS = 0.8
"""An unknown key is reported as a misspelling if its similarity to a known key is at least this ratio.

The value is chosen so that APP_USR is reported and APP_PORT is not.
"""
_SWITCH = {
    "true": True,
    "on": True,
    "yes": True,
    "1": True,
    "false": False,
    "off": False,
    "no": False,
    "0": False,
}


@dataclass(frozen=True, slots=True)
class EnvSettings:
    """The settings of an env file. A field that the file does not set is None or empty. The repr omits secrets.

    Attributes:
        notes: Warnings about unused keys.
    """

    load_schema: bool | None = None
    load_test_data: bool | None = None
    app_user: str | None = None
    app_password: str | None = field(default=None, repr=False)
    postgres_password: str | None = field(default=None, repr=False)
    pg_hba_cidr: str | None = None
    autoctl: Mapping[str, int] = field(default_factory=dict)
    environment: Mapping[str, str] = field(default_factory=dict, repr=False)
    notes: tuple[str, ...] = ()
    wal_sender_timeout_ms: int | None = None

    def without_timeouts_in(self, sets: Sequence[str]) -> EnvSettings:
        """Return these settings without the timeouts that the values of ``--set`` name, so that those prevail."""
        named = set(re.findall(r"\w+", " ".join(sets)))
        autoctl = {name: value for name, value in self.autoctl.items() if name not in named}
        sender_ms = None if "wal_sender_timeout" in named else self.wal_sender_timeout_ms
        return replace(self, autoctl=autoctl, wal_sender_timeout_ms=sender_ms)

    def applied_to(self, spec: ClusterSpec) -> ClusterSpec:
        """Return ``spec`` with these settings applied, except for the passwords, which go to the lab's credentials."""
        if self.app_user is not None:
            spec = replace(spec, user=self.app_user)
        if self.load_schema is not None:
            spec = DATASET.replace(spec, (DATASET.of(spec) or "healthcare") if self.load_schema else None)
        if self.load_test_data is not None:
            spec = replace(spec, sample_rows=self.load_test_data)
        if self.pg_hba_cidr is not None:
            line = f"host all all {self.pg_hba_cidr} scram-sha-256"
            postgresql = replace(POSTGRESQL.of(spec), pg_hba=(*POSTGRESQL.of(spec).pg_hba, line))
            spec = POSTGRESQL.replace(spec, postgresql)
        if self.wal_sender_timeout_ms is not None:
            spec = with_parameters(spec, {"wal_sender_timeout": f"{self.wal_sender_timeout_ms}ms"})
        if self.autoctl and spec.system != "pg_auto_failover":
            raise ConfigError(
                f"PG_AUTOCTL_* variables apply only to pg_auto_failover, but {spec.name} uses {spec.system}"
            )
        spec = PG_AUTO_FAILOVER.replace(spec, {**PG_AUTO_FAILOVER.of(spec), **self.autoctl})
        return replace(spec, environment={**spec.environment, **self.environment})

    def passwords(self, user: str, superuser: str) -> dict[str, str]:
        """Return the passwords that the file sets, by role. ``user`` is the application's role."""
        chosen = {user: self.app_password, superuser: self.postgres_password}
        return {name: password for name, password in chosen.items() if password is not None}


def load_env_file(path: str | Path) -> EnvSettings:
    """Read an env file. A ConfigError names the file, the key and the line, but omits the value."""
    values = parse_env(read_text(Path(path)), file=str(path), wanted=_KNOWN)
    for key, (value, line) in values.items():
        placeholder = placeholder_in(value)
        if placeholder and (placeholder == value or not key.endswith("PASSWORD")):
            raise unfilled(f"{placeholder[:2]}…{placeholder[-2:]}", file=str(path), key=key, line=line)
    return EnvSettings(
        load_schema=_switch(values, "LOAD_SCHEMA", str(path)),
        load_test_data=_switch(values, "LOAD_TEST_DATA", str(path)),
        app_user=_name(values, "APP_USER", str(path)),
        app_password=_text(values, "APP_PASSWORD"),
        postgres_password=_text(values, "POSTGRES_PASSWORD"),
        pg_hba_cidr=_network(values, "PG_HBA_CIDR", str(path)),
        autoctl=_autoctl(values, str(path)),
        environment={key: value for key, (value, _) in values.items() if key == _DEBUG},
        notes=_unused(values, str(path)),
        wal_sender_timeout_ms=_integer(values, _WAL_SENDER, str(path), "milliseconds")
        if _WAL_SENDER in values
        else None,
    )


_Values = dict[str, tuple[str, int]]


def _unused(values: _Values, file: str) -> tuple[str, ...]:
    """Return a warning for each key that looks misspelt, and a single warning that lists all other unused keys."""
    notes, foreign = [], []
    for key, (_, line) in values.items():
        if key in _KNOWN:
            continue
        if close := get_close_matches(key.upper(), _KNOWN, n=1, cutoff=_NEAR_MISS):
            notes.append(f"{file}:{line}: {key} is not used; did you mean {close[0]}?")
        else:
            foreign.append(key)
    if foreign:
        notes.append(f"{file}: not used by Outlast: {', '.join(foreign)}")
    return tuple(notes)


def _autoctl(values: _Values, file: str) -> dict[str, int]:
    """Return the monitor and keeper settings, under pg_auto_failover's names for them."""
    settings = {}
    for key in values:
        if key == _HEARTBEAT:
            settings["health_check_period"] = _integer(values, key, file, "seconds") * 1000
        elif key in _AUTOCTL:
            settings[_AUTOCTL[key]] = _integer(values, key, file, "the unit that the setting uses")
    return settings


def _integer(values: _Values, key: str, file: str, unit: str) -> int:
    value, line = values[key]
    if not value.isdecimal():
        hint = f"specify a number without a suffix, in {unit}"
        raise ConfigError("must be a non-negative integer", file=file, key=key, line=line, hint=hint)
    return int(value)


def _text(values: _Values, key: str) -> str | None:
    return values[key][0] or None if key in values else None


def _name(values: _Values, key: str, file: str) -> str | None:
    value = _text(values, key)
    try:
        return value and TypeAdapter(RoleName).validate_python(value)
    except ValidationError:
        hint = "use up to 63 letters, digits, - and _, and do not use the name of a built-in role"
        raise ConfigError("is not a valid name", file=file, key=key, line=values[key][1], hint=hint) from None


def _switch(values: _Values, key: str, file: str) -> bool | None:
    value = _text(values, key)
    if value is None:
        return None
    if value.lower() not in _SWITCH:
        raise ConfigError("must be true or false", file=file, key=key, line=values[key][1])
    return _SWITCH[value.lower()]


def _network(values: _Values, key: str, file: str) -> str | None:
    value = _text(values, key)
    if value is None:
        return None
    try:
        return str(ip_network(value))
    except ValueError:
        hint = "use CIDR notation, for example 172.28.0.0/24"
        raise ConfigError(
            "must be a network address", file=file, key=key, line=values[key][1], hint=hint
        ) from None
