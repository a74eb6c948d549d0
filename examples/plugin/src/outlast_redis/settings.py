"""The section ``redis`` of a cluster file."""

from outlast.sdk import ClusterSection, ClusterSpec, DurationS, Field, settings_class


@settings_class
class RedisSettings:
    """The settings that decide how long a failover takes, and how much it loses."""

    down_after: DurationS | None = Field(
        default=None,
        ge=0.1,
        description="how long the primary must be unreachable before a failover (default: 30s; fast profile: 2s)",
    )
    failover_timeout: DurationS | None = Field(
        default=None, ge=0.1, description="timeout of one failover attempt (default: 180s; fast profile: 5s)"
    )
    min_replicas_to_write: int = Field(
        default=0,
        ge=0,
        strict=True,
        description="minimum number of replicas that the primary needs to accept writes",
    )


SECTION = ClusterSection("redis", RedisSettings, "settings of Redis and Sentinel")


def timeouts_s(spec: ClusterSpec) -> tuple[float, float]:
    """Return ``down_after`` and ``failover_timeout``: from the cluster file, or else from the profile."""
    stated = SECTION.of(spec)
    down_after_s, failover_s = (2.0, 5.0) if spec.profile == "fast" else (30.0, 180.0)
    return stated.down_after or down_after_s, stated.failover_timeout or failover_s
