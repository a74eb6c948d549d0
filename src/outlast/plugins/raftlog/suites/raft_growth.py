"""Suite ``raft-growth``: its drills are all of it."""

from __future__ import annotations

from typing import Final

TITLE: Final = "A replicated log whose members are never restarted, and what they would grow by in a day"
