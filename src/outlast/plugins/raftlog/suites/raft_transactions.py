"""Suite ``raft-transactions``: its drills are all of it."""

from __future__ import annotations

from typing import Final

TITLE: Final = (
    "Kafka transactions are all or nothing, and transform each message once, while leaders die or are cut off"
)
