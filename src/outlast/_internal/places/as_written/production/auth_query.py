"""Decides whether the workload logs in through PgBouncer's ``auth_query``, or needs a password file entry."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.deployment.facts.model import AuthFunction
from outlast._internal.deployment.formats.pgbouncer import auth_file_entries, secret_form
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.model.pgbouncer import PgbouncerConfig, pgbouncer_of
from outlast._internal.deployment.services import HostService, running
from outlast._internal.deployment.settings import auth_function_name
from outlast._internal.places.as_written.production.entry import application, password_files, pooler_passwords

_FROM_CATALOG: Final = re.compile(r"(?i)\bfrom\s+(pg_catalog\.)?pg_(shadow|authid)\b")
_COLUMNS: Final = re.compile(r'(?i)\s*select\s+(?:\w+\.)?("\w+"|\w+)\s*,\s*(?:\w+\.)?("\w+"|\w+)\s+from\b')
_STATEMENT: Final = (
    r'(?is)\bcreate\s+(?:or\s+replace\s+)?function\s+(?:"?\w+"?\.)?"?{name}"?'
    r"(?P<rest>\s*\([^;$]*(?P<quote>\$\w*\$).*?(?P=quote)[^;]*)"
)
"""A pattern for the statement that creates a function with a dollar-quoted body."""
_GUESSED_FUNCTION: Final = "the lab guesses that it looks up the password of any role, and creates it"
_LOOKUP: Final = """
CREATE OR REPLACE FUNCTION {name}(text) RETURNS TABLE ({user} text, {secret} text) SECURITY DEFINER LANGUAGE sql
AS 'SELECT login.usename::text, login.passwd FROM pg_catalog.pg_shadow login WHERE login.usename = $1'
"""


def require_auth_function(stack: Stack) -> None:
    """Raise ConfigError if the workload needs an ``auth_query`` function that ``outlast collect`` did not find.

    The lab does not supply such a function, because production may lack it. The workload does not need the function
    if its database role is in a pooler's password file.
    """
    if stack.observed is None or _is_observed(stack):
        return
    for pooler in running(stack, "pgbouncer"):
        configuration = pgbouncer_of(pooler)
        function = auth_function_name(configuration.value("auth_query"))
        if not function or not configuration.has_auth_user or _is_created(stack, function[1]):
            continue
        listed = "\n".join(owner.host.text(path) for owner, path in password_files(stack))
        if f'"{application(stack)[0]}"' not in listed:
            raise ConfigError(
                f"auth_query calls {'.'.join(filter(None, function))}, which outlast collect did not find on the "
                "primary",
                file=pooler.host.source(pooler.config).file,
                hint="create the function if it is missing. Then collect again, with access to the primary's databases",
            )


@dataclass(frozen=True, slots=True)
class SuppliedFunction:
    """An ``auth_query`` function that the lab creates in place of a deployment step.

    Attributes:
        origin: The user's file that has the definition, or "" if the lab guessed it.
    """

    function: AuthFunction
    origin: str = ""


def supplied_function(stack: Stack) -> SuppliedFunction | None:
    """Return the function that ``auth_query`` calls, unless the hosts were collected or a script creates it."""
    queries = [pgbouncer_of(service).value("auth_query") for service in running(stack, "pgbouncer")]
    query = next(filter(auth_function_name, queries), "")
    called = auth_function_name(query)
    if not called or stack.observed or _is_created(stack, called[1]):
        return None
    schema, name = called[0] or "public", called[1]
    qualified = f'"{schema}"."{name}"'
    statement = re.compile(_STATEMENT.format(name=re.escape(name)))
    for host in stack.hosts:
        for file in host.files.values():
            if own := statement.search(file.text):
                definition = f"CREATE OR REPLACE FUNCTION {qualified}{own['rest']}"
                return SuppliedFunction(AuthFunction(schema, name, definition), file.origin)
    columns = _COLUMNS.match(query)
    user, secret = columns.groups() if columns else ("usename", "passwd")
    return SuppliedFunction(
        AuthFunction(schema, name, _LOOKUP.format(name=qualified, user=user, secret=secret))
    )


def auth_users(stack: Stack, database: str) -> dict[str, str]:
    """Return the plain-text password of each PgBouncer ``auth_user`` of the lab's database, by role name.

    The password is "" if the pooler has no password file. Such a pooler logs in without a password, for example
    through a ``trust`` rule. A role is left out if there is a password file that lacks its plain-text password, or if
    its ``auth_query`` cannot run in the lab.
    """
    users: dict[str, str] = {}
    for pooler in map(pgbouncer_of, running(stack, "pgbouncer")):
        user = _auth_user(pooler, database)
        password = pooler.listed_users.get(user, "")
        has_plain_password = password and not secret_form(password)
        if user and (has_plain_password or pooler.auth_file is None) and _can_query(stack, pooler, database):
            users[user] = users.get(user) or password
    return users


def files_lacking_workload(spec: ClusterSpec, stack: Stack) -> Iterator[tuple[HostService, str]]:
    """Yield each pooler whose password file needs an entry for the workload's role, with the path of that file."""
    if spec.user in pooler_passwords(stack):
        return
    users = auth_users(stack, spec.database)
    for service, path in password_files(stack):
        if service.program != "pgbouncer" or not _relies_on(pgbouncer_of(service), users, spec.user):
            yield service, path


