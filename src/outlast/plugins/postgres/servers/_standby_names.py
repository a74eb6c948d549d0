"""Writes ``synchronous_standby_names``. Failover scripts import this module on every call, so it stays small."""

from collections.abc import Iterable


def synchronous_standby_names(sync: str, standbys: Iterable[str], count: int = 1) -> str:
    """Return the setting by which a commit waits for count of the standbys; "" where it waits for nobody.

    With ``on``, a commit waits for no more standbys than are listed.
    """
    names = ['"' + name + '"' for name in standbys]
    if sync == "off" or not names:
        return ""
    number = min(count, len(names)) if sync == "on" else count
    return f"{'ANY' if sync == 'quorum' else 'FIRST'} {number} ({', '.join(names)})"
