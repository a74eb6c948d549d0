"""Chooses the login for a cluster in Kubernetes: the user, the database, and where the password is kept.

The password itself is never returned.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final

from outlast._internal.base.errors import ConfigError
from outlast._internal.places.kubernetes.discovery.pod_groups import listed_names
from outlast._internal.places.kubernetes.kubectl import Kubectl
from outlast._internal.places.kubernetes.operators.base import DatabaseLogin
from outlast._internal.places.kubernetes.variables import content, read_secret, readable

LOG: Final = logging.getLogger("outlast.plugins.kubernetes.discovery.logins")

_OTHER_SECRET: Final = (
    "choose another Secret with --secret NAME[/KEY], or pass --secret '' to use PGPASSWORD or PGPASSFILE"
)
_PASSWORD_KEYS: Final = ("password", "superuser-password", "postgres-password", "PATRONI_SUPERUSER_PASSWORD")


async def choose_login(
    kubectl: Kubectl, logins: Sequence[DatabaseLogin], options: Mapping[str, str]
) -> DatabaseLogin:
    """Return the first login that exists and matches the options, with its user and database filled in.

    Raises ConfigError or UnavailableError for a Secret that cannot be used.
    """
    user = options.get("user", "")
    if "secret" in options:
        login = await _stated(kubectl, options["secret"], logins, user)
    else:
        login = await _first_usable(kubectl, logins, user)
    return replace(
        login,
        user=user or login.user or "postgres",
        database=options.get("database") or login.database or "postgres",
    )


async def _first_usable(kubectl: Kubectl, logins: Sequence[DatabaseLogin], user: str) -> DatabaseLogin:
    for login in logins:
        if user and login.user not in ("", user):
            continue
        if login.variable:
            return login
        if not login.secret:
            continue
        if login.optional or (user and not login.user):
            if not (secret := await readable(kubectl, "secret", login.secret)):
                continue
            values = content(secret)
        else:
            values = await read_secret(kubectl, login.secret, _OTHER_SECRET)
        if user in ("", (completed := _completed(login, values)).user):
            return completed
    LOG.warning(
        "note: no Secret was found for %s, so the password is read from PGPASSWORD or PGPASSFILE; use --secret to "
        "specify one",
        f"the user {user}" if user else "this cluster",
    )
    return DatabaseLogin(logins[0].user, logins[0].database) if logins else DatabaseLogin()


async def _stated(kubectl: Kubectl, stated: str, logins: Sequence[DatabaseLogin], user: str) -> DatabaseLogin:
    name, _, key = stated.partition("/")
    usual = next((login for login in logins if login.user == user), logins[0] if logins else DatabaseLogin())
    if not name:
        return DatabaseLogin(usual.user, usual.database)
    values = await read_secret(kubectl, name, _OTHER_SECRET)
    known = next((login for login in logins if login.secret == name and key in ("", login.key)), None)
    if known and user in ("", known.user):
        return _completed(known, values)
    guesses = [*(key for key in _PASSWORD_KEYS if key in values), *(values if len(values) == 1 else ())]
    login = _completed(DatabaseLogin(secret=name, key=key or next(iter(guesses), "password")), values)
    if user and login.user not in ("", user) and not key:
        raise ConfigError(
            f"the Secret {name} belongs to a user other than {user}",
            key="--secret",
            hint=f"to use it anyway, pass --secret {name}/{login.key}",
        )
    return replace(login, user=login.user or usual.user, database=login.database or usual.database)


def _completed(login: DatabaseLogin, values: Mapping[str, str]) -> DatabaseLogin:
    """Fill in a login's user and database from its Secret. Raises ConfigError if the password key is missing."""
    if login.key not in values:
        raise ConfigError(
            f"the Secret {login.secret} has no key {login.key} (available keys: "
            f"{listed_names(sorted(values)) or 'none'})",
            hint=_OTHER_SECRET,
        )
    return replace(
        login,
        user=login.user or values.get("username") or values.get("user", ""),
        database=login.database or values.get("dbname", "").strip("*"),
    )
