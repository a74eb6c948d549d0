"""Copies each program's configuration files into a stored run, without secrets."""

from __future__ import annotations

import contextlib
import json
import re
from collections.abc import Sequence
from pathlib import Path
from typing import Final
from urllib.parse import quote

from outlast.clusters.service_registry import service_of
from outlast.report._configuration import FOLDER
from outlast.systems._configuration import patterns_of
from outlast.systems.base import Cluster

HIDDEN: Final = "REDACTED"
FILE_BYTES_MAX: Final = 1 << 20
_SHORT_SECRET_CHARS: Final = 12

# Only the end of a name counts, so that settings such as password_encryption and passfile keep their values.
_NAME: Final = (
    r"(?:password|(?<!\bpool_)passwd|passphrase|pwd|secrets?|token|credentials?"
    r"|(?:auth|api|access|account|secret|private)key|(?<![a-z])(?:pass|key|sig))"
)
_SECRET_KEY: Final = re.compile(rf"(?:{_NAME}|^auth|authorization)$", re.IGNORECASE)
_SECRET_VALUE: Final = re.compile(
    rf"""(?P<lead>
        {_NAME} \\?["']? [ \t]*[=:][ \t]*
        | -{_NAME} [ \t]+ (?!-)
        | {_NAME} [ \t]+ (?=')
        | \b(?:sshpass[ \t]+-p[ \t]* | (?:stats[ \t]+auth | bearer | authorization:[ \t]*\w+)[ \t]+)
        | [ \t](?:-u|--user)[ \t=]+ (?=\S+:)
    )(?:
        (?P<nested>''(?=[^\s'])|\\['"]) (?:'{{4}}|.)+? (?P=nested)  # quoted inside a quoted value
        | (?P<quote>['"]) (?:\\.|(?P=quote){{2}}|(?!(?P=quote)|\\).)+ (?P=quote)
        | (?!['"]) (?:\\.|[^\s'"\\]|['"]+(?=\w))+
    )""",
    re.IGNORECASE | re.VERBOSE,
)
_URL_PASSWORD: Final = re.compile(r"(://[^:/\s]*:)\S+(?=@)")


def store_configuration(cluster: Cluster, folder: Path) -> None:
    """Copy the members' configuration files to ``config/MEMBER/`` in a run's directory, if they can be read."""
    for member in cluster.spec.members():
        if (host := cluster.lab.hosts.get(member.name)) is None:
            continue
        service = service_of(cluster, member.name)
        for path in _files(host.folder, patterns_of(service[1] if service else cluster)):
            relative = path.relative_to(host.folder)
            # A deeper path is a program's private layout, with hidden directories and the lab's own path in it.
            copy = folder / FOLDER / member.name / (relative if len(relative.parts) <= 2 else path.name)
            with contextlib.suppress(OSError):
                text = redacted(path.read_text(encoding="utf-8", errors="replace"), _secrets(cluster))
                (folder / FOLDER).mkdir(mode=0o700, exist_ok=True)
                copy.parent.mkdir(parents=True, exist_ok=True)
                copy.write_text(text, encoding="utf-8")


def _files(folder: Path, patterns: Sequence[str]) -> list[Path]:
    found: list[Path] = []
    for pattern in patterns:
        with contextlib.suppress(OSError):  # the host's disk may have failed
            found += [
                path
                for path in folder.glob(pattern)
                if path.is_file() and not path.is_symlink() and path.stat().st_size <= FILE_BYTES_MAX
            ]
    return found


def _secrets(cluster: Cluster) -> list[str]:
    """Return the known secrets. A password that equals a user name is left out: hiding the name would reveal it."""
    passwords = cluster.credentials.passwords
    variables = [value for name, value in cluster.spec.environment.items() if _SECRET_KEY.search(name)]
    return [secret for secret in (*passwords.values(), *variables) if secret and secret not in passwords]


def redacted(text: str, secrets: Sequence[str] = ()) -> str:
    """Return a configuration file without the given secrets and without values that are named like secrets."""
    if text.startswith("{"):
        with contextlib.suppress(ValueError):
            return json.dumps(_redacted_json(json.loads(text), secrets), indent=2) + "\n"
    return _redacted_text(text, secrets)


def _redacted_json(value: object, secrets: Sequence[str], key: str = "") -> object:
    if isinstance(value, dict):
        return {name: _redacted_json(item, secrets, name) for name, item in value.items()}
    if isinstance(value, list):
        return [_redacted_json(item, secrets, key) for item in value]
    if value and value is not True and _SECRET_KEY.search(key) and (key != "auth" or ":" in str(value)):
        return HIDDEN
    return _redacted_text(value, secrets) if isinstance(value, str) else value


def _redacted_text(text: str, secrets: Sequence[str]) -> str:
    def hide(match: re.Match[str]) -> str:
        mark = match["nested"] or match["quote"] or ""
        return f"{match['lead']}{mark}{HIDDEN}{mark}"

    def without(text: str, secret: str, boundary: str = "{}") -> str:
        forms = "|".join(map(re.escape, (quote(secret, safe=""), secret)))
        return re.sub(boundary.format(f"(?:{forms})"), HIDDEN, text)

    longest_first = sorted(secrets, key=len, reverse=True)
    for secret in longest_first:
        if len(secret) >= _SHORT_SECRET_CHARS:
            text = without(text, secret)
    text = _SECRET_VALUE.sub(hide, _URL_PASSWORD.sub(rf"\1{HIDDEN}", text))
    # A short secret such as "password" can be part of a setting's name, so it is hidden last and as a whole word.
    for secret in longest_first:
        if len(secret) < _SHORT_SECRET_CHARS:
            text = without(text, secret, r"(?<!\w){}(?!\w)")
    return text
