"""The section ``endpoint``: one name for the primary, as a managed database has."""

from __future__ import annotations

from typing import Final

from pydantic import Field

from outlast.config.cluster import ClusterSpec
from outlast.config.fields import DurationS, Switch, problem
from outlast.config.sections import ClusterSection, settings_class


@settings_class
class EndpointSpec:
    """How the name follows a promotion."""

    stale_for: DurationS = Field(
        default=5.0, description="how long the name still resolves to the old primary after a promotion"
    )
    awaits_old_primary: Switch = Field(
        default=False,
        description="count that time from the old primary's return as a standby, so that clients are sure to reach it",
    )

    @property
    def description(self) -> str:
        """What the lab does, for a report."""
        stale = f"stays stale for {self.stale_for:g} s after a promotion"
        return f"the lab imitates a managed database, whose one name {stale}"


def _check(spec: ClusterSpec) -> None:
    if ENDPOINT.of(spec) and spec.runtime != "netns":
        raise problem("requires the netns runtime", "endpoint")


ENDPOINT: Final[ClusterSection[EndpointSpec | None]] = ClusterSection(
    "endpoint",
    lambda: None,
    "give your own program one name for the primary instead of a list of nodes, as {stale_for, awaits_old_primary}",
    annotation=EndpointSpec | None,
    needs_servers=True,
    check=_check,
)
