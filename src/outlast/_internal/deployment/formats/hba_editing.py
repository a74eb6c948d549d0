"""Edits pg_hba rules, in pg_hba.conf or as the items of a YAML list."""

from __future__ import annotations

import re

from outlast._internal.deployment.formats.errors import NotEditableError
from outlast._internal.deployment.formats.hba import HbaRule, parse_rule
from outlast._internal.deployment.formats.settings import Edit, FileSetting


def insert_rule(before: FileSetting, rule: HbaRule) -> Edit:
    """Return the edit that puts a rule above another, with the same indentation."""

    def edit(text: str) -> str:
        lines, index, new = text.split("\n"), (before.line or 1) - 1, str(rule)
        is_yaml = before.kind != "pg_hba"
        start = re.match(r"""[ \t]*- +(?=["']?(host|local))""" if is_yaml else r"[ \t]*", lines[index])
        if start is None:
            raise NotEditableError
        if is_yaml and re.search(r": |:$| #", new):
            new = "'" + new.replace("'", "''") + "'"
        return "\n".join([*lines[:index], start[0] + new, *lines[index:]])

    return edit


def repair_rule(line: FileSetting, version: int | None) -> Edit | None:
    """Return an edit that repairs a pg_hba line that PostgreSQL rejects, or None if no repair is obvious."""
    # The first repair that parses is used. The old clientcert=1 usually means verify-ca. With the authentication
    # method `cert`, PostgreSQL also checked the certificate's name, so the second repair uses verify-full.
    repairs = [
        (r'\bclientcert=(1\b|"1")', "clientcert=verify-ca"),
        (r'\bclientcert=(1\b|"1"|verify-ca\b)', "clientcert=verify-full"),
        *((rf"(?<!\w){word}\b", word.lower()) for word in re.findall(r"^\s*([A-Za-z]+)\s", line.value)),
    ]
    for pattern, new in repairs:
        try:
            parse_rule(re.sub(pattern, new, line.value, count=1), version)
        except ValueError:
            continue
        return line.substitute(pattern, new)
    return None
