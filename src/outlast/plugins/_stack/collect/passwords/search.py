"""Runs every search for secrets on a file."""

from __future__ import annotations

import re
from typing import Final

from outlast.plugins._stack.collect.passwords import commands, formats, settings, shapes, values
from outlast.plugins._stack.collect.passwords.source import SecretPlace, SourceFile

_SEARCHES: Final = (
    settings.in_yaml,
    shapes.private_keys,
    formats.in_formats,
    commands.in_options,
    commands.in_user_options,
    commands.in_standard_input,
    settings.in_settings,
    formats.as_whole_file,
    shapes.well_known_tokens,
    shapes.in_urls,
    shapes.in_comments,
    shapes.random_strings,
)
"""The searches in order of precedence. Where matches overlap, the earlier search wins, as it is more precise."""


def find_secrets(file: SourceFile) -> list[SecretPlace]:
    """Return the positions and values of a file's secrets, in order and without overlaps."""
    places: list[SecretPlace] = []
    taken = bytearray(len(file.text))
    for search in _SEARCHES:
        for place in search(file):
            if not any(taken[place.start : place.end]) and _is_literal(file, place):
                taken[place.start : place.end] = b"\1" * (place.end - place.start)
                places.append(place)
    return sorted(places)


def _is_literal(file: SourceFile, place: SecretPlace) -> bool:
    """Return whether the matched text is the secret itself, and not a variable or a placeholder for it."""
    if values.is_placeholder(place.value):
        return False
    is_single_quoted = re.fullmatch(
        r"[\w \t]++=\$?'|[^\"']*\s(?:-\w ?|--[\w-]+[ =]|echo )'", file.before(place.start)
    )
    # The $ signs in a hash are not variables.
    is_hash = re.match(r"\$\w{1,4}\$.{20}|SCRAM-SHA-256\$\d", place.value)
    if is_single_quoted or is_hash:
        return True
    return not values.is_reference(place.value, in_shell=file.is_script or file.is_environment)
