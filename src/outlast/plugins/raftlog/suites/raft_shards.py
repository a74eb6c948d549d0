"""Suite ``raft-shards``: its drills are all of it."""

from __future__ import annotations

from typing import Final

TITLE: Final = "Several Raft groups on the same members lose nothing while these die or are cut off"
