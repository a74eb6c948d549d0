"""Builds the environment of a user's program: the user's variables, with connection settings that point to the lab."""

from __future__ import annotations

import os
import re
import shutil
import sys
from collections.abc import Collection, Mapping
from pathlib import Path
from string import Template
from typing import Final
from urllib.parse import quote, urlencode

from psycopg.conninfo import conninfo_to_dict

from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.postgres.application.env_files import read_env_file
from outlast._internal.postgres.application.env_secrets import check_env_file_sizes
from outlast._internal.postgres.application.http_settings import (
    NUMBER_VARIABLE,
    VARIABLE_IN_URL,
    Request,
    secrets,
)
from outlast._internal.postgres.application.settings import ProgramSettings
from outlast._internal.postgres.clients.own_program import environment

PRIMARY_NAME: Final = "primary.outlast"
CLIENT_PROGRAMS: Final = (
    "psql",
    "pgbench",
    "pg_dump",
    "pg_dumpall",
    "pg_restore",
    "pg_isready",
    "createdb",
    "dropdb",
)
_OTHER_DATABASE: Final = re.compile(
    r"PG(HOST|HOSTADDR|PORT|DATABASE|USER|PASS\w+|SERVICE\w*|SSL\w*|REQUIRE\w+|GSS\w+|CHANNELBINDING)"
)
_ASKS_FOR_PRIMARY: Final = ("target_session_attrs", "targetServerType")
_SYSTEM_DIRECTORY: Final = re.compile(r"(/usr(/local)?)?/s?bin/?")
_PROVIDED: Final = (
    *("PGHOST", "PGPORT", "PGDATABASE", "PGUSER", "PGPASSFILE", "DATABASE_URL", "JDBC_DATABASE_URL"),
    *("OUTLAST_HOST", "OUTLAST_PORT", "OUTLAST_PASSWORD"),
)


def search_path(settings: ProgramSettings) -> str:
    """Return the PATH for the user's program.

    Unless the drill's ``env`` sets PATH, the directory of Outlast's Python is inserted before the first system
    directory. If it is on PATH already, it keeps its place.
    """
    if "PATH" in settings.env:
        return Template(settings.env["PATH"]).safe_substitute(os.environ)
    own, directories = str(Path(sys.executable).parent), os.get_exec_path()
    if own in directories:
        return os.pathsep.join(directories)
    first = next(
        (at for at, directory in enumerate(directories) if _SYSTEM_DIRECTORY.fullmatch(directory)),
        len(directories),
    )
    return os.pathsep.join([*directories[:first], own, *directories[first:]])


def check_runnable(workload: str, settings: ProgramSettings) -> None:
    """Raise ConfigError if the workload's settings name a program or an environment variable that does not exist."""
    commands = [("argv", tuple(settings.argv))]
    commands += [(f"processes.{name}", process) for name, process in settings.processes.items()]
    # The setup commands may build a program that is named by a path, so such programs are not checked.
    if settings.setup:
        commands = [
            ("setup", settings.setup[0]),
            *(command for command in commands if command[1] and "/" not in command[1][0]),
        ]
    commands += [(f"sidecars.{name}", sidecar.argv) for name, sidecar in settings.sidecars.items()]
    for key, argv in commands:
        if argv and argv[0] not in CLIENT_PROGRAMS and not shutil.which(argv[0], path=search_path(settings)):
            raise ConfigError(
                f"program not found, or not executable: {argv[0][:200]}",
                key=f"workload.{workload}.{key}",
                hint="specify a path, or the name of a program on PATH",
            )
    _check_variables(workload, settings)
    if settings.argv:
        check_env_file_sizes(settings)


def _check_variables(workload: str, settings: ProgramSettings) -> None:
    known = {*_PROVIDED, *os.environ, *_from_files(settings, {})}
    for name, value in settings.env.items():
        if unknown := [name for name in Template(value).get_identifiers() if name not in known]:
            raise ConfigError(
                f"the variable {unknown[0]} is not set",
                key=f"workload.{workload}.env.{name}",
                hint=f"Outlast provides {', '.join(_PROVIDED)}; write $$ for a dollar sign",
            )
    captured = {NUMBER_VARIABLE}
    for setting, requests in (("login", settings.login), ("http", settings.http)):
        for index, request in enumerate(requests):
            _check_request(
                request, f"workload.{workload}.{setting}[{index}]", {*known, *settings.env}, captured
            )
            captured.update(request.capture or ())


