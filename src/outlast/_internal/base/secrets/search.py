"""Returns the positions of the secrets in a file, a message, a setting or a command."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final
from urllib.parse import quote

from outlast._internal.base.secrets import (
    commands,
    encodings,
    formats,
    names,
    settings,
    shapes,
    tables,
    values,
)
from outlast._internal.base.secrets.source import SecretPlace, SourceText

_MAX_LAYERS: Final = 3
"""How many nested encodings are removed from a message, such as JSON in CSV in JSON."""
_SHORT_SECRET_CHARS: Final = 12
_SHORT_MIXED_SECRET_CHARS: Final = 8
_BEFORE_SECRET: Final = re.compile(r"(?:-\w|-[\w-]+=)?(?:[\w.@-]+[:,%])?\S")
"""Matches an argument up to the first character of its secret, which may follow an option or a user's name."""
_CUES: Final = tuple(dict.fromkeys([*names.CUES, *commands.CUES, *formats.CUES, *shapes.CUES]))


def find_secrets(source: SourceText) -> list[SecretPlace]:
    """Return the positions and values of a text's secrets, in order and without overlaps."""
    return _in_layers(source, _MAX_LAYERS) if source.is_message else _as_written(source)


def find_in_log(text: str) -> list[SecretPlace]:
    """Return the secrets in a text that may start or end anywhere, such as one line of a log."""
    source = SourceText("", text)
    return _merged([*find_secrets(source), *shapes.key_lines(source)])


def _in_layers(source: SourceText, layers: int) -> list[SecretPlace]:
    """Return the secrets of a message, and those of the encoded texts in it."""
    places = [*_as_written(source), *_in_tables(source)]
    if layers:
        for part in encodings.decoded_parts(source):
            places += map(part.in_message, _in_layers(SourceText("", part.text), layers - 1))
    return _merged(places)


def _in_tables(source: SourceText) -> list[SecretPlace]:
    """Return the secrets in a message's tables. A cell may hold more than what another search finds in it."""
    if not source.has_any(names.CUES):
        return []
    places = [*tables.in_rows(source), *tables.in_columns(source)]
    return [place for place in places if _is_literal(source, place)]


def _merged(places: Iterable[SecretPlace]) -> list[SecretPlace]:
    """Return the places in order, joining those that overlap."""
    merged: list[SecretPlace] = []
    for place in sorted(places, key=lambda place: (place.start, -place.end)):
        if merged and place.start < merged[-1].end:
            merged[-1] = merged[-1]._replace(end=max(merged[-1].end, place.end))
        else:
            merged.append(place)
    return merged


def _as_written(source: SourceText) -> list[SecretPlace]:
    if source.is_message and not source.has_any(_CUES):
        return []
    places: list[SecretPlace] = []
    taken = bytearray(len(source.text))
    for search in _searches(source):
        for place in search(source):
            if taken.find(1, place.start, place.end) < 0 and _is_literal(source, place):
                taken[place.start : place.end] = b"\1" * (place.end - place.start)
                places.append(place)
    return sorted(places)


def find_in_setting(name: str, value: str) -> list[SecretPlace]:
    """Return the secrets in a parsed setting's value. If the name marks it as a secret, that is the whole value."""
    return _named(name, value) or find_secrets(SourceText("", value))


def find_in_arguments(arguments: Sequence[str], name: str = "") -> Iterator[list[SecretPlace]]:
    """Yield the secrets of each argument of a command.

    Args:
        name: The name of the setting that holds the arguments, if there is one.
    """
    # Only the whole command shows that an argument such as the one after "sshpass -p" is a secret.
    command = " ".join(re.sub(r"""[\s'"\\;&|<>()`#$]""", "_", argument) for argument in arguments)
    starts = bytearray(len(command))
    for place in find_secrets(SourceText("", command)):
        starts[place.start] = 1
    position = 0
    for argument in arguments:
        places = [*find_in_setting(name, argument), *_assigned(argument)]
        start = starts.find(1, position, position + len(argument)) - position
        if start >= 0 and not places and _BEFORE_SECRET.fullmatch(argument[: start + 1]):
            places = [SecretPlace(start, len(argument), argument[start:])]
        yield places
        position += len(argument) + 1


