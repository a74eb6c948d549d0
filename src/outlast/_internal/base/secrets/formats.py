"""Finds secrets by their position in a known format, such as .pgpass, a URL or an SQL statement."""

from __future__ import annotations

import base64
import contextlib
import re
from collections.abc import Iterator
from pathlib import PurePosixPath
from typing import Final
from urllib.parse import unquote

from outlast._internal.base.secrets import values
from outlast._internal.base.secrets.settings import secret_part
from outlast._internal.base.secrets.source import SecretPlace, SourceText

_UNTIL_QUOTE: Final = r"(?P<secret>(?>(?:\\.|(?!(?P=quote)).)+))(?P=quote)"
_QUOTE: Final = r"""(?P<quote>['"])"""
_QUOTED: Final = _QUOTE + _UNTIL_QUOTE
_USERLIST_CUES: Final = ['" "', '"\t"']
_PGPASS_CUES: Final = [":*:", ":543", "432:", ":9898:", "pgpass"]
_FILE_FORMATS: Final = (
    (r"pgpass", r"^(?:(?>(?:\\.|[^:\\\n])*):){4}(?P<secret>[^\r\n]+)"),
    (r"pcppass", r"^(?:[^:\n]*+:){3}(?P<secret>[^\r\n]+)"),
    (r"passwd[^/]*$|pcp\.conf", r"^#?(?P<user>[^:\s]++):(?![x*!]?:)(?:TEXT)?(?P<secret>[^\r\n]+)"),
    (r"pgpool.*conf", r"password\d*\s*=\s*'TEXT(?P<secret>(?:''|[^'\n])+)"),
    (r"pg_autoctl\.cfg", r"^[ \t]*+password[ \t]*+=[ \t]*+(?P<secret>[^\r\n]*\S)"),
    (r"haproxy", r"^[ \t#]*+user .*?password[ \t]+" + _QUOTED),
    (r"haproxy", r"^[ \t#]*+user .*?password[ \t]+(?P<secret>\S+)"),
    (r"netrc", r"(?<!\S)password\s+(?P<secret>[^\s\"]\S*)"),
    (
        r"consul",
        r'\b(?:encrypt|master|initial_management|agent\w*|default|replication)"?\s*[=:]\s*"(?P<secret>[^"\n]+)',
    ),
    (r"zoo|jaas", r'\buser_\w+\s*=\s*"(?P<secret>[^"\n]+)'),
)
"""Pairs of regular expressions: the first selects files by path, and the second finds a secret in them."""
_FORMATS: Final = (
    (
        _USERLIST_CUES,
        r'^[; \t]*+"(?P<user>[^"$/*\n]++)"[ \t]+"(?P<secret>(?>(?:""|[^"\n])+))"(?![ \t]*+(?:"[^"]|\\))',
    ),
    (
        _PGPASS_CUES,
        r"(?:^|['\"]|(?<=\s)(?=\*:))(?!\d+:)[\w.*-]++:(?:\d+|\*):(?>(?:(?!\d)[\w*-]++:){1,2})(?P<secret>[^\s'\"]+)",
    ),
    (
        ["password"],
        r"(?i)\b(?:user|role)\s++\W{,2}(?P<user>\w++)[^;']{,200}?\spassword\s+(?:E(?!'[^'\n]*\\))?'(?!'\w)(?P<secret>(?>(?:''|[^'\n])+))'",
    ),
    (["identified by"], r"(?i)\bidentified by '(?P<secret>(?>(?:''|[^'\n])+))'"),
    (["@"], r"https?://(?P<secret>[\w.~+=-]{12,}+)@"),
    (["auth_pass"], r'\bauth_pass[ \t]+"(?P<secret>[^"\r\n]+)'),
    (["auth_pass"], r"(?<!Truncating )\bauth_pass[ \t]+(?P<secret>[^\s\"]+)"),
    (["stats"], r"stats[ \t]+auth[ \t]++" + _QUOTE + r"[\w$.{}-]++:" + _UNTIL_QUOTE),
    (["stats"], r"stats[ \t]+auth[ \t]++[\w$.{}-]++:" + _QUOTED),
    (["stats"], r"stats[ \t]+auth[ \t]++['\"]?[\w$.{}-]++:(?P<secret>[^\s'\"]+)"),
    (["authorization"], r"(?i)authorization\W{1,8}basic[\\ ]+(?P<basic>)(?P<secret>[\w+/=]+)"),
    (
        ["authorization"],
        r"(?i)authorization[:= \\\"\']{1,8}(?!basic)\w++[\\ ]+(?P<secret>[\w+/.~-]{6,}+=*+)(?=[\\'\"]|$)",
    ),
    (["bearer"], r"\b[Bb]earer[\\ ]+(?![a-z]{1,15}\b)(?P<secret>[\w+/.~-]{6,}=*)"),
    (["@"], r"://[^:/\s]*+:(?P<url>)(?P<secret>(?!\d+[,/\"\\])(?:(?!://)\S)+)@"),
    (["@"], r"https?://(?P<url>)(?P<secret>[\w.~%-]{16,}+)@"),
    (["htpasswd"], r"\bhtpasswd +-\w{,5}b\w{,5}(?: +\S{1,200}+){2} +" + _QUOTED),
    (["htpasswd"], r"""\bhtpasswd +-\w{,5}b\w{,5}(?: +\S{1,200}+){2} +['"]?(?P<secret>[^\s'";]+)"""),
    (
        ["echo "],
        r"""\becho (?:-n )?['"]?(?P<secret>[^\s'":=>]{4,200}+)['"]? *> *"""
        r"""\S{,200}(?:password|secret|\.pw|pwfile|token)\b(?![./])""",
    ),
    (["passphrase_command"], r"passphrase_command\W{1,8}(?:[\w/]{,40}/)?echo[ '\"]+(?P<secret>[^'\"\n]+)"),
    (["pass:"], r"-pass(?:in|out|word)? +['\"]?pass:(?P<secret>(?<=['\"]pass:)[^'\"\n]+|[^\s'\"]+)"),
    (
        ["auth(", "auth=", "auth =", "login(", "creds", "credentials"],
        r"""(?i)(?:auth|login|cred(?:ential)?s)(?: ?= ?)?\([^,()\n]{1,80}, *(['"])(?P<secret>[^'"\n]+)\1\)""",
    ),
    (["password"], r"(?is)\bpassword\s++(?P<tag>\$\w{,30}\$)(?P<secret>.{1,1000}?)(?:(?P=tag)|$)"),
    (
        ["password"],
        r"(?i)\bpassword(?:\s++(?:E|U&)|[ \r]*+\n\s++|\\n(?:\\t| )*)'(?P<secret>(?>(?:''|\\++.|[^'\n])+))",
    ),
    (["pgp_sym_"], r"(?i)\bpgp_sym_\w{,20}\([^,\n]{1,200}+, *'(?P<secret>(?>(?:''|[^'\n])+))"),
    (
        ["password"],
        r"""\b(?:insecure-|(?:machine|default) \S{,100} ?login \S{1,100}+ )password[ \t]+(?P<secret>[^\s'"]+)""",
    ),
    (["gen_salt"], r"(?i)\bcrypt\('(?P<secret>(?>(?:''|[^'\n])+))', *gen_salt"),
    (["password%3d"], r"(?i)password%3D(?P<url>)(?P<secret>(?>(?:(?!%2[06])[\w%.~-])+))"),
    (["</"], r"(?i)<(?P<tag>\w{,20}(?:password|secret|token|accesskey))>(?P<secret>[^<\n]++)</(?P=tag)>"),
    (["cookie"], r"""(?i)\bcookie\\?["']?: ?\\?["']?[\w.-]++=(?P<secret>[^'"\\\r\n]+)"""),
    (["encrypt"], r"""\bencrypt\\?"? ?[=:] ?\\?"?(?P<secret>[\w+/]{12,}+=*)"""),
    (["masterauth"], r"""\bmasterauth +["']?(?P<secret>[^\s'"]+)"""),
    (["@tcp("], r"(?<![\w.-])[\w.-]++:(?P<secret>\S{1,200}?)@tcp\("),
    (["user add"], r"""\buser add ['"]?[\w.-]++:(?P<secret>[^\s'";]+)"""),
    (["alias set"], r"""\bmc alias set(?: +\S{1,200}+){3} +['"]?(?P<secret>[^\s'";]+)"""),
    (
        ["pg_md5", "pg_enc"],
        r"""\bpg_(?:md5|enc)(?>(?: +(?:-[fikKu]|--username|--[a-z]+-file) +\S{1,200}+| +-\S{1,200}+){1,9})"""
        r""" +['"]?(?P<secret>[^\s'";|&<>`)]++)(?!>)""",
    ),
)
"""The formats that can occur in any text: the cues for ``SourceText.matches``, and a pattern that finds a secret.

If two matches overlap, the earlier pattern wins.
"""
_PATRONI_CHANGE: Final = r"\bChanged [\w.]{,100}(?:password|secret|token|key) from "
_MESSAGE_FORMATS: Final = (
    (["@"], r"""https?://(?P<secret>[^:/@\s'"]++)@"""),
    (["@"], r"\b(?:postgres(?:ql)?|https?):/[^:/\s]++:(?P<secret>\S{1,200})@"),  # a URL taken for a path
    (["changed"], _PATRONI_CHANGE + r"'(?!None')(?P<secret>.{1,1000}?)' to '"),
    (["changed"], _PATRONI_CHANGE + r"'.{,1000}?' to '(?P<secret>.{1,1000})'"),
    (["hook"], r"""https://(?:hooks\.[\w.]++|[\w.-]++/(?:api/)?webhook\w*+)/(?P<secret>[^\s'"\\]+)"""),
    (
        ["authorization"],
        r"""(?i)\bauthorization\\?["']?(?:: ?| ?= ?)\[?\\?["']?"""
        r"""(?:(?:digest|aws4\S{,20}) (?P<list>)|(?>(?:[a-z]{3,20}\\? )?))"""
        r"""(?P<secret>(?(list)[^\r\n]+|[^\s'"\\\]]+))""",
    ),
)
"""Like ``_FORMATS``, but these take too much from a file that must still work."""
_PASSWORD_FILE_LINES: Final = (
    (_USERLIST_CUES, r'(?<=[\s:])(?<!" )"[a-z_][\w.@-]*+"[ \t]+"(?P<secret>(?>(?:""|[^"\n])+))"(?: "")?\r?$'),
    (_PGPASS_CUES, r"(?<=\s)[\w.-]++:(?:\d{4,5}|\*):[\w*-]++:(?![\da-f]{,4}:)[\w*-]++:(?P<secret>\S+)"),
)
"""The lines of userlist.txt and .pgpass, when other text precedes them."""
CUES: Final = tuple(cue for cues, _pattern in (*_MESSAGE_FORMATS, *_FORMATS) for cue in cues)


