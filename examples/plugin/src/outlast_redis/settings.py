"""The section ``redis`` of a cluster file."""

from outlast.sdk import ClusterSection, ClusterSpec, DurationS, Field, settings_class


@settings_class
class RedisSettings:
    """The settings that decide how long a failover takes, and how much it loses."""

    down_after: DurationS | None = Field(
        default=None, ge=0.1, description="silence after which Sentinel fails over: 30s, or 2s if fast"
    )
    failover_timeout: DurationS | None = Field(
        default=None, ge=0.1, description="time for one attempt at a failover: 180s, or 5s if fast"
    )
    min_replicas_to_write: int = Field(
        default=0, ge=0, strict=True, description="replicas without which the primary refuses writes"
    )


SECTION = ClusterSection("redis", RedisSettings, "settings of Redis and Sentinel")


def timeouts_s(spec: ClusterSpec) -> tuple[float, float]:
    """Return ``down_after`` and ``failover_timeout``: as stated, or else as the profile has them."""
    stated = SECTION.of(spec)
    down_after_s, failover_s = (2.0, 5.0) if spec.profile == "fast" else (30.0, 180.0)
    return stated.down_after or down_after_s, stated.failover_timeout or failover_s
