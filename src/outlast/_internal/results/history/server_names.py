"""Translates a server's start time to the name of its node.

If each node has a connection pooler, every server reports the same local address. A workload's client process (a
worker) then identifies a server as ``@`` followed by the server's start time. The process that runs the drill records
which node had that start time.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import HistoryError
from outlast._internal.base.files import write_atomic

STARTED_AT: Final = "@"
_FILE: Final = "servers.json"


def note_servers(recordings: Path, names: Mapping[str, str]) -> None:
    """Add entries to the stored mapping from the identifiers that workers record to node names."""
    known = _read(recordings)
    if not names.items() <= known.items():
        recordings.mkdir(parents=True, exist_ok=True)
        write_atomic(recordings / _FILE, json.dumps({**known, **names}))


def node_named(recordings: Path, recorded: str) -> str:
    """Return the node for a recorded ``@`` start time, or "" if unknown. Any other identifier is returned as is."""
    return _read(recordings).get(recorded, "") if recorded.startswith(STARTED_AT) else recorded


def _read(recordings: Path) -> dict[str, str]:
    try:
        return dict(json.loads((recordings / _FILE).read_bytes()))
    except FileNotFoundError:
        return {}
    except (OSError, ValueError, TypeError) as error:
        raise HistoryError(
            f"cannot read the servers' names: {error}", file=str(recordings / _FILE)
        ) from error
