"""Suite ``raft-groups``: its drills are all of it."""

from __future__ import annotations

from typing import Final

TITLE: Final = (
    "A consumer group reads each message once while its coordinator, the log's leader, dies again and again"
)
