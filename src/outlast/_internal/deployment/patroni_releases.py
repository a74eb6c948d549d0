"""Settings that only some releases of Patroni know. The other releases ignore them.

Source: Patroni's release notes, and its source code from 2.0 on.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final

from outlast._internal.deployment.formats.settings import FileSetting, FileSettings
from outlast._internal.deployment.releases import is_older

_ON: Final = "on|true|yes|1"


@dataclass(frozen=True, slots=True)
class VersionedSetting:
    """A Patroni setting that was added or removed in a particular release.

    Attributes:
        key: The setting's dotted path in the dynamic settings or in patroni.yml.
        effect: What happens in a release that ignores the setting.
        value: A pattern for the values, in lower case, that have an effect.
        is_vital: Whether ignoring it can lose commits, promote the wrong node or cause an outage.
        older_key, older_value: The equivalent in older releases, if there is one.
    """

    key: str
    effect: str
    since: str = "0"
    removed_in: str = ""
    value: str = ".+"
    is_vital: bool = True
    older_key: str = ""
    older_value: bool | None = None

    def is_known_to(self, version: str) -> bool:
        """Return whether a release of Patroni supports this setting."""
        return not is_older(version, self.since) and (
            not self.removed_in or is_older(version, self.removed_in)
        )

    def is_set_by(self, value: object) -> bool:
        """Return whether ``value`` is one of the values with which this setting has an effect."""
        return value is not None and bool(re.fullmatch(self.value, str(value).lower(), re.DOTALL))


QUORUM_MODE: Final = VersionedSetting(
    "synchronous_mode",
    "Replication is asynchronous, so a failover can lose commits.",
    since="4.0",
    value="quorum",
    older_value=True,
)
SETTINGS_BY_ROLE: Final = tuple(
    VersionedSetting(f"postgresql.{section}_{role}", f"Only postgresql.{section} applies.", since="5.0")
    for section in ("parameters", "pg_hba", "pg_ident", "pg_hosts")
    for role in ("primary", "replica", "standby_leader")
)
_SERVER_SETTINGS: Final = (
    *SETTINGS_BY_ROLE,
    VersionedSetting("postgresql.before_stop", "The script never runs.", since="3.0.3"),
    VersionedSetting("postgresql.bin_name", "Patroni looks for the usual program names.", since="3.0.3"),
)
DYNAMIC_SETTINGS: Final = (
    QUORUM_MODE,
    VersionedSetting(
        "failsafe_mode", "The primary is demoted whenever the DCS is unreachable.", since="3.0", value=_ON
    ),
    VersionedSetting(
        "primary_start_timeout",
        "A crashed primary gets 300 s to start before a failover.",
        since="3.0",
        value="(?!300$).+",
        older_key="master_start_timeout",
    ),
    VersionedSetting(
        "primary_stop_timeout",
        "Patroni waits indefinitely for the primary to stop.",
        since="3.0",
        value="(?!0$).+",
        older_key="master_stop_timeout",
    ),
    VersionedSetting(
        "member_slots_ttl",
        "The slot of an absent member is dropped at once, so it may lack WAL when it returns.",
        since="4.0",
        value="(?!0$).+",
        is_vital=False,
    ),
    VersionedSetting(
        "primary_race_backoff",
        "A standby that still receives WAL does not wait before the leader race.",
        since="5.0",
        value="(?!0$).+",
        is_vital=False,
    ),
    VersionedSetting(
        "synchronous_cross_site",
        "A standby of any site can become synchronous.",
        since="5.0",
        value="(?!any$).+",
    ),
    VersionedSetting(
        "manage_synchronized_standby_slots",
        "A logical subscriber can get ahead of the synchronous standbys.",
        since="5.0",
        value=_ON,
    ),
    *_SERVER_SETTINGS,
)
NODE_SETTINGS: Final = (
    VersionedSetting("tags.failover_priority", "This node can be promoted.", since="3.2", value=r"0|-\d+"),
    VersionedSetting(
        "tags.failover_priority",
        "All standbys are equally likely to be promoted.",
        since="3.2",
        value=r"(?!1$)[1-9]\d*",
        is_vital=False,
    ),
    VersionedSetting("tags.sync_priority", "This node can become synchronous.", since="4.1", value=r"0|-\d+"),
    VersionedSetting(
        "tags.sync_priority",
        "All standbys are equally likely to become synchronous.",
        since="4.1",
        value=r"(?!1$)[1-9]\d*",
        is_vital=False,
    ),
    VersionedSetting("tags.nostream", "This node streams WAL and can be promoted.", since="3.3", value=_ON),
    VersionedSetting("site", "A failover does not prefer the primary's site.", since="5.0", is_vital=False),
    VersionedSetting("citus", "The nodes are not managed as a Citus group.", since="3.0"),
    VersionedSetting("postgresql.proxy_address", "The DCS gets no proxy_url.", since="2.1.5", is_vital=False),
    VersionedSetting("bootstrap.users", "A new cluster lacks these roles.", removed_in="4.0", is_vital=False),
    *_SERVER_SETTINGS,
)
NOTIFIES_SINCE: Final = "4.1"
"""The first release that sends systemd the readiness notification that a ``Type=notify`` unit waits for."""
PRIMARY_ROLE_SINCE: Final = "4.0"
"""The first release that passes ``primary`` to callbacks instead of ``master``."""
STRICT_NAMES_SINCE: Final = "5.0"
"""The first release whose strict mode keeps the last synchronous standby's name, instead of writing ``*``."""
TIMING_RULE_SINCE: Final = "3.2"
"""The first release that enforces ``loop_wait + 2 * retry_timeout <= ttl`` and minimum values."""


@dataclass(frozen=True, slots=True)
class IgnoredSetting:
    """A setting in a user's file that a release does not know."""

    at: FileSetting
    setting: VersionedSetting
    version: str


def ignored_settings(
    settings: FileSettings, table: Sequence[VersionedSetting], version: str
) -> list[IgnoredSetting]:
    """Return the settings in ``table`` that ``settings`` uses, but that Patroni release ``version`` ignores.

    The result is empty if ``version`` is "".
    """
    return [
        IgnoredSetting(settings[setting.key], setting, version)
        for setting in table
        if version and not setting.is_known_to(version) and setting.is_set_by(settings[setting.key].value)
    ]


def without_ignored(settings: FileSettings, ignored: Sequence[IgnoredSetting]) -> FileSettings:
    """Return ``settings`` without the ignored settings and their sub-keys."""
    starts = tuple(f"{unknown.setting.key}." for unknown in ignored)
    entries = {key: setting for key, setting in settings.entries.items() if not f"{key}.".startswith(starts)}
    return replace(settings, entries=entries)
