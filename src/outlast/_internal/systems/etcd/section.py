"""The ``etcd`` section of a cluster file, which selects the etcd binary and its options.

Source: etcd documentation, "Configuration options", and ``etcd --help`` of 3.4 and 3.5.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Annotated, Final, Literal, get_args

from pydantic import PlainValidator

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.document import did_you_mean, kind_of
from outlast._internal.base.config.fields import problem
from outlast._internal.base.config.sections import ClusterSection

EtcdChoice = Literal["any", "embedded", "machine"]
EtcdSection = EtcdChoice | Mapping[str, str | int | bool]
PROGRAM: Final = "program"
"""The key that selects the etcd binary when the section is a mapping."""

HEARTBEAT: Final = "heartbeat-interval"
ELECTION: Final = "election-timeout"
ELECTION_MAX_MS: Final = 50_000
QUOTA: Final = "quota-backend-bytes"
QUOTA_MIN_BYTES: Final = 65_536

_COUNT: Final = (r"0|[1-9]\d{0,17}", "a non-negative integer")
_MILLISECONDS: Final = (r"[1-9]\d{0,8}", "a positive integer (milliseconds)")
_SWITCH: Final = ("true|false", "on or off")
_TIME: Final = r"0|(\d{1,6}(ms|s|m|h))+"
_DURATION: Final = (_TIME, "a duration such as 100ms, 5s or 2h")

OPTIONS: Final[Mapping[str, tuple[str, tuple[str, str]]]] = {
    HEARTBEAT: ("100", _MILLISECONDS),
    ELECTION: ("1000", _MILLISECONDS),
    "initial-election-tick-advance": ("true", _SWITCH),
    "pre-vote": ("true", _SWITCH),
    "strict-reconfig-check": ("true", _SWITCH),
    QUOTA: ("0", (_COUNT[0], "a non-negative integer (bytes)")),
    "auto-compaction-mode": ("periodic", ("periodic|revision", "periodic or revision")),
    "auto-compaction-retention": ("0", (rf"\d{{1,6}}|{_TIME}", "an integer or a duration such as 5m")),
    "snapshot-count": ("100000", _COUNT),
    "max-snapshots": ("5", _COUNT),
    "max-wals": ("5", _COUNT),
    "backend-batch-interval": ("", _DURATION),
    "backend-batch-limit": ("0", _COUNT),
    "max-txn-ops": ("128", _COUNT),
    "max-request-bytes": ("1572864", _COUNT),
    "grpc-keepalive-min-time": ("5s", _DURATION),
    "grpc-keepalive-interval": ("2h", _DURATION),
    "grpc-keepalive-timeout": ("20s", _DURATION),
    "experimental-initial-corrupt-check": ("false", _SWITCH),
    "experimental-corrupt-check-time": ("0s", _DURATION),
    "experimental-enable-lease-checkpoint": ("false", _SWITCH),
    "experimental-compaction-batch-limit": ("1000", _COUNT),
    "experimental-warning-apply-duration": ("100ms", _DURATION),
    "metrics": ("basic", ("basic|extensive", "basic or extensive")),
    "log-level": ("info", ("debug|info|warn|error", "debug, info, warn or error")),
}
"""The options that a cluster file may set, as ``name: (default in etcd 3.5, (value pattern, description))``."""

_RESERVED: Final[Mapping[str, str]] = {
    r"name|.*-urls|initial-cluster.*|discovery.*|force-new-cluster|proxy.*": "Outlast sets the names and URLs",
    r".*-dir|config-file": "Outlast manages the members' file locations",
    r"(peer-)?(.*-file|client-cert-auth|auto-tls)": "Outlast issues the certificates; use tls=on",
    r"logger|log-outputs": "Outlast needs to read the members' logs",
    r"enable-grpc-gateway": "Patroni and Outlast connect to etcd through the gRPC gateway",
    r"unsafe-no-fsync": "use fsync=off with --system etcd instead",
}
_WORDS: Final = {"on": "true", "yes": "true", "off": "false", "no": "false"}


def chosen_etcd(section: EtcdSection) -> str:
    """Return which etcd binary the section selects: ``any``, ``embedded`` or ``machine``."""
    return section if isinstance(section, str) else str(section.get(PROGRAM, "any"))


def etcd_options(section: EtcdSection) -> dict[str, str]:
    """Return the options that the section sets, formatted for etcd's command line."""
    given = {} if isinstance(section, str) else section
    return {name: _text(value) for name, value in given.items() if name != PROGRAM}


