"""Serializes the steps of a transaction as the text that a history stores."""

from __future__ import annotations

import json


def payload_text(mops: list[list[object]]) -> str:
    return json.dumps(mops, separators=(",", ":"))