def find_known(text: str, secrets: Iterable[str]) -> Iterator[SecretPlace]:
    """Yield the positions of the given secrets. One that may occur by chance counts only as a whole word."""
    for secret in filter(None, secrets):
        for form in {secret, quote(secret, safe="", errors="replace"), json.dumps(secret)[1:-1]}:
            if form not in text:
                continue
            pattern = rf"(?<!\w){re.escape(form)}(?!\w)" if _may_occur_by_chance(secret) else re.escape(form)
            for match in re.finditer(pattern, text):
                yield SecretPlace(*match.span(), secret)


def _searches(source: SourceText) -> Iterator[Callable[[SourceText], Iterator[SecretPlace]]]:
    """Yield the searches for a text. Where matches overlap, the earlier search wins, as it is more precise."""
    if source.is_yaml:
        from outlast._internal.base.secrets.yaml_values import (
            in_yaml,  # imported late: most commands need no YAML parser
        )

        yield in_yaml
    yield from (shapes.private_keys, formats.in_formats)
    yield from (commands.in_options, commands.in_user_options, commands.in_standard_input)
    yield settings.in_settings
    yield formats.in_logged_files if source.is_message else formats.as_whole_file
    yield from (shapes.well_known_tokens, shapes.in_urls)
    yield shapes.in_comments
    if not source.is_message:
        yield shapes.random_strings


def _named(name: str, value: str) -> list[SecretPlace]:
    """Return the whole value if the setting's name marks any of it as a secret."""
    if not value or names.name_kind(name) is names.NameKind.UNKNOWN:
        return []
    whole = SecretPlace(0, len(value), value)
    if name.lower().endswith("authorization"):
        return [whole]
    secret = settings.secret_part(SourceText("", value), name, whole)
    return [whole._replace(value=secret.value)] if secret else []


def _assigned(argument: str) -> list[SecretPlace]:
    """Return the secrets in the value of an argument such as ``PGPASSWORD=two words``."""
    name, _equals, value = argument.partition("=")
    is_script = re.match(r"\$(?:\{\w+\}|[A-Z_]+) ", value)  # as after "sh -c"
    if is_script or not re.fullmatch(r"[\w.-]+", name):
        return []
    offset = len(name) + 1
    places = find_in_setting(name, value)
    if (unquoted := _unquoted(value)) != value:
        located = {place.value for place in places}
        if any(place.value not in located for place in find_in_setting(name, unquoted)):
            return [SecretPlace(offset, len(argument), unquoted)]
    return [place._replace(start=offset + place.start, end=offset + place.end) for place in places]


def _unquoted(value: str) -> str:
    """Return a value without the quotes and escapes of YAML, in which ``--set`` takes it."""
    if len(value) > 2 and value[0] == value[-1] and value[0] in "'\"":
        return SourceText("", value).place(1, len(value) - 1).value
    return value


def _may_occur_by_chance(secret: str) -> bool:
    is_mixed = any(map(str.isalpha, secret)) and any(map(str.isdigit, secret))
    return len(secret) < (_SHORT_MIXED_SECRET_CHARS if is_mixed else _SHORT_SECRET_CHARS)


def _is_literal(source: SourceText, place: SecretPlace) -> bool:
    """Return whether the matched text is the secret itself, and not a variable or a placeholder for it."""
    if values.is_placeholder(place.value):
        return False
    is_single_quoted = re.fullmatch(
        r"[\w \t]++=\$?'|[^\"']*\s(?:-\w ?|--[\w-]+[ =]|echo )'", source.before(place.start)
    )
    # The $ signs in a hash are not variables.
    is_hash = re.match(r"\$\w{1,4}\$.{20}|SCRAM-SHA-256\$\d", place.value)
    if is_single_quoted or is_hash:
        return True
    return not values.is_reference(place.value, in_shell=source.is_script or source.is_environment)