def stated_timing_ms(section: EtcdSection) -> tuple[int, int] | None:
    """Return the configured heartbeat interval and election timeout, or None if the section sets neither.

    If the section sets only one of the two, etcd's default is used for the other.
    """
    options = etcd_options(section)
    if HEARTBEAT not in options and ELECTION not in options:
        return None
    heartbeat, election = (int(options.get(name, OPTIONS[name][0])) for name in (HEARTBEAT, ELECTION))
    return heartbeat, election


def _text(value: object) -> str:
    return str(value).lower() if isinstance(value, bool) else _WORDS.get(str(value), str(value))


def _check_option(name: str, value: object) -> None:
    if name not in OPTIONS:
        for pattern, reason in _RESERVED.items():
            if re.fullmatch(pattern, name):
                raise problem(f"cannot be set: {reason}", name)
        raise problem("is not a supported etcd option", name, hint=did_you_mean(name, OPTIONS))
    pattern, description = OPTIONS[name][1]
    if not isinstance(value, str | int) or not re.fullmatch(pattern, _text(value), re.ASCII):
        raise problem(f"must be {description}, got {kind_of(value)}", name)


def _section(value: object) -> EtcdSection:
    choices = get_args(EtcdChoice)
    if not isinstance(value, Mapping):
        if value not in choices:
            raise ValueError(
                f"must be one of {', '.join(choices)}, or a mapping of etcd options, got {kind_of(value)}"
            )
        return value  # type: ignore[return-value]
    for name, given in value.items():
        if name != PROGRAM:
            _check_option(str(name), given)
        elif given not in choices:
            raise problem(f"must be one of {', '.join(choices)}, got {kind_of(given)}", PROGRAM)
    heartbeat, election = stated_timing_ms(value) or (0, 0)
    if not 5 * heartbeat <= election <= ELECTION_MAX_MS:
        raise problem(
            f"{ELECTION} must be between 5 × {HEARTBEAT} and {ELECTION_MAX_MS} ms, got {election} ms with a "
            f"heartbeat of {heartbeat} ms",
            ELECTION if ELECTION in value else HEARTBEAT,
        )
    if 0 < int(etcd_options(value).get(QUOTA, 0)) < QUOTA_MIN_BYTES:
        raise problem(
            f"must be at least {QUOTA_MIN_BYTES}, because the cluster writes that much during startup", QUOTA
        )
    retention = etcd_options(value).get("auto-compaction-retention", "0")
    if value.get("auto-compaction-mode") == "revision" and not retention.isdecimal():
        raise problem(f"must be a number of revisions, got {retention}", "auto-compaction-retention")
    return dict(value)


EtcdSetting = Annotated[EtcdSection, PlainValidator(_section, json_schema_input_type=EtcdSection)]


def _check(spec: ClusterSpec) -> None:
    if etcd_options(ETCD.of(spec)) and "etcd" not in (spec.system, spec.traits.dcs):
        raise problem(
            f"etcd options do not apply, because this {spec.system} cluster does not use etcd", "etcd"
        )


ETCD: Final[ClusterSection[EtcdSection]] = ClusterSection(
    "etcd",
    lambda: "any",
    "the etcd binary to use: embedded (3.5.1, from PyPI), machine (found on PATH) or any (the first available); or "
    "a mapping of etcd options, such as {program: any, quota-backend-bytes: …}",
    annotation=EtcdSetting,
    is_shared=True,
    check=_check,
    shorthand=PROGRAM,
    before="shards",
)
