"""Review rules for pgbouncer.ini: errors that keep PgBouncer from loading the file, and risky settings."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from typing import Final

from outlast._internal.base.config.formats.base import INCLUDES_ITSELF
from outlast._internal.deployment.formats.conf import has_placeholder
from outlast._internal.deployment.formats.pgbouncer import (
    GENERAL,
    auth_file_entries,
    broken_auth_line,
    comment_after_options,
    with_comment_above,
    with_general_setting,
)
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.pgbouncer import PgbouncerConfig
from outlast._internal.deployment.model.pgbouncer_values import TYPED_SETTINGS, expected_instead
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.rules.deployment.shared import SYNTAX

_FILES: Final = "*/etc/pgbouncer/pgbouncer.ini"
_DATABASE: Final = "* = host=127.0.0.1 port=5432"
_USUAL_FILE_LIMIT: Final = "1024"
_SLOW_RETRY_S: Final = 20
_TYPED_KEYS: Final = re.compile(
    r"pool_mode|auth_type|\w+_sslmode|listen_(addr|port)|max_\w+|\w+_(size|timeout|lifetime|retry|delay)|log_\w+"
)
"""Matches settings whose value is a number, addresses or a keyword, and so cannot contain ``;`` or ``#``."""


@SYNTAX
def check_syntax(deployment: Deployment) -> Iterator[Problem]:
    """Report a malformed line, which keeps PgBouncer from starting, and setting names that are not in lower case.

    If the malformed line has a placeholder or an ellipsis, the problem is marked as uncertain, because the file may
    be a template or a sample.
    """
    for pooler in deployment.pgbouncer:
        if line := pooler.malformed_line:
            reason = "the line is not NAME = VALUE, a [section] or a comment"
            is_certain = not has_placeholder(line.value) and "..." not in line.value
            yield Problem(
                FileSetting("pgbouncer", line.file, line.line), {"reason": reason}, is_certain=is_certain
            )
        for line in pooler.file.loops:
            yield Problem(FileSetting("pgbouncer", line.file, line.line), {"reason": INCLUDES_ITSELF})
        for name, setting in pooler.settings.entries.items():
            if name != name.lower():
                reason = f"PgBouncer knows {name} only in lower case"
                yield Problem(setting, {"reason": reason}, setting.renamed(name.lower()))


@ReviewRule(
    name="pgbouncer-value",
    title="PgBouncer refuses a value",
    severity="error",
    summary="{key} is {value}, which PgBouncer does not accept",
    consequence="PgBouncer does not start.",
    correction="Use {expected}.",
    source='PgBouncer reports "invalid value", "invalid pool mode" or "invalid port", and exits',
    example=RuleExample(
        cluster="by host", files=_FILES, bad="pool_mode = transactions", good="pool_mode = transaction"
    ),
)
def check_values(deployment: Deployment) -> Iterator[Problem]:
    """Report values that PgBouncer rejects, even if a later line overrides them.

    Trailing comments are ignored here, because the rule pgbouncer-comment reports them.
    """
    for pooler in deployment.pgbouncer:
        for at, expected in _refused_values(pooler):
            if not has_placeholder(at.text):
                yield Problem(at, {"expected": expected})


def _refused_values(pooler: PgbouncerConfig) -> Iterator[tuple[FileSetting, str]]:
    for line in pooler.file.lines:
        value = re.split("[;#]", line.value)[0].strip()
        if line.section == GENERAL and (expected := expected_instead(line.name, value)):
            yield FileSetting("pgbouncer", line.file, line.line, (line.name,), value), expected
    for name, database in pooler.databases.items():
        mode, port = database.options.get("pool_mode"), database.options.get("port")
        if mode and (expected := expected_instead("pool_mode", mode)):
            yield replace(database.at, path=(name, "pool_mode"), value=mode), expected
        if port and not re.match(r"\+?[0-9]", port):  # PgBouncer ignores whatever follows the digits
            yield replace(database.at, path=(name, "port"), value=port), "the number of a port"


