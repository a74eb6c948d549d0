"""Finds the secrets in a message's tables, where layout rather than a sign joins a name to its value."""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import pairwise
from typing import Final

from outlast._internal.base.secrets import values
from outlast._internal.base.secrets.names import CUES, NameKind, name_kind, names_password
from outlast._internal.base.secrets.settings import secret_part
from outlast._internal.base.secrets.source import SecretPlace, SourceText

_BORDERS: Final = "|│┃║"
_NAME_AND_GAP: Final = rf"""(?x)
    (?<![\w.$/{{-]) (?P<name>[A-Za-z](?>(?:[._-]{{,2}}[^\W_]){{1,100}})) [`"'*\]]{{,2}}+ (?:
        (?P<border> :?[ \t]*+[{_BORDERS}](?!\|) | </t[dh]>[ ]*+<td[^<>\n]{{,100}}> )
        | (?P<leader> :?[ \t]*+ (?:[._·─-]{{3,}}+|…{{2,}}+|\.\.(?!/)|\.(?=[ ]\.)) (?>(?:[ ]\.)*) (?:[ ]?[:=>])? )
        | (?P<arrow> [ \t]*+(?:--?>|→) )
        | (?P<comma> [,;](?=\S) )
        | (?P<space> \t | [ ][ \t] ) (?![ \t]*+[:=])
    ) [ \t]*+ (?=\S)"""
_CELL_END: Final = re.compile(rf"[ \t][{_BORDERS}](?!\S)|[{_BORDERS}][ \t]*+$|</td>")
_BORDER: Final = re.compile(rf"(?<!\S)[{_BORDERS}](?!\S)")
_RULER: Final = re.compile(r"[-=─━═]{3}[ :]{,2}[+|┼╇╪╬]")
_NOT_A_VALUE: Final = re.compile(
    r"(?i)\W*(?:ok|done|passed|failed|skipped|success|error|(?:not |un)?set|missing|empty"  # a status
    r"|text|bytea|character varying(?:\(\d+\))?|authentication failed\b.*)\W*"  # a column's type, a padded message
)
_TYPE: Final = re.compile(r"(?i)(java\.lang\.)?str(ing)?|secret|password")
_ELLIPSES: Final = ("..", "...", "---")


def in_rows(source: SourceText) -> Iterator[SecretPlace]:
    """Yield the secrets in rows such as ``| db.password | VALUE |`` and ``password......VALUE``."""
    secret_end = 0
    for match in source.matches(_NAME_AND_GAP, CUES):
        kind = name_kind(match["name"])
        if match.start() < secret_end or kind not in (NameKind.SECRET, NameKind.KEY, NameKind.LOGIN):
            continue
        place = _value(source, match)
        if place and (secret := secret_part(source, match["name"], place)):
            secret_end = secret.end
            yield secret
        if match["border"] and names_password(match["name"]) and _is_row(source, match, is_one_word=True):
            yield from _later_values(source, match.end())


def _later_values(source: SourceText, start: int) -> Iterator[SecretPlace]:
    """Yield a row's further cells that may hold its value: one that follows a type, or that looks like a password."""
    for previous, cell in pairwise(_cells(source, start)):
        if cell.value and (_TYPE.fullmatch(previous.value) or values.is_like_password(cell.value)):
            yield cell


def _value(source: SourceText, match: re.Match[str]) -> SecretPlace | None:
    """Return the cell after a name. If the line may be prose, return only a word that looks like a password."""
    start = match.end()
    cell = _CELL_END.split(" " + source.after(start), maxsplit=1)[0].strip()
    if re.fullmatch(r"""([`"'])\S.*\1""", cell):
        start += 1
        cell = cell[1:-1]
    if not cell or _NOT_A_VALUE.fullmatch(cell):
        return None
    word = cell.split(maxsplit=1)[0]
    if _is_row(source, match, is_one_word=word == cell):
        return source.place(start, start + len(cell))
    if match["comma"] and re.search(r"""[=:"']""", word):  # the next field of a list
        return None
    if re.match(r"\W?\d{4}-\d\d-\d\d|[\w.]+=[^=]", word) or not values.is_like_password(word):
        return None
    return source.place(start, start + len(word))


def _is_row(source: SourceText, match: re.Match[str], *, is_one_word: bool) -> bool:
    """Return whether a name labels a row, rather than being in a sentence, a heading or a shell's pipeline."""
    name = match["name"]
    before = source.before(match.start()).rstrip(" \t`\"'*[")
    is_setting = bool(re.search(r"[._]|[a-z][A-Z]|^PG", name))
    is_first = source.starts_line(match.start()) or before.endswith((" :", " -", "]"))
    if match["comma"]:
        return is_first and is_setting and is_one_word and names_password(name)
    if match["border"] and re.search(rf"(?:^|[\s:])[{_BORDERS}][\w ]*$|<t[dh]\b", before):
        is_heading = _RULER.search(source.after(source.line_end(match.end()) + 1))
        is_first_cell = before.lstrip().startswith(tuple(_BORDERS)) and len(_BORDER.findall(before)) <= 1
        return is_setting or is_first_cell or (before.endswith((*_BORDERS, ">")) and not is_heading)
    if match["leader"] and match["leader"].strip(": ") not in _ELLIPSES:
        return True
    if match["leader"]:
        return is_one_word and (is_first or is_setting)
    if names_password(name):
        return is_first or (is_setting and is_one_word)
    is_container = match["border"] and name[-1].isdigit()  # Compose's prefix, such as "token_api_1  | "
    return is_one_word and is_setting and not is_container


def in_columns(source: SourceText) -> Iterator[SecretPlace]:
    """Yield the cells under a heading such as ``password``, in a table as psql prints it."""
    table_end = 0
    for heading in source.matches(r"^.+", CUES):
        ruler_start = heading.end() + 1
        if heading.start() < table_end or not _RULER.search(source.after(ruler_start)):
            continue
        names = [cell.value for cell in _cells(source, heading.start())]
        if not all(re.fullmatch(r"[A-Za-z_ ]*", name) for name in names[1:]):
            continue
        table_end = source.line_end(ruler_start)
        while len(cells := _cells(source, table_end + 1)) == len(names) > 1:
            for name, cell in zip(names, cells, strict=True):
                if name_kind(name) is NameKind.SECRET and cell.value and not values.is_switch(cell.value):
                    yield cell
            table_end = source.line_end(table_end + 1)


def _cells(source: SourceText, start: int) -> list[SecretPlace]:
    """Return the cells of the line at ``start``, without their padding."""
    cells = []
    for text in _BORDER.split(source.after(start)):
        first = start + len(text) - len(text.lstrip())
        cells.append(source.place(first, first + len(text.strip())))
        start += len(text) + 1
    return cells