def _check_request(
    request: Request, key: str, environment: Collection[str], captured: Collection[str]
) -> None:
    for found in VARIABLE_IN_URL.finditer(request.url):
        name = found[1] or found[2]
        if name.isupper() and name not in captured:
            raise ConfigError(
                f"the URL has ${name}, which no earlier request under login captures",
                key=key,
                hint=f"a URL can have only such values and ${NUMBER_VARIABLE}; write %24 for a dollar sign",
            )
    for name in request.variables:
        if name in environment or name in captured:
            continue
        reason = f"${name} is not a variable that is set"
        if _may_be_in_password(name, request):
            reason = "a secret in this request has a $ before a word that is not a variable that is set"
        hint = "export the variable, capture it under login, or write $$ for a dollar sign"
        raise ConfigError(reason, key=key, hint=hint)


def _may_be_in_password(name: str, request: Request) -> bool:
    """Return whether ``$name`` may be a part of a password that has a dollar sign, and so must not be shown."""
    pattern = rf"[^\s=]\${name}" if name.isupper() else rf"\${name}"
    return any(re.search(pattern, secret) for secret in secrets([request], {}))


def _from_files(settings: ProgramSettings, provided: Mapping[str, str]) -> dict[str, str]:
    """Return the variables of ``env_file``, without libpq's that could lead to another database. Raises ConfigError."""
    key, loaded = "workload.command.env_file", dict[str, str]()
    for name in settings.env_file:
        loaded |= read_env_file(Path(settings.directory, name), key, {**os.environ, **loaded}, provided)
        if "PATH" in loaded and "PATH" not in settings.env:
            raise ConfigError(f"{name} sets PATH", key=key, hint="set PATH under env, which takes precedence")
    return {name: value for name, value in loaded.items() if not _OTHER_DATABASE.fullmatch(name)}


def program_environment(
    config: WorkerConfig, settings: ProgramSettings, *, is_lab: bool, is_users_entry: bool = False
) -> dict[str, str]:
    """Return the complete environment for the user's program.

    Args:
        is_users_entry: Whether the connection settings come from the user's own files.
    """
    variables = {
        name: value for name, value in os.environ.items() if not (is_lab and _OTHER_DATABASE.fullmatch(name))
    }
    provided = connection_variables(config, is_lab=is_lab)
    if settings.unassisted:
        provided = _as_in_production(provided) if is_users_entry else _without_help(provided)
    variables |= _from_files(settings, provided) | provided
    variables.setdefault("PYTHONUNBUFFERED", "1")  # otherwise SIGTERM discards buffered output
    stated = {name: Template(value).safe_substitute(variables) for name, value in settings.env.items()}
    return variables | stated | {"PATH": search_path(settings)}


def _as_in_production(variables: Mapping[str, str]) -> dict[str, str]:
    """Return the variables for the user's own entry point, without a name that follows the primary.

    The program resolves names itself. PGHOSTADDR would redirect its connections to any other of the user's hosts.
    """
    kept = {name: value for name, value in variables.items() if name != "PGHOSTADDR"}
    kept["DATABASE_URL"] = _without_options(kept["DATABASE_URL"], ["hostaddr"])
    kept["OUTLAST_HOST"] = kept["PGHOST"].partition(",")[0]
    return kept


def _without_options(url: str, names: Collection[str]) -> str:
    start, _, query = url.partition("?")
    others = [pair for pair in query.split("&") if pair.partition("=")[0] not in names]
    return f"{start}?{'&'.join(others)}".removesuffix("?")


def _without_help(variables: Mapping[str, str]) -> dict[str, str]:
    """Return the variables without the settings that make a driver look for the primary.

    A list of several hosts is useless without those settings. In that case the URLs keep the settings, and PGHOST
    gets the single host ``OUTLAST_HOST`` instead of the list. In a lab, that name resolves to the primary.
    """
    kept = {name: value for name, value in variables.items() if name != "PGTARGETSESSIONATTRS"}
    if "," in kept["PGHOST"]:
        kept.pop("PGHOSTADDR", None)
        return kept | {"PGHOST": kept["OUTLAST_HOST"], "PGPORT": kept["OUTLAST_PORT"]}
    for name in ("DATABASE_URL", "JDBC_DATABASE_URL"):
        kept[name] = _without_options(kept[name], _ASKS_FOR_PRIMARY)
    return kept