def with_entry(pooler: HostService, path: str, user: str, password: str) -> str:
    """Return the text of a pooler's password file with an entry for a user, in place of any that it has.

    A new entry follows the first one. PgBouncer stops reading at a broken line, so an entry at the end could be lost
    although the user's own are not.
    """
    is_pgbouncer = pooler.program == "pgbouncer"
    start, secret = (f'"{user}"', f' "{password}"') if is_pgbouncer else (f"{user}:", f"TEXT{password}")
    lines = pooler.host.text(path).splitlines()
    if any(line.startswith(start) for line in lines):
        lines = [start + secret if line.startswith(start) else line for line in lines]
    else:
        place = next((number for number, line in enumerate(lines, start=1) if auth_file_entries(line)), 0)
        lines.insert(place, start + secret)
    return "\n".join([*lines, ""])


def _relies_on(pooler: PgbouncerConfig, lookup_users: Collection[str], user: str) -> bool:
    """Return whether a user's login through this pooler depends on ``auth_query``.

    `lookup_users` are the roles with which the poolers can run ``auth_query``. A pooler may lack an ``auth_user`` by
    mistake while other poolers have one. The result can be True for that pooler too. The caller then does not add
    `user` to the pooler's password file, because the entry would hide the missing ``auth_user``.
    """
    if not lookup_users or pooler.auth_file is None or user in pooler.listed_users:
        return False
    return pooler.has_auth_user or set(pooler.listed_users).issubset(lookup_users)


def login_differences(spec: ClusterSpec, stack: Stack) -> Iterator[LabDifference]:
    """Yield what the lab adds or replaces so that the workload can log in through the poolers."""
    for service, path in files_lacking_workload(spec, stack):
        lab = "the lab's copy has an entry for it"
        if service.program == "pgbouncer" and pgbouncer_of(service).has_auth_user:
            lab += ", so auth_user and auth_query are not tested"
        yours = f"{path} has no plain password for {spec.user}"
        yield LabDifference(file=stack.origin, yours=yours, lab=lab, decisive=False)
    users = auth_users(stack, spec.database)
    if users and (supplied := supplied_function(stack)):
        lab = f"the lab creates it from {supplied.origin}" if supplied.origin else _GUESSED_FUNCTION
        yours = f"auth_query calls {supplied.function.name}, which no script creates"
        yield LabDifference(file=stack.origin, yours=yours, lab=lab, decisive=False)
    for user in users:
        lab = "the lab creates that role and its access to the passwords, unless your files do"
        yield LabDifference(file=stack.origin, yours=f"auth_user is {user}", lab=lab, decisive=False)


def _auth_user(pooler: PgbouncerConfig, database: str) -> str:
    lines = [line for line in pooler.databases.values() if line.dbname in (database, "*")]
    return pooler.auth_user_of(min(lines, key=lambda line: line.name == "*")) if lines else ""


def _can_query(stack: Stack, pooler: PgbouncerConfig, database: str) -> bool:
    if pooler.value("auth_type") not in ("", "md5", "scram-sha-256", "hba"):
        # With any other auth_type, the client does not log in with SCRAM. PgBouncer can use a SCRAM secret from
        # auth_query for the server login only if the client logged in with SCRAM.
        return False
    places = [line.options.get("auth_dbname", "") for line in pooler.databases.values()]
    if not {pooler.value("auth_dbname"), *places} <= {"", "postgres", database}:
        return False
    query = pooler.value("auth_query")
    if function := auth_function_name(query):
        return stack.observed is None or _is_observed(stack) or _is_created(stack, function[1])
    return not query or _FROM_CATALOG.search(query) is not None


def _is_observed(stack: Stack) -> bool:
    return stack.observed is not None and any(host.auth_function for host in stack.observed.hosts)


def _is_created(stack: Stack, name: str) -> bool:
    definition = re.compile(rf'(?i)\bfunction\s+(\S+\.)?\\?"?{re.escape(name)}\b')
    return any(
        definition.search(file.text) for host in stack.hosts for file in host.files.values() if file.is_read
    )
