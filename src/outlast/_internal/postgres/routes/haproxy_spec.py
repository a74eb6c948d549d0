"""The ``haproxy`` section of a cluster file: the health checks, timeouts and limits that the user can set.

Source: HAProxy configuration manual, "timeout …", "server and default-server options", "balance", "option
httpchk".
"""

from __future__ import annotations

import re
from typing import Annotated, Final, Literal

from pydantic import Field, PlainValidator
from pydantic.dataclasses import dataclass

from outlast._internal.base.config.document import kind_of
from outlast._internal.base.config.fields import STRICT, Switch, whole
from outlast._internal.base.config.sections import ClusterSection

_TIME = re.compile(r"[0-9]{1,9}(us|ms|s|m|h|d)?")
_UNIT_S: Final = {"us": 1e-6, "ms": 1e-3, "": 1e-3, "s": 1.0, "m": 60.0, "h": 3600.0, "d": 86400.0}
_CHECK = re.compile(r"/[A-Za-z0-9_./?&=%-]{0,199}")


def _time(value: object) -> str:
    text = str(value) if isinstance(value, int) and not isinstance(value, bool) else value
    if not isinstance(text, str) or not _TIME.fullmatch(text):
        raise ValueError(f"must be an HAProxy time value, such as 500ms, 2s or 30m, got {kind_of(value)}")
    return text


def _check(value: object) -> str:
    if value is None:  # This is what `--set haproxy.write_check=` gives.
        return ""
    if not isinstance(value, str) or (value and not _CHECK.fullmatch(value)):
        raise ValueError(f"must be a path such as /primary or /replica?lag=1MB, got {kind_of(value)}")
    return value


HaproxyTime = Annotated[str, PlainValidator(_time)]
CheckPath = Annotated[str, PlainValidator(_check)]
Count = Annotated[int, PlainValidator(whole(1, 1_000_000))]


@dataclass(frozen=True, slots=True, kw_only=True, config=STRICT)
class HaproxySpec:
    """The settings of every HAProxy. These defaults detect a role change quickly; HAProxy's own take seconds."""

    maxconn: Count = Field(default=2000, description="maximum number of concurrent connections")
    timeout_connect: HaproxyTime = Field(default="2s", description="timeout for connecting to a server")
    timeout_check: HaproxyTime = Field(default="1s", description="timeout for a health check response")
    timeout_queue: HaproxyTime = Field(
        default="2s", description="maximum time that a connection waits in the queue for a server"
    )
    timeout_client: HaproxyTime = Field(default="1h", description="client inactivity timeout")
    timeout_server: HaproxyTime = Field(default="1h", description="server inactivity timeout")
    retries: Annotated[int, PlainValidator(whole(0, 100))] = Field(
        default=3, description="number of retries after a failed connection to a server"
    )
    balance: Literal["roundrobin", "static-rr", "leastconn", "first", "source"] = Field(
        default="roundrobin", description="load-balancing algorithm"
    )
    inter: HaproxyTime = Field(default="500ms", description="interval between health checks")
    fastinter: HaproxyTime = Field(
        default="200ms", description="interval between health checks while a node is changing state"
    )
    downinter: HaproxyTime = Field(
        default="250ms", description="interval between health checks while a node is down"
    )
    fall: Count = Field(default=2, description="consecutive failed checks before a node is marked down")
    rise: Count = Field(default=1, description="consecutive successful checks before a node is marked up")
    server_maxconn: Count | None = Field(
        default=None, description="maximum number of connections per server (null for no limit)"
    )
    shutdown_sessions: Switch = Field(
        default=True,
        description="close a node's sessions when it is marked down (on-marked-down shutdown-sessions)",
    )
    write_check: CheckPath = Field(
        default="", description="Patroni health check path for the write port (/primary if empty)"
    )
    read_check: CheckPath = Field(
        default="", description="Patroni health check path for the read port (/replica if empty)"
    )


def _seconds(time: str) -> float:
    digits = time.rstrip("usmhd")
    return int(digits) * _UNIT_S[time[len(digits) :]]


def rise_s(own: HaproxySpec) -> float:
    """Return how long HAProxy may take to mark a new primary as up."""
    return _seconds(own.downinter) + (own.rise - 1) * _seconds(own.fastinter)


HAPROXY_SECTION: Final = ClusterSection(
    "haproxy",
    HaproxySpec,
    "HAProxy health checks, timeouts and connection limits",
    needs_servers=True,
    before="environment",
)