@ReviewRule(
    name="pgbouncer-comment",
    title="A comment follows a value in pgbouncer.ini",
    severity="error",
    summary="A comment follows the value of {key}",
    consequence="PgBouncer takes it for part of the value. It does not start, or misses the file that is named.",
    correction="Put the comment on a line of its own.",
    source='PgBouncer reports "invalid value"; parse_ini_file in libusual\'s cfparser.c',
    example=RuleExample(
        cluster="by host", files=_FILES, bad="listen_port = 6432  ; the default", good="listen_port = 6432"
    ),
)
def check_comments(deployment: Deployment) -> Iterator[Problem]:
    """Report a comment after a value. PgBouncer recognises comments only at the start of a line."""
    for pooler in deployment.pgbouncer:
        for at, comment in _trailing_comments(pooler):
            yield Problem(at, fix=partial(with_comment_above, number=at.line or 1, comment=comment))


def _trailing_comments(pooler: PgbouncerConfig) -> Iterator[tuple[FileSetting, str]]:
    for name, setting in pooler.settings.entries.items():
        is_typed = name in TYPED_SETTINGS or _TYPED_KEYS.fullmatch(name)
        if is_typed and (comment := re.search("[;#].*", setting.text)):
            yield setting, comment[0]
        elif name.endswith("_file") and (comment := re.search(r"\s([;#].*)", setting.text)):
            yield setting, comment[1]
    for line in pooler.file.lines:
        if line.section == "databases" and (text := comment_after_options(line.value)):
            yield FileSetting("pgbouncer", line.file, line.line, (line.name,)), text


@ReviewRule(
    name="pgbouncer-auth-file",
    title="A line breaks PgBouncer's password file",
    severity="error",
    summary="PgBouncer cannot parse this line of its auth_file",
    consequence="PgBouncer starts, but loses the users below that line, and refuses their logins.",
    correction="Start a comment with ; instead of #, and put each name and password in double quotes.",
    source='PgBouncer reports "broken auth file"; load_auth_file in its loader.c',
    example=RuleExample(
        cluster="by host",
        files="db1/etc/pgbouncer/userlist.txt",
        bad='# The shop\n"app" "example-app"',
        good='; The shop\n"app" "example-app"',
        replaces='"app" "example-app"',
    ),
)
def check_auth_file(deployment: Deployment) -> Iterator[Problem]:
    """Report the line at which PgBouncer stops reading its ``auth_file``. It is a warning if no user is lost yet."""
    for pooler in deployment.pgbouncer:
        file = pooler.auth_file
        if file is None or (number := broken_auth_line(file.text)) is None:
            continue
        line, *below = file.text.split("\n")[number - 1 :]
        is_comment = line.lstrip().startswith("#")
        if is_comment or not has_placeholder(line):
            yield Problem(
                FileSetting("pgbouncer", file.file, number),
                fix=_with_semicolon_comments if is_comment else None,
                is_certain=bool(auth_file_entries("\n".join(below))),
            )


def _with_semicolon_comments(text: str) -> str:
    return re.sub(r"(?m)^([ \t]*)#", r"\1;", text)


@ReviewRule(
    name="pgbouncer-repeated-section",
    title="A second [pgbouncer] header resets earlier settings",
    severity="warning",
    summary="[pgbouncer] appears again, which resets {names}",
    consequence="PgBouncer runs with the defaults instead of the earlier values.",
    correction="Have only one such header, even among included files.",
    rollout="Then reload PgBouncer, or restart it if that changes where it listens.",
    source="fill_defaults in libusual's cfparser.c; SHOW CONFIG",
    example=RuleExample(
        cluster="by host",
        files=_FILES,
        bad="pool_mode = transaction\n[pgbouncer]\nmax_client_conn = 500",
        good="pool_mode = transaction\nmax_client_conn = 500",
        replaces="pool_mode = transaction",
    ),
)
def check_repeated_section(deployment: Deployment) -> Iterator[Problem]:
    """Report a repeated ``[pgbouncer]`` header, which resets the earlier general settings to their defaults."""
    for pooler in deployment.pgbouncer:
        if names := pooler.reset_settings:
            listed = ", ".join(names[:3]) + (" and more" if names[3:] else "")
            yield Problem(pooler.settings.root, {"names": listed})


