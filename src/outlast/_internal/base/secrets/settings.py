"""Finds the secrets that are the values of settings, variables, and long options."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from outlast._internal.base.secrets import values
from outlast._internal.base.secrets.names import CUES, NameKind, name_kind, names_password
from outlast._internal.base.secrets.source import MAX_VALUE_CHARS, SecretPlace, SourceText

_NAME_AND_SIGN: Final = r"""(?x)
    (?<![\w.-]) (?![\d.-]++(?!\w)) (?=(?P<name>[\w.-]{1,100}+)(?P<sign>
        \\?["']? (?:,[ ]?|\r?\n[ ]++) \\?["']? [vV]alue \\?["']? :[ ]*+  # a variable in Kubernetes
        | (?:\\{,3}["']{1,2}\]?|\[\w{1,40}\]|:[ ]str)? [ \t]*+ (?::[-=]|=>|={1,2}+|:) [ \t]*+
        | "[ ]value=(?=") | \][ ]=>[ ]  # a property in XML, PHP's print_r
        | (?:\\?"{1,2}[ ]changed)? [ ](?:to|TO)[ ] (?=\\?["'])  # PostgreSQL's SET, and its log of a reload
        | ["'],[ \t]*+(?=["'])
        | [ \t]++ (?:\\\n[ \t]*+)?
    ))"""
_ASKS_FOR_PASSWORD: Final = re.compile(
    r"\b(?:psql|pg_\w+|pcp_\w+|(?:create|drop|vacuum)(?:db|user)|mysql\w*)\s"
)
"""Matches the programs that prompt for a password when given ``--password``.

For these programs, a separate word after the option is not a password.
"""
_MAX_INNER_NAMES: Final = 30
"""How many ``name=value`` pairs nested in one value are fully examined.

After that, only names that clearly denote a secret are examined. Without the limit, "a=a=a=..." takes minutes.
"""
_MAX_FIELD_CHARS: Final = 200
_FIELDS: Final = (
    # Host=db1;Password=two words;Port=5432
    (re.compile(r"=[^;=]*+; ?$"), re.compile(r"""[^\s;]++[^;="']*+(?=[;"']|$)""")),
    # Login(user=app, password=two words)
    (
        re.compile(r"(?:[({\[]|[=:][^,=:]*+, ?)$"),
        re.compile(r"\S++(?<![,)}\]])[^,=:(){}\[\]]++(?=[)}\]]|, ?\w+[=:])"),
    ),
    # {User:app Password:two words Port:5432}
    (re.compile(r"\{(?:\w++:[^{}]* )?$"), re.compile(r"\S++(?<![,}])(?: [^\s:=,}]++(?![:=]))+(?=\}| \w+:)")),
)
"""For each kind of list of fields: the text before a field's name, and the field's value."""
_CHECKSUM_TOOL: Final = re.compile(r"\b(?:sha\d*|md5)sum\b|hashlib|openssl dgst")


def in_settings(source: SourceText) -> Iterator[SecretPlace]:
    """Yield the secrets that follow a name, wherever they are in the text."""
    has_checksums = not source.is_message and bool(_CHECKSUM_TOOL.search(source.text))
    secret_end = value_end = inner_names = 0
    for match in source.matches(_NAME_AND_SIGN, CUES):
        kind = name_kind(match["name"])
        if match.start() < secret_end or kind is NameKind.PUBLIC:
            continue
        if source.is_message and kind is NameKind.UNKNOWN:
            continue
        inner_names = inner_names + 1 if match.start() < value_end else 0
        if inner_names > _MAX_INNER_NAMES and kind is not NameKind.SECRET:
            continue
        if not _is_assignment(source, match, kind):
            continue
        for place in _array(source, match.end("sign")) or filter(None, [_value(source, match, kind)]):
            value_end = value_end if inner_names else place.end
            is_checksum = kind is NameKind.UNKNOWN and has_checksums and values.is_hexadecimal(place.value)
            if not is_checksum and (secret := secret_part(source, match["name"], place)):
                secret_end = secret.end
                yield secret


def secret_part(source: SourceText, name: str, place: SecretPlace) -> SecretPlace | None:
    """Return the secret part of the value of the setting ``name``, or None."""
    kind, value = name_kind(name), place.value
    if name.lower().endswith("pgpass") and value.startswith("/"):
        return None
    if source.is_message and _is_doubtful(name, value):
        return place
    if kind is NameKind.PUBLIC or values.is_ordinary(value):
        return None
    if name == "digest" and re.fullmatch(r"[0-9a-f]{8}", value):
        return None  # the checksum in stack.digest, without which a stored drill cannot be repeated
    if kind is NameKind.SECRET:
        return place
    if password := source.after_user(place):
        return password if _is_password_of_user(kind, value.partition(":")[0], password.value) else None
    if kind is NameKind.USER or re.search(r"[\s$(\[|\\]|%[a-zA-Z]%", value):
        return None
    if kind is NameKind.UNKNOWN:
        is_word = re.fullmatch(r"[\w+/!@#%^&*?~.-]+=*", value)
        return place if is_word and (values.is_random(value) or values.is_hexadecimal(value)) else None
    is_token = values.is_like_password(value) or re.fullmatch(r"[\w+/]{12,}=*", value)
    return place if is_token and not values.is_name(value) else None


def _is_doubtful(name: str, value: str) -> bool:
    """Return whether a message must not show a value, although a file might need it in order to work."""
    kind = name_kind(name)
    if kind is NameKind.SECRET:
        return (names_password(name) and not values.is_switch(value)) or "://" in value
    if kind is NameKind.KEY or (kind is NameKind.LOGIN and "credential" in name.lower()):
        is_entry = value.isdecimal() or ("/" in value and values.is_name(value))
        return not is_entry and not values.is_ordinary(value)
    return name.lstrip("-") == "key" and values.is_like_password(value)


def _is_password_of_user(kind: NameKind, user: str, text: str) -> bool:
    """Return whether the text after "user:" is a password, and not a port, a group, a path or a checksum."""
    if kind is NameKind.LOGIN:
        return not re.fullmatch(r"\d{,5}", text) and not values.is_path(text)
    if kind is not NameKind.UNKNOWN:
        return values.is_like_password(text)
    is_word = re.fullmatch(r"[\w!#%&*@^+-]{8,}", text)
    return bool(is_word) and values.is_mixed(text) and name_kind(user) is not NameKind.PUBLIC


def _is_assignment(source: SourceText, match: re.Match[str], kind: NameKind) -> bool:
    """Return whether the text after a name is its value."""
    name, sign, start = match["name"], match["sign"], match.end("sign")
    is_option = name.startswith("-") and not source.text.startswith("-", start)
    if not sign.strip(" \t\\\n"):
        return _is_assignment_without_sign(source, match, kind, is_option=is_option)
    before = source.before(match.start())
    if name == "PASSWD" and "sudoers" in source.path:
        return False
    if "," in sign and ":" not in sign:
        return is_option or before[:-1].endswith(("environ.get(", "getenv(", "set_config(", "setProperty("))
    if before.endswith(("$", "${")):
        return sign in (":-", ":=", "=") and before.endswith("{")
    # A colon with neither a space nor a quote after it is usually part of a URL, a path or host:port.
    if sign == ":" and not source.text.startswith(("'", '"'), start):
        return kind is NameKind.SECRET and not before.endswith("/") and not source.text.startswith("/", start)
    return True


def _is_assignment_without_sign(
    source: SourceText, match: re.Match[str], kind: NameKind, *, is_option: bool
) -> bool:
    """Return whether the word that follows a name and a space is the name's value."""
    if kind is NameKind.UNKNOWN:
        return False
    name, start, before = match["name"], match.end("sign"), source.before(match.start())
    if is_option:
        return name != "--password" or not _ASKS_FOR_PASSWORD.search(before)
    if before.lower().endswith(("configure set ", "config set ")):  # as in "aws configure set NAME VALUE"
        return True
    if kind is not NameKind.SECRET:
        return False
    if source.is_script or source.is_in_comment(start):
        return bool(re.match(r"'[^\s']", source.text[start : start + 2]))
    # "name value" on a line of its own, as in msmtprc and redis.conf
    if not before.strip() and re.fullmatch(r"""(?:\S+|"[^"]*")\s*""", source.after(start)):
        return True
    if source.is_message and not names_password(name):  # not Kubernetes's: secret "app" not found
        return source.text.startswith("'", start)
    return source.text.startswith(("'", '"'), start)


def _array(source: SourceText, start: int) -> list[SecretPlace]:
    """Return the items of the shell array at a position, if there is one."""
    if not source.is_script or not source.text.startswith("=(", start - 1):
        return []
    items = re.match(r"[^()$]*", source.text[start + 1 : start + 300])
    starts = re.finditer(r"""'[^']*'|"[^"]*"|\S+""", items[0] if items else "")
    return [word[0] for item in starts if (word := source.word(start + 1 + item.start(), ")"))]


def _value(source: SourceText, match: re.Match[str], kind: NameKind) -> SecretPlace | None:
    """Return the value that follows a matched name, or None. The file type and the quoting decide where it ends."""
    sign, start = match["sign"], match.end("sign")
    if "=" in sign and sign[-1] in " \t" and sign[0] == "=" and re.match(r"\w+=(?!=)", source.after(start)):
        return None  # the value is empty, as in "password= user=app"
    word = source.word(start, _stops(source, match))
    if source.is_message and kind is NameKind.SECRET and _has_no_end(source, start, word):
        return source.place(start, source.line_end(start))
    if not word:
        return None
    place, end = word
    if end > place.end:
        is_open = source.before(start).count(source.text[end - 1]) % 2 and end == place.end + 1
        closes_other_quote = is_open and re.match(r"[\s+,.;)%$]", place.value)
        return None if closes_other_quote else place
    return _unquoted_value(source, match, kind, place)


def _has_no_end(source: SourceText, start: int, word: tuple[SecretPlace, int] | None) -> bool:
    """Return whether a value is too long to be read, or lacks its closing quote, as in a truncated line."""
    if word:
        return word[1] - start >= MAX_VALUE_CHARS
    return bool(re.match(r"""\\?['"][^\s,;)}\]]""", source.text[start : start + 3]))


def _unquoted_value(
    source: SourceText, match: re.Match[str], kind: NameKind, place: SecretPlace
) -> SecretPlace | None:
    """Return the value whose first word is ``place``, or None if that word is code or prose."""
    sign, start, end, before = match["sign"], place.start, place.end, source.before(match.start())
    if source.is_message and re.match(r"""[{\[]+(?:["'}\]]|$|\w+:)""", source.after(start)):
        return None  # a mapping or a list, whose entries have their own names
    if "(" in before and place.value.endswith(")") and values.is_switch(place.value[:-1]):
        return None
    if source.is_python and not source.is_in_quotes(start) and not source.is_in_comment(start):
        return None
    if source.is_yaml and ":" in sign and not source.is_in_comment(start) and place.value[0] in "&*!{[|>#":
        return None
    if kind is NameKind.UNKNOWN:
        return place
    if re.search(r"""(?:Environment=.*|(?:export|env|-e) )["']$""", before):
        return source.place(start, start + len(re.split(rf"(?<!\\){before[-1]}", source.after(start))[0]))
    if (
        source.is_script
        and source.is_in_quotes(start)
        and (newline := source.text.find("\\n", start, end)) > start
    ):
        return source.place(start, newline)
    if (
        place.value[0] in "#("
        and sign[-1] in " \t"
        and not (source.is_message and values.is_mixed(place.value))
    ):
        return None
    if source.is_message and kind is NameKind.SECRET and (field := _field(source, match)):
        return field
    if _takes_rest_of_line(source, match):
        ending = r"\s*$" if "pgbackrest" in source.path else r"\s(?:[#;]|\w+=)|\s$"
        return source.place(
            start, start + len(re.split(f"(?<!\\s)(?:{ending})", source.after(start))[0].rstrip())
        )
    if sign == ":" and names_password(match["name"]):  # as Go prints a struct
        return place
    is_prose = (":" in sign and "$" not in before[-2:]) or (sign[-1] == " " and source.is_in_comment(start))
    if is_prose and re.match(r" [\w(\"'$]", source.after(end)) and not values.is_like_password(place.value):
        return None
    return place


def _field(source: SourceText, match: re.Match[str]) -> SecretPlace | None:
    """Return a value of several words, if it is in a list of fields whose punctuation shows where it ends."""
    start = match.end("sign")
    for opening, value in _FIELDS:
        field = value.match(source.after(start)[:_MAX_FIELD_CHARS])
        if field and " " in field[0] and opening.search(source.before(match.start())):
            return source.place(start, start + field.end())
    return None


def _stops(source: SourceText, match: re.Match[str]) -> str:
    """Return the characters that end an unquoted value."""
    before = source.before(match.start())
    if before.endswith("${"):
        return "}"
    if before.endswith(("?", "&")):
        return "&"
    if before.endswith(";"):
        return ";"
    if not source.is_message and re.match(r"[^\s;]*+;\w+=", source.after(match.end("sign"))):
        return ";"
    if ":" in match["sign"] and before.count("{") > before.count("}"):
        return ",}"
    return ";&|)<>`" if source.is_script and not source.is_in_quotes(match.start()) else ""


def _takes_rest_of_line(source: SourceText, match: re.Match[str]) -> bool:
    """Return whether a value can have spaces without quotes, as in INI files and systemd's environment files."""
    if match["sign"] == "] => ":
        return True
    is_password = names_password(match["name"]) and not match["name"].istitle()
    if source.is_message and is_password and match["sign"] in (": ", " = "):
        return source.starts_line(match.start())
    if source.is_message and match["sign"] == ": ":  # a line of YAML, but not a prompt such as "Password: "
        is_key = name_kind(match["name"]) is NameKind.SECRET and not match["name"].istitle()
        return is_key and not source.before(match.start()).strip()
    if source.is_script or source.is_yaml or "=" not in match["sign"]:
        return False
    before = source.before(match.start()).strip()
    if before and not (before in ("#", ";") and match["sign"] == "="):
        return False
    if source.is_message and (
        match["name"].startswith("-") or name_kind(match["name"]) is not NameKind.SECRET
    ):
        return False
    return match["sign"] != "=" or not match["name"].isupper() or source.is_environment
