"""``Draft``: the settings and other information that importers collect from the user's files about one cluster.

Settings
    ``take(at, key, value, precedence=…)`` records a value that a file sets. A higher ``Precedence`` replaces a lower
    one, whatever the order of reading. If sources of equal precedence disagree, the import fails for ``name``,
    ``sync``, ``version`` and timing, and warns for other keys. So if a file's last line wins, call ``take`` only for
    that line. ``default(key, value, reason)`` records the real program's default, which applies unless a file sets
    the key.

Facts
    The report derives six facts from the final cluster: manager, nodes, roles, synchronous mode, timing and version.
    ``take``, ``claim`` and ``node`` mark a fact as *read*, and ``default`` marks it as *assumed*. Call ``read``,
    ``assume`` or ``unknown`` only where that mark would be wrong or missing. A value in a file takes priority over
    ``unknown``, so also call ``warn`` if something that the import cannot read may override that value. A fact may be
    unknown only because another kind of file has not been read. The importer for that file then calls
    ``supply(reason)``, and every ``unknown`` call with the same reason is ignored.

Manager
    ``claim(system, strength, at)`` records evidence for a manager. Use a strength of 8 or more for the manager's own
    configuration or container, 5 to 7 for indirect evidence or Pgpool-II, and less for a guess. The strongest claim
    wins. A tie, two claims of 8 or more, or ``unsupported_manager(name, at)`` fails the import unless the user passes
    ``--system``. Without a claim, the manager is reported as unknown.

Messages
    ``accept``, ``change`` and ``leave_out`` add notes, shown with ``-v``. ``warn`` is always shown: use it when the lab
    may behave differently in a failure. ``select(clusters)`` picks one of several clusters by ``--cluster``, or fails.
    For any other conflict, raise ``at.error(…, hint=…)`` and name the option that resolves it; see ``options``.

Differences
    By default, ``change``, ``leave_out`` and ``warn`` record a *decisive* difference between the lab and the user's
    cluster, which rules out a pass unless the user accepts it. Use ``harmless`` only if the real program ignores the
    line too, or if the line cannot change who is promoted, whether commits survive, whether a node rejoins, or how
    clients find the primary. ``differ`` records a difference that has no line, such as a missing setting. If each node
    has its own copy of a file, read the file inside ``copy_of``, so that the copies are compared. Where the lab
    substitutes its own component for the user's, pass ``replaces``, so that failures it may cause are inconclusive.

Nodes are matched by address and name, so a patroni.yml, a server of haproxy.cfg and a container can be one node.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from outlast._internal.base.config.document import Document
from outlast._internal.translate.draft_state import DEFINITE as DEFINITE
from outlast._internal.translate.draft_state import NOT_A_NAME, DraftState
from outlast._internal.translate.draft_state import DraftNode as DraftNode
from outlast._internal.translate.layout import lay_out

CLUSTER_NAME_MAX: Final = 42


class Draft(DraftState):
    """What the importers have learned about one cluster. ``document`` turns this into the content of a cluster file."""

    __slots__ = ()

    def document(self, files: Sequence[str], nodes: int | None) -> Document:
        """Build a cluster document from the collected information. ``nodes``, if given, overrides the node count."""
        return lay_out(self, files, nodes)


def cluster_name(text: str) -> str:
    """Convert text to a valid cluster name, which has at most 42 letters, digits, hyphens and underscores."""
    return NOT_A_NAME.sub("-", text).strip("-_")[:CLUSTER_NAME_MAX]