@ReviewRule(
    name="pgbouncer-commit",
    title="PgBouncer lowers synchronous_commit",
    severity="warning",
    summary="The database {key} lowers synchronous_commit for its sessions",
    consequence="Their commits do not wait for a standby, so a failover can lose them.",
    correction="Remove that setting.",
    cost="Each commit then waits for the disk, and for a synchronous standby if there is one.",
    source='pgbouncer(5), "Section [databases]", connect_query',
    example=RuleExample(
        cluster="by host",
        files=_FILES,
        bad=f"{_DATABASE} connect_query='SET synchronous_commit = off'",
        good=_DATABASE,
    ),
)
def check_commit_modes(deployment: Deployment) -> Iterator[Problem]:
    """Report a database entry whose ``connect_query`` lowers ``synchronous_commit`` in every server connection."""
    for pooler in deployment.pgbouncer:
        for database in pooler.databases.values():
            if database.commit_mode.lower() in ("off", "local", "false", "no", "0"):
                yield Problem(database.at)


@ReviewRule(
    name="pgbouncer-retry",
    title="PgBouncer waits long after a failed connection",
    severity="warning",
    summary="server_login_retry is {value}",
    consequence="After one failed connection, PgBouncer refuses clients for that many seconds.",
    correction="Set it to 1.",
    cost="PgBouncer tries to log in every second while there is no primary.",
    source="pgbouncer(5), server_login_retry",
    example=RuleExample(
        cluster="by host", files=_FILES, bad="server_login_retry = 60", good="server_login_retry = 1"
    ),
)
def check_login_retry(deployment: Deployment) -> Iterator[Problem]:
    """Report a long ``server_login_retry``, which adds to the downtime of a failover."""
    for pooler in deployment.pgbouncer:
        if pooler.login_retry_s >= _SLOW_RETRY_S:
            fix = partial(with_general_setting, name="server_login_retry", value="1")
            yield Problem(pooler.settings["server_login_retry"], fix=fix)


@ReviewRule(
    name="pgbouncer-few-files",
    title="PgBouncer runs out of file descriptors",
    severity="warning",
    summary="max_client_conn is {value}, but PgBouncer's unit allows only {limit} open files",
    consequence="At that limit, PgBouncer can neither accept clients nor connect to the server.",
    correction="Set LimitNOFILE in its unit to more than the client and server connections together.",
    rollout="Then run systemctl daemon-reload, and restart PgBouncer, which drops its clients.",
    source="systemd.exec(5), LimitNOFILE=; pgbouncer#654",
    example=RuleExample(
        cluster="by host",
        files="db1/etc/systemd/system/pgbouncer.service.d/limits.conf",
        bad="[Service]\nLimitNOFILE=1024",
        good="[Service]\nLimitNOFILE=16384",
        given=[("db1/**/pgbouncer.ini", "", "max_client_conn = 5000")],
    ),
)
def check_file_limit(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``max_client_conn`` above the open-file limit of PgBouncer's systemd unit.

    If the unit does not set ``LimitNOFILE``, systemd's usual limit of 1024 is assumed, but only if the unit is
    among the user's files and starts PgBouncer directly. Otherwise the limit is unknown, and nothing is reported.
    """
    for service, pooler in zip(deployment.configured("pgbouncer"), deployment.pgbouncer, strict=True):
        is_direct = service.has_own_unit and posixpath.basename("".join(service.argv[:1])) == "pgbouncer"
        limit = service.unit.get("LimitNOFILE", _USUAL_FILE_LIMIT if is_direct else "").partition(":")[0]
        clients = pooler.settings["max_client_conn"]
        if limit.isdecimal() and clients.number(0) > int(limit):
            yield Problem(clients, {"limit": limit})
