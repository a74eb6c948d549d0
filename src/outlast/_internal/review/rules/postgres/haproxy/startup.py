"""Rules for mistakes that keep HAProxy from starting. They also cover proxies that do not serve the cluster."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from outlast._internal.deployment.formats.haproxy.editor import end_last_line
from outlast._internal.deployment.formats.haproxy.sections import PROXY_KINDS, Line
from outlast._internal.deployment.formats.settings import FileSetting, FileSettings
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.haproxy import HaproxyConfig, routes_of, setting_at
from outlast._internal.review.comparing import misspelt
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.rules.deployment.shared import SYNTAX
from outlast._internal.review.rules.postgres.haproxy.outcomes import for_each_haproxy, in_each_outcome

KEYWORDS: Final = (
    *(
        "server",
        "default-server",
        "default_backend",
        "use_backend",
        "option",
        "httpchk",
        "http-check",
        "expect",
    ),
    *("timeout", "connect", "client", "bind", "mode", "maxconn", "check", "port", "inter", "fastinter"),
    *("downinter", "rise", "fall", "on-marked-down", "shutdown-sessions"),
)
"""The keywords whose misspellings are reported. No valid keyword may pass for a misspelling of one of them."""


@SYNTAX
@in_each_outcome
def check_syntax(haproxy: HaproxyConfig, deployment: Deployment) -> Iterator[Problem]:
    """Report the first syntax error that was found in each file."""
    for line in {line.at.file: line for line in reversed(haproxy.reading.rejected)}.values():
        yield Problem(
            setting_at(line.at), {"reason": f"{line.reason}; {line.hint}"}, is_certain=line.is_certain
        )


@ReviewRule(
    name="haproxy-last-line",
    title="The last line of haproxy.cfg has no line end",
    severity="error",
    summary="The last line does not end with a newline",
    consequence="HAProxy 2.3 and later take the file for truncated, and do not start.",
    correction="Add a newline at the end of the file.",
    source='haproxy -c: "Missing LF on last line"; cfgparse.c warns in 2.2, and fails from 2.3',
    example=RuleExample(
        cluster="patroni",
        files="haproxy.cfg",
        replaces="  server db3 10.0.0.3:5432 check port 8008\n",
        bad="  server db3 10.0.0.3:5432 check port 8008  # no newline follows",
        good="  server db3 10.0.0.3:5432 check port 8008\n",
    ),
)
def check_last_line(deployment: Deployment) -> Iterator[Problem]:
    """Report a file that does not end with a newline, which HAProxy requires even after a comment."""
    for haproxy in deployment.haproxy:
        for source in haproxy.sources:
            if source.text and not source.text.endswith("\n"):
                at = FileSetting("haproxy", source.file, source.text.count("\n") + 1)
                yield Problem(at, fix=end_last_line, is_certain=not haproxy.is_older_than("2.3"))


@ReviewRule(
    name="haproxy-keyword",
    title="A keyword of HAProxy is misspelt",
    severity="error",
    summary="{key} looks like a misspelling of {right}",
    consequence="HAProxy does not start.",
    correction="Rename it to {right}.",
    source='haproxy -c: "unknown keyword"',
    example=RuleExample(
        cluster="patroni",
        files="haproxy.cfg",
        bad="  default-server inter 1s on-marked-down shutdown-session\n",
        good="  default-server inter 1s on-marked-down shutdown-sessions\n",
    ),
)
@for_each_haproxy
def check_keywords(haproxy: HaproxyConfig, deployment: Deployment) -> Iterator[Problem]:
    """Report misspellings of ``KEYWORDS``, which keep HAProxy from starting."""
    for section in haproxy.reading.sections:
        if section.kind in ("defaults", *PROXY_KINDS):
            for line in section.lines:
                at = setting_at(line.at)
                words = {word: replace(at, path=(word,), value=word) for word in _keywords_of(line)}
                yield from misspelt(FileSettings(at, words), KEYWORDS)


def _keywords_of(line: Line) -> list[str]:
    words = list(line.words[: 2 if line.words[0] in ("option", "timeout", "http-check") else 1])
    for name, value in line.server_options():
        words += [name, value] if name == "on-marked-down" else [name]
    return [word for word in words if word and "$" not in word]


@ReviewRule(
    name="haproxy-no-backend",
    title="A frontend names a backend that does not exist",
    severity="error",
    summary="{key} names a backend that HAProxy's files do not have",
    consequence="HAProxy does not start.",
    correction="Correct the name.",
    source='haproxy -c: "unable to find required default_backend"',
    example=RuleExample(
        cluster="patroni",
        files="haproxy.cfg",
        bad="frontend clients\n  bind :5432\n  default_backend primary",
        good="frontend clients\n  bind :5432\n  default_backend writes",
    ),
)
@for_each_haproxy
def check_backend_names(haproxy: HaproxyConfig, deployment: Deployment) -> Iterator[Problem]:
    """Report a ``default_backend`` or ``use_backend`` that names no existing backend. Computed names are skipped."""
    names = {section.name for section in haproxy.reading.sections if section.kind in ("backend", "listen")}
    # Unless the files are grouped by host, what looks like two proxies may be two parts of one configuration.
    may_be_a_part = not deployment.stack.is_by_host and len(deployment.configured("haproxy")) > 1
    for frontend in haproxy.frontends:
        for line in routes_of(frontend):
            if line.is_certain and "%" not in line.words[1] and line.words[1] not in names:
                yield Problem(setting_at(line.at), is_certain=haproxy.has_all_files and not may_be_a_part)


@ReviewRule(
    name="haproxy-server-name",
    title="Two servers of a backend have the same name",
    severity="error",
    summary="{key} repeats the name in {other}",
    consequence="HAProxy does not start. Versions before 3.3 accept it only if a server has an id.",
    correction="Give each server its own name.",
    source='haproxy -c: "another server named ... was already defined"; cfgparse.c of 2.0, 3.1 and 3.3',
    example=RuleExample(
        cluster="patroni",
        files="haproxy.cfg",
        bad="  server db2 10.0.0.3:5432 check port 8008",
        good="  server db3 10.0.0.3:5432 check port 8008",
    ),
)
@for_each_haproxy
def check_server_names(haproxy: HaproxyConfig, deployment: Deployment) -> Iterator[Problem]:
    """Report a server that has the same name as an earlier server in its backend."""
    for section in haproxy.sections:
        first_by_name = {server.name: server for server in reversed(section.servers)}
        for server in section.servers:
            if (first := first_by_name[server.name]) is not server and section.kind in PROXY_KINDS:
                has_id = "id" in first.options or "id" in server.options
                is_certain = server.is_certain and not has_id and not haproxy.is_older_than("2.0")
                other = f"{first.at.file}:{first.at.line}"
                yield Problem(setting_at(server.at), {"other": other}, is_certain=is_certain)
