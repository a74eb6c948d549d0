"""Declares the formats in which other tools record etcd histories."""

from __future__ import annotations

import json
import re
from typing import Final

from outlast._internal.results.history.formats.definition import FormatDefinition
from outlast._internal.systems.etcd.jepsen_log import read_porcupine_etcd
from outlast._internal.systems.etcd.robustness import FILE, read_etcd_robustness

_LOG_LINE: Final = re.compile(r"INFO\s+jepsen\.\S+\s+-\s.*")
_OBJECT: Final = re.compile(r'\{\s*"')


def _begins_log(text: str) -> bool:
    return bool(_LOG_LINE.fullmatch(next((line for line in text.splitlines() if line.strip()), "")))


def _begins_operations(text: str) -> bool:
    begin = text.lstrip(" \t\r\n[")
    if not _OBJECT.match(begin):
        return False
    try:
        first, _ = json.JSONDecoder().raw_decode(begin)
    except ValueError:  # the object extends beyond the sampled text, or the file is truncated
        first = {}
    return "Input" in first or ('"Input"' in begin and '"ClientId"' in begin)


FORMATS: Final = (
    FormatDefinition(
        "porcupine-etcd",
        lambda stream, file: read_porcupine_etcd(stream.read(), file),
        model="cas-register",
        begins=_begins_log,
        rank=5,
    ),
    FormatDefinition(
        "etcd-robustness",
        read_path=read_etcd_robustness,
        model="etcd",
        begins=_begins_operations,
        marker=f"**/{FILE}",
        rank=8,
    ),
)
