"""One measured case, as ``outlast bench`` prints it."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Case:
    """One measurement of Outlast and, optionally, of a peer that does the same work with the same settings.

    Attributes:
        ours: Outlast's figure, in ``unit``.
        peer: The peer's figure, in ``unit``.
        peer_name: The name of the peer's program or script.
    """

    case: str
    ours: float
    unit: str
    peer: float | None = None
    peer_name: str | None = None

    @property
    def ratio(self) -> float | None:
        """Outlast's figure divided by the peer's, or None without a peer."""
        return self.ours / self.peer if self.peer else None
