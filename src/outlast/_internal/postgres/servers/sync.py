"""Builds the value of ``synchronous_standby_names``.

Failover scripts import this module every time they run, so keep it small.
"""

from collections.abc import Iterable


def synchronous_standby_names(sync: str, standbys: Iterable[str], count: int = 1) -> str:
    """Return the value of ``synchronous_standby_names``, or "" if ``sync`` is ``off`` or there are no standbys.

    ``count`` is the number of standbys that must confirm a commit. If ``sync`` is ``on``, it is capped at the
    number of standbys.
    """
    names = ['"' + name + '"' for name in standbys]
    if sync == "off" or not names:
        return ""
    number = min(count, len(names)) if sync == "on" else count
    return f"{'ANY' if sync == 'quorum' else 'FIRST'} {number} ({', '.join(names)})"
