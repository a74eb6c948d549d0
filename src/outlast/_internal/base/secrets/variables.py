"""Finds the secrets that a shell script or an environment file defines. A script may print them without a name."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from typing import Final

from outlast._internal.base.secrets import commands, values
from outlast._internal.base.secrets.names import NameKind, mentions_secret, name_kind
from outlast._internal.base.secrets.search import find_secrets
from outlast._internal.base.secrets.source import SecretPlace, SourceText

_QUOTED: Final = r"""'[^']*+'|"(?>(?:\\[\s\S]|[^"\\])*)\""""
_WORD: Final = rf"""(?>(?:{_QUOTED}|\\.|\$\{{[^}}\n]*+\}}|[^\s'"\\;&|<>()`])+)"""
_NAME: Final = r"\b(?P<name>\w++)"
_DEFAULT: Final = r"\$\{\w+:?[-=]([^{}]*)\}"
_DEFINITIONS: Final = (
    rf"{_NAME}(?:\]|\[[^\]\n]*+\])?\+?=(?P<words>{_WORD})",
    rf"""{_NAME}=(?P<words>[^\s'"\\]++)['"]""",  # at the end of a quoted text
    rf"""(?P<words>"{_NAME}=[^"\n=]++")""",  # as in a unit's Environment=
    rf"{_NAME}\+?=\((?P<words>(?:{_WORD}|\s)*)\)",
    rf"""{_NAME}="?(?:\$\(|`)(?:echo|printf) (?P<words>(?:{_WORD}| )+)""",
    rf"(?P<words>\$\{{{_NAME}:?[-=][^{{}}]*+\}})",
    rf"\bprintf +-v +{_NAME}(?P<words>(?:{_WORD}| )+)",
    rf"\bfor +{_NAME} +in(?P<words>(?:{_WORD}| )+)",
)
_READ: Final = re.compile(
    r"\b(?:read|readarray|mapfile) (?P<names>[^\n;|<]*+)"
    rf"(?:<<< *(?P<word>{_WORD})|<<-? *\W?(?P<end>\w++).*\n(?P<lines>(?s:.*?))\n\t*(?P=end)\b)"
)
_PROGRAM: Final = re.compile(r"(?:pg|pcp_|psql|patroni|repmgr|barman)[a-z_-]*|python[\d.]*|sudo|env|exec")
_MESSAGE: Final = re.compile(r"(?i)\b(?:not?|failed|error|denied|refused|invalid|missing|expired|timed)\b")
_BARE_ARGUMENT: Final = re.compile(r"""(?m)(?<=[ \t])["']?([A-Za-z\d][\w!#%^*+-]{7,})["']?(?=[\s;&|)]|$)""")
_AFTER_OPTION: Final = re.compile(r"""\s-(?:\w ?|[\w-]+[ =])["']?(?:[\w.@-]+[:,%])?$|://[^\s/:]+:$""")
_CHARS_MIN: Final = 4


def defined_secrets(path: str, text: str) -> list[str]:
    """Return the literal values of a file's secret variables, and the other passwords in a script."""
    code = re.sub(r"(?m)^[ \t]*[#;].*", "", text).replace("\\\n", "")
    found = detached_secrets(code)
    for name, value in _definitions(code):
        if _is_secret(name, value):
            # The shell may split a value into words or lines, and a script may split "user:password".
            found += [value, *filter(values.is_like_password, re.split(r"[\s:]", value))]
    source = SourceText(path, text)
    if source.is_script or source.is_environment:
        found += [place.value for place in find_secrets(source) if _is_password(source, place)]
    if source.is_script:
        found += bare_secrets(code)
    as_traced = [secret.replace("'", r"'\''") for secret in found]
    # Bash escapes each character of a quoted pattern in [[ ]], and the special characters for printf's %q.
    for escaped in (r".", r"[^\w@%+=:./#~-]"):
        as_traced += [re.sub(escaped, r"\\\g<0>", secret) for secret in found]
    return list(dict.fromkeys(found + as_traced))


def _is_password(source: SourceText, place: SecretPlace) -> bool:
    """Return whether a possible secret looks like a password, or is passed to a program as one."""
    if values.is_like_password(place.value):
        return True
    if len(place.value) < _CHARS_MIN or values.is_ordinary(place.value):
        return False
    return bool(_AFTER_OPTION.search(source.before(place.start))) or place in commands.in_standard_input(
        source
    )


def bare_secrets(code: str) -> list[str]:
    """Return the arguments that look like passwords, although no name or option marks them."""
    mixed = filter(values.is_mixed, _BARE_ARGUMENT.findall(code))
    return [word for word in mixed if values.is_like_password(word) and not values.is_name(word)]


def detached_secrets(code: str) -> list[str]:
    """Return the values in typos such as ``PASSWORD= value``, which the shell runs as commands."""
    found = []
    for match in re.finditer(rf"{_NAME}=[ \t]++(?!#|\w+=[^\s=])(?P<word>{_WORD})(?! +-)", code):
        for value in _literals(match["word"]):
            if _is_secret(match["name"], value) and not _PROGRAM.fullmatch(value):
                found.append(value)
    return found


def _definitions(code: str) -> Iterator[tuple[str, str]]:
    """Yield each variable's name with each literal text that it may hold."""
    for pattern in _DEFINITIONS:
        # The lookahead also finds a definition inside another's value.
        for match in re.finditer(f"(?={pattern})", code):
            for word in re.findall(_WORD, match["words"]):
                for value in _literals(re.sub(r"^\[\w+\]=", "", word)):
                    yield match["name"], value.removeprefix(f"{match['name']}=")
    for match in _READ.finditer(code):
        names = re.findall(r"(?<!\S)[A-Za-z_]\w*", match["names"])
        for value in _literals(match["word"]) if match["word"] else [match["lines"].strip()]:
            fields = re.split(r"[\s:,]+", value)
            if len(fields) != len(names):
                fields = [value] * len(names)
            yield from zip(names, fields, strict=True)


def _literals(word: str) -> list[str]:
    """Return a shell word without its quotes. If it has expansions, return their defaults and any password."""
    if re.search(r"[$`]", re.sub(r"""^\$?'[^']*'|\\.|\$"?$""", "", word)):
        defaults = [default.strip("'\"") for default in re.findall(_DEFAULT, word)]
        rest = re.split(r"""\$\{[^}]*\}+|\$\w+|(?:\$\(|`).*|["']""", word)
        literal_defaults = [default for default in defaults if not default.startswith(("$", "`"))]
        return [*literal_defaults, *filter(values.is_like_password, rest)]
    if word.startswith('"'):
        word = re.sub(r"\\([$`])", r"\1", word)  # shlex would keep these backslashes
    try:
        return shlex.split(word.removeprefix("$"))
    except ValueError:  # the file need not be valid shell
        return [word]


def _is_secret(name: str, value: str) -> bool:
    if len(value) < _CHARS_MIN or values.is_ordinary(value) or value.startswith(("%s", "--")):
        return False
    kind = name_kind(name)
    # etcd's cluster token is usually the cluster's name.
    if kind is NameKind.SECRET and not name.upper().endswith("CLUSTER_TOKEN"):
        return not (" " in value and _MESSAGE.search(value))
    if kind in (NameKind.LOGIN, NameKind.KEY):
        return values.is_like_password(value.rpartition(":")[2]) or not values.is_name(value)
    return (kind is NameKind.MAYBE_SECRET or mentions_secret(name)) and values.is_like_password(value)
