"""Recognises the SQL and the settings that could lead a test copy to another host.

These patterns cannot find a name that is computed, or one that looks like a table's. Only the fence stops those.
"""

from __future__ import annotations

import re
from typing import Final

_CONNECTS: Final = re.compile(
    r"""
    \bdblink\w*\s*\( | create[\s_]+subscription | import\s+foreign\s+schema
    | \b((citus|master)_(add|update)_\w*node | citus_set_coordinator_host | add_data_node)\s*\(
    | \bhttp_(get|post|put|patch|delete|head)\s*\(
    | \bprogram\s*((e|u&)?' | \$\w*\$ | %(\d+\$)?[Ls]) | \b(to|from)\s+program\s*(/\*|--)
    | language\s+['"]?\w+u\b | \bset\s+"?\w+_command\b
    """,
    re.IGNORECASE | re.VERBOSE,
)
_HOST_OPTION: Final = re.compile(r"\bhost(addr)?\s*=", re.IGNORECASE)
_QUOTED: Final = re.compile(
    r"""
    --[^\n]* | /\*.*?\*/                # a quote in a comment starts no string
    | \b(as|do)\s+(?P<body_tag>\$\w*\$)(?P<body>.*?)(?P=body_tag)
    | (?P<string>\be'(\\.|''|[^'\\])*' | '[^']*' | "[^"]*" | (?P<tag>\$\w*\$).*?(?P=tag))
    """,
    re.IGNORECASE | re.VERBOSE | re.DOTALL,
)
_HOST: Final = re.compile(
    r"""
    \w:// | \.svc\b | (create|alter)\s+server
    | '[\w.-]+'\s*,\s*[56]43\d\b        # a name, followed by a port of PostgreSQL or PgBouncer
    | (?<!current_setting\()(?<!set_config\()
      ['$](                             # a whole string that is an address or a domain name
        (?!127\.|0\.)\d+(\.\d+){3}
        | [0-9a-f]{4}:[0-9a-f]{0,4}:[0-9a-f:]+
        | [a-z0-9-]+(\.[a-z0-9-]+)+\.[a-z]+
        | [a-z0-9]+-[a-z0-9-]+\.[a-z][a-z0-9-]*
        | [a-z0-9-]+\.(com|net|org|io|cloud|local|internal|lan|corp)
        | (?!localhost)[a-z][a-z0-9.-]*(?=:\d{4})
      )(:\d+)?['$,]
    """,
    re.IGNORECASE | re.VERBOSE,
)
_HOST_PARAMETER: Final = re.compile(r"[._](host(name|s)?|endpoint|ur[il]|servers?|brokers?)$", re.IGNORECASE)
_LOCAL: Final = re.compile(r"|localhost|127\.0\.0\.1|::1|/.*|on|off|true|false|\d+")


def connects(sql: str) -> bool:
    """Return whether SQL opens a connection or runs a program. Behind a fence, it could make the bootstrap fail."""
    return _CONNECTS.search(sql) is not None or _has_conninfo(sql)


def _has_conninfo(sql: str) -> bool:
    """Return whether a string has ``host=``. Outside a string, also in a function's body, that is a column."""
    for match in _QUOTED.finditer(sql):
        if _HOST_OPTION.search(match["string"] or "") or _has_conninfo(match["body"] or ""):
            return True
    return False


def names_host(sql: str) -> bool:
    """Return whether SQL has the name or the address of another host."""
    return _HOST.search(sql) is not None


def value_leads_out(value: object) -> bool:
    """Return whether a setting's value or a program's argument could lead to another host."""
    text = str(value)
    return _HOST_OPTION.search(text) is not None or connects(text) or names_host(f"'{text}'")


def parameter_leads_out(name: str, value: object) -> bool:
    """Return whether a parameter of PostgreSQL or PgBouncer could lead to another host."""
    is_host = _HOST_PARAMETER.search(name) is not None and not _LOCAL.fullmatch(str(value))
    return is_host or name.endswith("_command") or value_leads_out(value)
