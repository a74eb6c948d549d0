"""The data folder of a node: whose it is, and that no part of it is gone.

    store.json   cluster, node, the id by which the other members know this folder, the version that its log needs
    wal/         the log of all shards
    snapshots/  topics/     of shard 0; those of the others lie in shards/NUMBER/

A node that has lost its log has forgotten what it voted for and what it acknowledged. It must not come back as if it
were new, so a folder that was in use and lacks its log, or its store.json, is refused.
"""

from __future__ import annotations

import errno
import fcntl
import json
import os
from pathlib import Path
from typing import Final
from uuid import UUID, uuid4

from raftlog.config import NodeConfig
from raftlog.disk import storage_error, sync_folder
from raftlog.errors import ConfigError, CorruptError, StorageError, newer_format
from raftlog.store.versions import NEWEST, Version, too_old

FORMATS: Final = (1, 2)
"""With one shard, and with several: a version that knows no shards refuses such a folder, and such a peer."""
_GUARDED: Final = "of a newer raftlog: upgrade this node"
"""The format of a folder that versions before Version.GUARDED must not open. They refuse it, and print this."""


def format_fields(config: NodeConfig) -> dict[str, int]:
    """Return what store.json and a HELLO say about the format."""
    return {"format": FORMATS[0]} if config.shards == 1 else {"format": FORMATS[1], "shards": config.shards}


def how_to_replace(node: int) -> str:
    """Return what to do about a member whose data is gone."""
    return (
        "it may have acknowledged messages that it no longer has. Back up and empty its data directory, set "
        "join = true in its config file, start it, then run: "
        f"raftlog replace-node {node} --admin HOST:PORT (of any member)"
    )


class DataFolder:
    """A node's data folder, locked while it is open. store: its id, given when it was first used.

    version: the one that its log needs (store/versions.py).

    Raises ConfigError for a foreign folder, CorruptError for one that lacks a part, VersionError for a newer one,
    StorageError when the disk refuses.
    """

    def __init__(self, config: NodeConfig) -> None:
        self._config = config
        path = config.data_dir
        try:
            path.mkdir(parents=True, exist_ok=True)
            self._lock = _lock(path)
            if not (path / "store.json").exists():
                if any(path.glob("wal/*.wal")) or any(path.glob("snapshots/*.snap")):
                    raise self._lacks("store.json")
                write_store(config, uuid4(), new=True)
            self.store, self._new, self.version = self._read()
        except OSError as error:
            raise storage_error(f"cannot use {path}", error) from error
        if not self._new and not any(path.glob("wal/*.wal")):
            raise self._lacks("its log (wal/*.wal)")

    def _lacks(self, what: str) -> CorruptError:
        return CorruptError(
            f"{self._config.data_dir} has been used before, but {what} is missing",
            hint=how_to_replace(self._config.node_id),
        )

    def _read(self) -> tuple[UUID, bool, int]:
        config, path = self._config, self._config.data_dir / "store.json"
        try:
            raw = json.loads(path.read_text())
            version = int(raw.get("version", Version.FIRST))
            _check_readable(path, raw["format"], version)
            owner = (raw["cluster"], raw["node"])
            shards = raw.get("shards", 1)
            store, new = UUID(raw["store"]), bool(raw.get("new", False))
        except (ValueError, KeyError, TypeError, AttributeError) as error:
            raise StorageError(f"{path} is not valid: {error}") from error
        if owner != (config.cluster, config.node_id):
            raise ConfigError(
                f"{config.data_dir} belongs to node {owner[1]} of cluster {owner[0]!r}, "
                f"not to node {config.node_id} of {config.cluster!r}",
                hint="give each node its own data directory",
            )
        if shards != config.shards:
            raise ConfigError(
                f"{config.data_dir} was created with shards = {shards}, but the config file sets shards = "
                f"{config.shards}",
                hint=f"the number of shards is fixed when a cluster is created: set shards = {shards}, or empty the "
                "directory if this node has never been a member",
            )
        if config.security and not raw.get("secured"):
            write_store(config, store, new=new, version=version)
        return store, new, version

    def log_begun(self) -> None:
        """Note that there is a log: from now on it must be there."""
        if self._new:
            write_store(self._config, self.store, new=False)
            self._new = False

    def needs(self, version: int) -> None:
        """Note for good that the log needs a newer version. Raises StorageError."""
        try:
            write_store(self._config, self.store, new=self._new, version=version)
        except OSError as error:
            raise storage_error("cannot write store.json", error) from error
        self.version = version

    def close(self) -> None:
        """Let another process use the folder."""
        os.close(self._lock)


def _check_readable(path: Path, form: object, version: int) -> None:
    """Refuse the store.json of a newer raftlog, whose other fields may mean something else.

    Raises VersionError, or ValueError for a format that no raftlog writes.
    """
    if version > NEWEST:
        raise too_old(str(path.parent), version)
    if form in (*FORMATS, _GUARDED):
        return
    if isinstance(form, str) or (isinstance(form, int | float) and form > FORMATS[-1]):
        raise newer_format(str(path), form, FORMATS[-1])
    raise ValueError(f"unknown format {form!r}")


def _lock(path: Path) -> int:
    lock = os.open(path / "LOCK", os.O_CREAT | os.O_RDWR, 0o640)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:
        os.close(lock)
        if error.errno in (errno.EWOULDBLOCK, errno.EACCES):
            raise ConfigError(f"{path} is in use by another process") from error
        raise
    return lock


def write_store(config: NodeConfig, store: UUID, *, new: bool, version: int = Version.FIRST) -> None:
    """Write store.json for good. new: whether there is no log yet. version: the one it needs. Raises OSError."""
    path = config.data_dir / "store.json"
    fields = {
        "cluster": config.cluster,
        "node": config.node_id,
        "store": str(store),
        **format_fields(config),
        **({"format": _GUARDED} if version >= Version.GUARDED else {}),
        **({"secured": True} if config.security else {}),  # from then on, plaintext needs allow_plaintext
        "new": new,
        "version": version,
    }
    temporary = path.with_suffix(".tmp")
    with temporary.open("w") as file:
        file.write(json.dumps(fields))
        file.flush()
        os.fsync(file.fileno())
    temporary.rename(path)
    sync_folder(config.data_dir)
