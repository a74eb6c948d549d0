"""A topic and its retention. Source: Kafka documentation, "Topic Configs"."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, NamedTuple

from raftlog.store.partition import FILE_BYTES, Partition
from raftlog.store.producers import Producers

RETENTION_MS: Final = "retention.ms"
RETENTION_BYTES: Final = "retention.bytes"
SEGMENT_BYTES: Final = "segment.bytes"
UNLIMITED: Final = -1


class TopicSetting(NamedTuple):
    """Something that each topic may choose."""

    default: int
    allowed: range


SETTINGS: Final[Mapping[str, TopicSetting]] = {
    RETENTION_BYTES: TopicSetting(UNLIMITED, range(UNLIMITED, 1 << 63)),
    RETENTION_MS: TopicSetting(UNLIMITED, range(UNLIMITED, 1 << 63)),
    SEGMENT_BYTES: TopicSetting(FILE_BYTES, range(1 << 20, (128 << 20) + 1)),
}


@dataclass(slots=True)
class Topic:
    """A topic. partitions, producers: by the partition's number. settings: those of SETTINGS that it has chosen."""

    name: bytes
    folder: Path
    partitions: list[Partition]
    producers: list[Producers]
    settings: dict[str, int] = field(default_factory=dict)

    def configure(self, changes: Mapping[str, int | None]) -> None:
        """Change settings; None goes back to the default."""
        merged = {**self.settings, **changes}
        self.settings = {name: int(value) for name, value in merged.items() if value is not None}

    def expired(self, now_ms: int) -> Iterator[tuple[Partition, int]]:
        """Yield each partition that holds records beyond the retention, with the first offset to keep. O(files)."""
        kept_ms, kept_bytes = (self.settings.get(name, UNLIMITED) for name in (RETENTION_MS, RETENTION_BYTES))
        for partition in self.partitions if self.settings else ():
            by_time = 0 if kept_ms == UNLIMITED else partition.start_by_time(now_ms - kept_ms)
            by_size = 0 if kept_bytes == UNLIMITED else partition.start_by_size(kept_bytes)
            if (start := max(by_time, by_size)) > partition.start:
                yield partition, start
