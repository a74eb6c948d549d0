"""Interprets the image tags and environment variables of PostgreSQL and its poolers, for any cluster manager.

Source: documentation of the images postgres, bitnami/postgresql, bitnami/pgpool, pgpool/pgpool and
edoburu/pgbouncer.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from outlast._internal.base.config.importers.base import At
from outlast._internal.deployment.compose.container import Container
from outlast._internal.deployment.compose.images import VERSION_IN_PACKAGE, VERSION_IN_TAG, VERSION_NUMBER
from outlast._internal.deployment.compose.variables import Text
from outlast._internal.translate.draft import Draft
from outlast._internal.translate.evidence import Fact, Precedence
from outlast._internal.translate.postgres import note_unfilled_version, take_version, why_no_user

_PGPOOL: Final[Mapping[str, str]] = {
    "PGPOOL_ENABLE_LOAD_BALANCING": "load_balance_mode",
    "PGPOOL_ENABLE_STATEMENT_LOAD_BALANCING": "statement_level_load_balance",
} | {
    f"PGPOOL_{name.upper()}": name
    for name in (
        *(
            "num_init_children",
            "max_pool",
            "reserved_connections",
            "child_max_connections",
            "child_life_time",
        ),
        *("client_idle_limit", "connection_life_time", "disable_load_balance_on_write", "sr_check_period"),
        *(
            "health_check_period",
            "health_check_timeout",
            "health_check_max_retries",
            "health_check_retry_delay",
        ),
        "failover_on_backend_error",
    )
}
_HEALTH_CHECKS: Final = {  # (Pgpool-II's default, the default of Bitnami's image)
    "health_check_period": ("0", "30"),
    "health_check_timeout": ("20", "10"),
    "health_check_max_retries": ("0", "5"),
    "health_check_retry_delay": ("1", "5"),
}
_PGBOUNCER: Final = (
    *("pool_mode", "default_pool_size", "min_pool_size", "reserve_pool_size", "reserve_pool_timeout"),
    *("max_client_conn", "max_db_connections", "max_user_connections", "max_prepared_statements"),
    *("query_wait_timeout", "server_idle_timeout", "server_lifetime", "idle_transaction_timeout"),
)


def take_database(draft: Draft, container: Container) -> None:
    """Import the application's database name and role from a server's environment variables into ``draft``."""
    if name := container.variable("POSTGRES_DB", "POSTGRESQL_DATABASE", "PGDATABASE"):
        if re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9_-]{0,62}", name) and name != "postgres":
            draft.take(name.at, ("database",), str(name))
        else:
            draft.leave_out(name.at, "this database name is reserved or not valid in a lab", harmless=True)
    if user := container.variable("POSTGRES_USER", "POSTGRESQL_USERNAME", "PGUSER"):
        reason = why_no_user(draft, user)
        draft.leave_out(user.at, reason, harmless=True) if reason else draft.take(
            user.at, ("user",), str(user)
        )


def take_image_version(draft: Draft, container: Container) -> None:
    """Import a server's PostgreSQL version from its environment variables, its Dockerfile or its image's tag."""
    found: list[tuple[re.Match[str] | None, At]] = []
    if chosen := container.variable("PGVERSION"):  # Spilo's image has several versions, and this selects one
        found.append((re.match(VERSION_NUMBER, chosen), chosen.at))
    found.append((VERSION_IN_TAG.search(container.base_image), container.base_image.at))
    for run in container.stage.runs if container.stage else ():
        found.append((VERSION_IN_PACKAGE.search(run.text), At(run.file, run.text.count("\n") + 1, "RUN")))
    arguments = [
        value
        for name, value in (container.build.get("args") or {}).items()
        if re.fullmatch(r"(PG|POSTGRES\w*?)_?(VERSION|MAJOR)", name)
    ]
    for value in (container.variable("PG_VERSION", "PG_MAJOR"), *arguments):
        if isinstance(value, Text):
            found.append((re.match(VERSION_NUMBER, value), value.at))
    found.append((VERSION_IN_TAG.search(container.image), container.image.at))
    number, at = next(((match[1], at) for match, at in found if match), (None, container.base_image.at))
    if number is None:
        for text in filter(None, (container.base_image, container.variable("PGVERSION", "PG_VERSION"))):
            note_unfilled_version(draft, text, text.at)
        draft.unknown(Fact.VERSION, "the image name does not include a version", at)
    else:
        take_version(draft, number, at)


def take_pgpool_defaults(draft: Draft, container: Container) -> None:
    """Import the default health check settings of a Pgpool-II container's image.

    The defaults differ between images. The names of the container's variables show which image it uses.
    """
    for name, (own, bitnami) in _HEALTH_CHECKS.items():
        if "PGPOOL_BACKEND_NODES" in container.env:
            draft.default(("pgpool", name), bitnami, "the default of Bitnami's image")
        elif any(key.startswith("PGPOOL_PARAMS_") for key in container.env):
            draft.default(("pgpool", name), own, "Pgpool-II's default")


def take_service_variable(draft: Draft, kind: str, at: At, key: str, value: str) -> bool:
    """Import a variable of a Pgpool-II or PgBouncer container, and return whether it sets a known setting.

    A value in a configuration file takes precedence over the variable.
    """
    if kind == "pgpool":
        name = key.removeprefix("PGPOOL_PARAMS_").lower()
        name = name if key.startswith("PGPOOL_PARAMS_") and name in _PGPOOL.values() else _PGPOOL.get(key, "")
    else:
        name = key.removeprefix("PGBOUNCER_").lower() if kind == "pgbouncer" else ""
        name = name if name in _PGBOUNCER else ""
    if not name or not value:
        return False
    value = {"yes": "on", "on": "on", "no": "off", "off": "off"}.get(value.lower(), value)
    draft.take(at, (kind, name), value, precedence=Precedence.WEAK)
    return True
