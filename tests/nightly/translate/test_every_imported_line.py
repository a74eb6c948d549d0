"""No line of a configuration is lost silently.

Each line is deleted, and each of its values is changed, in one node's file and in those of all nodes. Every such edit
must change the lab's files, cause a decisive difference, be refused, or be listed here as harmless.
"""

from __future__ import annotations

import re
from pathlib import Path

import pytest
import sound_files
from skips import needs

from outlast._internal.base.errors import ConfigError
from outlast._internal.lab.clusters import exports
from outlast._internal.postgres.servers.settings import hba_lines
from outlast._internal.systems.repmgr import settings as repmgr
from outlast._internal.translate.cluster_file import checked

HARMLESS = {
    "logs": r"\w+: (dir:|log_directory:|log_file=|log ).*",
    "file locations": r"\w+: (data_dir|auth_file|ETCD_DATA_DIR|pid_file_name).*",
    "the path of repmgr and of its file": r"\w+: (promote|follow)_command.* -> .*/[\w.]+x\b.*",
    "labels": r"\w+: (node_id=|ETCD_NAME|frontend clients -> frontend|server pg\d.* -> server pg[45] ).*",
    "names and passwords on which all nodes agree": r"all: (namespace|password|username: postgres|.*dbname=repmgrx).*",
    "ports that no other file mentions": r"all: (listen_port.*|.*:2382|.*:5003)",
    "another loopback address": r"all: .*host=127.0.0.4 .*",
    "the encoding": r"\w+: - encoding.*",
    "checksums, where wal_log_hints is on": r"all: - data-checksums -> ",
    "rules that no node needs": r"\w+: (- )?local all all peer.*|one: - host replication copier 192.0.2.12/32.*",
    "deleted defaults": r"\w+: (mode tcp|http-check expect status 200|device: /dev/watchdog|\w*port\d? = 5432"
    r"|backend_clustering_mode = 'streaming_replication') -> ",
}
"""By reason, a pattern for ``one|all: LINE -> NEW LINE``."""
_OPPOSITES = {
    "true": "false",
    "on": "off",
    "off": "on",
    "yes": "no",
    "automatic": "manual",
    "required": "automatic",
}
_OPPOSITES |= {"0.0.0.0": "127.0.0.1", "*": "localhost", "tcp": "http", "scram-sha-256": "reject"}


def variants(line):
    """Yield the line deleted, and with each word after the first changed. A heading is renamed."""
    yield ""
    words = list(re.finditer(r"[\w*%][\w.-]*", line))
    for word in words[1:] or words:
        counted = re.sub(r"\d+(?=\D*$)", lambda number: str(int(number[0]) + 3), word[0])
        new = _OPPOSITES.get(word[0], counted if counted != word[0] else f"{word[0]}x")
        yield line[: word.start()] + new + line[word.end() :]


def edits(files, name):
    """Yield a description, the line's number and the edited files."""
    twins = [other for other in files if other.replace("1", "2") == name or other == name]
    for index, line in enumerate(files[name].splitlines()):
        for variant, new in enumerate(variants(line)):
            for scope, names in {"all": twins, **({"one": [name]} if twins[1:] else {})}.items():
                changed = dict(files)
                for each in names:
                    lines = files[each].splitlines()
                    lines[index] = list(variants(lines[index]))[variant]
                    changed[each] = "\n".join(lines) + "\n"
                yield f"{scope}: {line.strip()} -> {new.strip()}", index + 1, changed


def lab_files(spec):
    if spec.system == "repmgr":
        return [repmgr.files(spec, node) for node in spec.nodes], hba_lines(spec)
    return exports.config_files(spec), spec.postgresql, spec.sync, spec.sync_standbys


def decisive(spec):
    return {one for one in spec.differences if one.decisive}


@pytest.mark.parametrize(
    ("stack", "name"),
    [
        ("PATRONI", "pg2.yml"),
        ("PATRONI", "haproxy.cfg"),
        ("POOLED", "pgbouncer.ini"),
        ("POOLED", "etcd.env"),
        *(pytest.param("REPMGR", name, marks=needs("repmgr")) for name in list(sound_files.REPMGR)[1:]),
        ("PGPOOL", "pgpool.conf"),
    ],
)
def test_every_edit_reaches_the_lab_or_is_reported(tmp_path, stack, name):
    files = getattr(sound_files, stack)
    before = sound_files.imported(tmp_path, files).spec
    reported, generated = decisive(before), lab_files(before)
    unnoticed = []
    for edit, line, changed in edits(files, name):
        try:
            after = sound_files.imported(tmp_path, changed)
            if any(
                one not in reported or (Path(one.file).name, one.line) == (name, line)
                for one in decisive(after.spec)
            ):
                continue
            if lab_files(after.spec) != generated:
                continue
            checked(after, [name])
        except ConfigError:
            continue
        if not any(re.fullmatch(pattern, edit) for pattern in HARMLESS.values()):
            unnoticed.append(edit)
    assert not unnoticed, "\n".join(unnoticed)
