"""Finds secrets by their appearance, rather than by the name of a setting.

These are private keys, tokens in well-known formats, parts of URLs, passwords in comments, and random strings.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from outlast._internal.base.secrets import values
from outlast._internal.base.secrets.names import NameKind, name_kind
from outlast._internal.base.secrets.source import SecretPlace, SourceText

_PRIVATE_KEY: Final = r"-----BEGIN[ A-Z]{,30}PRIVATE KEY(?: BLOCK)?-----[\s\S]*?(?:-----END[ A-Z]*-----|\Z)"
_LAST_BASE64_WORD: Final = re.compile(r"(?<!\S)[A-Za-z\d+/]{2,76}+={,2}+(?=\r?$)", re.MULTILINE)
_KEY_LINE_CHARS: Final = (64, 70, 76)
"""The lengths at which OpenSSL, OpenSSH and base64(1) wrap their lines."""
_TOKEN_PREFIXES: Final = (
    *("ghp_", "gho_", "ghu_", "ghs_", "ghr_", "github_pat_", "glpat-", "glsa_", "xoxa-", "xoxb-", "xoxp-"),
    *("sk_live_", "rk_live_", "whsec_", "hvs.", "AKIA", "AIza", "ya29.", "dop_v1_", "AGE-SECRET-KEY-"),
)
_TOKEN: Final = rf"""(?x)
    \b(?:{"|".join(map(re.escape, _TOKEN_PREFIXES))}) [\w.-]{{12,}}
    | \beyJ[\w-]{{8,1000}}+\.[\w.-]{{12,}}  # JWT
    | SCRAM-SHA-256\$[\w:$=+/]+ | \bmd5[0-9a-f]{{32}}\b  # PostgreSQL
    | (?<=/bot)\d{{5,12}}:[\w-]+ | \b\d{{5,12}}:AA[\w-]{{20,}}  # Telegram
    | \bs\.[A-Za-z\d]{{24}}\b  # Vault
    | \$(?:2[aby]|[156y]|apr1)\$ [\w$./=]{{20,}}  # crypt(3)
"""
_TOKEN_CUES: Final = (
    *map(str.lower, _TOKEN_PREFIXES),
    *("eyj", "md5", "/bot", ":aa", " s.", "1$", "5$", "6$", "a$", "b$", "y$"),
)
_URL: Final = r"""https?://(?P<host>[^/\s'"]*+)(?P<rest>[^\s'"<>]*+)"""
_CALLBACKS: Final = (
    *("hook", "hc-ping", "healthcheck", "heartbeat", "cronitor", "nosnch", "ntfy"),
    *("/ping/", "/push/", "/notify/", "/trigger/", "/integration/", "/integrations/"),
)
"""Parts of webhook and monitoring URLs. Such a URL is a secret, because anyone who knows it can post to it."""
_MENTION: Final = re.compile(
    r"(?i)\b(?:pass(?:word|wd|phrase)?|pwd?|secret|token|login|cred(?:ential)?s|key)\b"
)
_STATED: Final = re.compile(r"""(?:^|[:=]|(?<=\s)(?:is|was|to|be|now|/|->))\s*+["'`(]?(?=([^\s"'`]++))""")
_COMMENT_IN_MESSAGE: Final = re.compile(r"^\s*[#;](?!\d)|\s[#;]+\s")
"""Matches the start of a comment in a text of unknown format, such as a stored file. "#3" is a number."""
_STATEMENT_CHARS: Final = 120
_LONG_WORD: Final = re.compile(r"(?<![\w+/.$%\\-])[\w+/-]{16,}+={,2}+(?![\w(]|\.\w)")
_PUBLIC_DATA: Final = re.compile(
    r"-----BEGIN [A-Z\d ]{1,40}-----(?>(?:[^-]|-(?!----))*)|\bAAAA[\w+/]++|\b(?i:sha\d+|md5|h1)[:=-] ?[\w+/]++"
)
"""Matches the data that ``random_strings`` skips: PEM blocks such as certificates, public SSH keys and fingerprints.

Private keys in PEM format match too, but ``private_keys`` finds those.
"""
CUES: Final = ("private key", *_TOKEN_CUES, *_CALLBACKS)


