"""Builds the value of ``synchronous_standby_names``.

Failover scripts import this module every time they run, so keep it small.
"""

from collections.abc import Iterable


def synchronous_standby_names(sync: str, standbys: Iterable[str], count: int = 1) -> str:
    """Return the setting's value for a ``sync`` mode, or "" if the mode is ``off`` or there are no standbys.

    In the mode ``on``, ``count`` is capped at the number of standbys.
    """
    names = ['"' + name + '"' for name in standbys]
    if sync == "off" or not names:
        return ""
    number = min(count, len(names)) if sync == "on" else count
    return f"{'ANY' if sync == 'quorum' else 'FIRST'} {number} ({', '.join(names)})"
