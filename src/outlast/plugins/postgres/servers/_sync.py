"""Writes ``synchronous_standby_names``. Failover scripts import this module on every call, so it stays small."""

from collections.abc import Iterable


def synchronous_standby_names(sync: str, standbys: Iterable[str], count: int = 1) -> str:
    """Return the setting for a ``sync`` mode, or "". With ``on``, count is limited to the number of standbys."""
    names = ['"' + name + '"' for name in standbys]
    if sync == "off" or not names:
        return ""
    number = min(count, len(names)) if sync == "on" else count
    return f"{'ANY' if sync == 'quorum' else 'FIRST'} {number} ({', '.join(names)})"