def private_keys(source: SourceText) -> Iterator[SecretPlace]:
    for match in re.finditer(_PRIVATE_KEY, source.text):
        yield SecretPlace(*match.span(), match[0])


def key_lines(source: SourceText) -> Iterator[SecretPlace]:
    """Yield the lines that may be from a private key's body. An excerpt of a log often lacks the key's first line."""
    for match in _LAST_BASE64_WORD.finditer(source.text):
        word = match[0]
        if word.islower() or word.isupper() or word.isdecimal() or values.is_path(word):
            continue
        is_last_line = len(word) % 2 == 0 and (word.endswith("=") or values.is_random(word))
        is_full_line = len(word) in _KEY_LINE_CHARS and len(set(word)) > 10  # not a bar of a chart
        if is_full_line or (is_last_line and source.starts_line(match.start())):
            yield SecretPlace(*match.span(), word)


def well_known_tokens(source: SourceText) -> Iterator[SecretPlace]:
    for match in source.matches(_TOKEN, _TOKEN_CUES):
        yield SecretPlace(*match.span(), match[0])


def in_urls(source: SourceText) -> Iterator[SecretPlace]:
    """Yield the tokens in the paths and queries of URLs."""
    for url in source.matches(_URL, _CALLBACKS):
        is_callback = any(part in url[0].lower() for part in _CALLBACKS)
        if source.is_message and not is_callback:
            continue
        for part in re.finditer(r"(?<=[/=@:])[\w%-]{8,}+(?![.=])", url["rest"]):
            if is_callback:
                is_token = not values.is_name(part[0]) and not re.fullmatch(
                    r"(?>(?:[A-Z]?[a-z]{2,15}+(?![a-z])[-_]?)+)", part[0]
                )
            elif values.is_hexadecimal(part[0]):
                # A commit ID has 40 hexadecimal digits, and a SHA-256 checksum has 64. Neither is secret.
                is_token = len(part[0]) not in (40, 64)
            else:
                is_token = len(part[0]) >= 16 and values.is_random(part[0])
            if is_token:
                yield SecretPlace(url.start("rest") + part.start(), url.start("rest") + part.end(), part[0])


def in_comments(source: SourceText) -> Iterator[SecretPlace]:
    """Yield the passwords in sentences such as "the old password was Winter2020"."""
    for mention in _MENTION.finditer(source.text):
        if not _is_in_comment(source, mention.start()):
            continue
        for stated in _STATED.finditer(source.after(mention.end())[:_STATEMENT_CHARS]):
            word, start = stated[1].rstrip(".,;:)"), mention.end() + stated.start(1)
            is_quoted = re.search(r"(?:is|was) [\"']$", stated[0]) and mention[0].lower().startswith("passw")
            is_syntax = re.search(r"^[-_./:]|[=<>{}\[\](]|://", word) or values.is_ordinary(word)
            if not is_syntax and (is_quoted or values.is_like_password(word)):
                yield SecretPlace(start, start + len(word), word)


def _is_in_comment(source: SourceText, position: int) -> bool:
    if source.is_message:
        return bool(_COMMENT_IN_MESSAGE.search(source.before(position)))
    return source.is_in_comment(position)


def random_strings(source: SourceText) -> Iterator[SecretPlace]:
    """Yield long random strings. Hexadecimal ones are skipped: unless named as a secret, they are usually checksums."""
    text = _PUBLIC_DATA.sub(lambda match: " " * len(match[0]), source.text)
    for match in _LONG_WORD.finditer(text):
        if not values.is_random(match[0]) or re.fullmatch(r"(?:0x)?[\da-fA-F-]+", match[0]):
            continue
        name = re.search(r"""([\w.-]+)["']?(?: ?[=:] *| )["']?$""", source.before(match.start())[-60:])
        if not name or name_kind(name[1]) not in (NameKind.PUBLIC, NameKind.USER):
            yield SecretPlace(*match.span(), match[0])