def target_note(settings: ProgramSettings, variables: Mapping[str, str]) -> str:
    """Return a phrase for the report that says whether PGTARGETSESSIONATTRS was set, and by whom."""
    value = variables.get("PGTARGETSESSIONATTRS")
    if not value:
        return "PGTARGETSESSIONATTRS was not exported"
    if settings.unassisted or "PGTARGETSESSIONATTRS" in settings.env:
        return f"you set PGTARGETSESSIONATTRS={value}"
    return f"it exported PGTARGETSESSIONATTRS={value}"


def assistance(settings: ProgramSettings, variables: Mapping[str, str]) -> str:
    """Return a note for the report if Outlast itself exported PGTARGETSESSIONATTRS, or else "".

    That variable keeps libpq away from read-only servers, so it may affect the verdict.
    """
    is_ours = not settings.unassisted and "PGTARGETSESSIONATTRS" not in settings.env
    if not (settings.argv and is_ours and variables.get("PGTARGETSESSIONATTRS")):
        return ""
    return (
        "Outlast exported PGTARGETSESSIONATTRS, which keeps libpq off a read-only server even with your own URL. "
        "To test without that help, run outlast assess -- PROGRAM."
    )


def connection_variables(config: WorkerConfig, *, is_lab: bool) -> dict[str, str]:
    """Return the environment variables that describe the connection for libpq, URL parsers and JDBC."""
    variables = environment(config)
    given = {key: str(value) for key, value in conninfo_to_dict(config.dsn).items()}
    hosts, ports = given.get("host", ""), given.get("port", "5432").split(",")
    places = variables["DATABASE_URL"].partition("@")[2].partition("/")[0]
    # Some URL parsers accept commas in the host, but only one port. If all hosts use 5432, write the port once.
    if set(ports) == {"5432"}:
        variables["DATABASE_URL"] = variables["DATABASE_URL"].replace(places, f"{hosts}:5432", 1)
    names = {"user": "user", "connect_timeout": "connectTimeout", "options": "options"}
    jdbc = {
        names.get(key, key): value
        for key, value in given.items()
        if key in (*names, "sslmode", "sslrootcert")
    }
    if given.get("target_session_attrs") in ("read-write", "primary"):
        jdbc["targetServerType"] = "primary"
    database = quote(given.get("dbname", ""))
    variables["JDBC_DATABASE_URL"] = (
        f"jdbc:postgresql://{places}/{database}?{urlencode(jdbc, quote_via=quote)}"
    )
    variables["OUTLAST_HOST"] = PRIMARY_NAME if is_lab and "," in hosts else hosts
    variables["OUTLAST_PORT"] = ports[0]
    if is_lab:
        # Put the password in the URL, because many drivers do not read a password file. PGPASSWORD is not set,
        # because it would apply to every user.
        password = variables["OUTLAST_PASSWORD"] = config.password(given["user"])
        url = re.sub(r"&?passfile=[^&]*", "", variables["DATABASE_URL"]).removesuffix("?")
        variables["DATABASE_URL"] = url.replace("@", f":{quote(password, safe='')}@", 1)
    return variables


def hosts_file(
    variables: Mapping[str, str], primary_address: str | None, known: Mapping[str, str] | None = None
) -> str:
    """Return the program's /etc/hosts. Its length is constant, so that it can be overwritten in one write.

    A driver that supports only one host, such as node-postgres, resolves the whole comma-separated host list as one
    name. The file maps that name to the primary, as a DNS record would. Drivers that split the list do not use the
    entry.

    Args:
        primary_address: The primary's address, or None if no name may follow the primary.
        known: The address of each name in the user's files.
    """
    names = variables["PGHOST"].split(",")
    addresses = variables.get("PGHOSTADDR", variables["PGHOST"]).split(",")
    lines = ["127.0.0.1 localhost client-1", "::1 localhost"]
    fixed = {**(known or {}), **dict(zip(names, addresses, strict=False))}
    lines += [f"{address} {name}" for name, address in fixed.items() if address != name]
    if primary_address and len(names) > 1:
        address = primary_address if primary_address in addresses else addresses[0]
        lines.append(f"{address:15} {PRIMARY_NAME} {variables['PGHOST']}")
    elif primary_address and names == [PRIMARY_NAME]:
        lines.append(f"{primary_address:15} {PRIMARY_NAME}")
    return "\n".join(lines) + "\n"
