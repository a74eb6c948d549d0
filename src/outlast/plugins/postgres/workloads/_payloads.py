"""The text in which a history stores the steps of a transaction."""

from __future__ import annotations

import json


def payload_text(mops: list[list[object]]) -> str:
    return json.dumps(mops, separators=(",", ":"))