def in_formats(source: SourceText) -> Iterator[SecretPlace]:
    """Yield the secrets that the patterns of known formats match."""
    if not source.is_message and not source.is_script:
        for path_pattern, pattern in _FILE_FORMATS:
            if re.search(path_pattern, source.path):
                for match in re.finditer(pattern, source.text, re.MULTILINE):
                    yield _decoded(source, match)
    for cues, pattern in (*_MESSAGE_FORMATS, *_FORMATS) if source.is_message else _FORMATS:
        for match in source.matches(pattern, cues):
            yield _decoded(source, match)


def in_logged_files(source: SourceText) -> Iterator[SecretPlace]:
    """Yield the passwords in the lines of a password file that a message quotes."""
    for cues, pattern in _PASSWORD_FILE_LINES:
        for match in source.matches(pattern, cues):
            names_file = re.search("userlist|pgpass", source.before(match.start()))
            if names_file or source.starts_line(match.start()) or values.is_like_password(match["secret"]):
                yield _decoded(source, match)


def as_whole_file(source: SourceText) -> Iterator[SecretPlace]:
    """Yield the text of a file that holds only a secret, as in an envdir or in /run/secrets."""
    line = source.text.rstrip()
    if not line or "\n" in line or re.match(r"#|[\w .-]++=(?:[^=]|$)(?<!\w{20}=)", line):
        return
    if re.search("pgpass|pcppass", source.path) and line.endswith(":"):  # an entry without a password
        return
    name = PurePosixPath(source.path).name
    if not re.search(r"\s", line) and re.search(r"pass|pw|secret|token|key|cred", source.path):
        name = "secret"
    is_setting = re.search(r"""[:=] |["']""", line) and re.search(r"\s", line)
    if not is_setting and (secret := secret_part(source, name, SecretPlace(0, len(line), line))):
        yield secret


def _decoded(source: SourceText, match: re.Match[str]) -> SecretPlace:
    groups, place = match.groupdict(), source.place(*match.span("secret"))
    if "basic" in groups:
        with contextlib.suppress(ValueError):
            user, password = base64.b64decode(place.value).decode().split(":", 1)
            return place._replace(value=password, user=user, form="basic")
    if "url" in groups:
        return place._replace(value=unquote(match["secret"]))
    return place._replace(user=groups.get("user", ""), form="pcp" if source.path.endswith("pcp.conf") else "")
