"""Generates a host's configuration of pgBackRest in the ways that people write it, with their usual mistakes."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from random import Random

DATA = "/var/lib/postgresql/15/main"
ENVIRONMENT_FILE = "/etc/default/backups"
_S3 = [
    *("type=s3", "path=/shop", "s3-bucket=shop-backups", "s3-endpoint=s3.example.invalid", "s3-region=one"),
    *("s3-key=example-key", "s3-key-secret=example-secret"),
]
_REPOSITORIES = [
    [],
    ["path=/srv/backups"],
    ["path=/mnt/nfs/pgbackrest/", "retention-full=2"],
    ["type=cifs", "path=/mnt/Backup Share/pg"],
    ["path=/srv/backups", "cipher-type=aes-256-cbc", "cipher-pass=example#phrase=1"],
    ["host=vault.example.invalid", "host-user=pgbackrest"],
    ["host=db3", "path=/srv/backups"],
    _S3,
    [*_S3[:5], "s3-key-type=auto", "s3-uri-style=path", "storage-verify-tls=n"],
    ["type=gcs", "path=/shop", "gcs-bucket=shop", "gcs-key-type=auto"],
    ["type=azure", "path=/shop", "azure-account=shop", "azure-container=wal", "azure-key=ZXhhbXBsZQ=="],
]
_TUNING = [
    *(
        "start-fast=y",
        "process-max=4",
        "compress-type=lz4",
        "log-level-console=info",
        "log-level-file=detail",
    ),
    *(
        "archive-async=y",
        "delta=y",
        "archive-timeout=120",
        "log-timestamp=n",
        "repo1-bundle=y",
        "no-such-option=1",
    ),
]
_WRONG_LINES = [
    *("start-fast=yes", "archive-async=true", "delta=on", "compress-type=zstd", "compress-type=gzip"),
    *("process-max=0", "process-max=four", "log-level-console=INFO", "log-level-file=verbose", "; a comment"),
    *("repo1-retention-full=2 # two weeks", "spool-path", "compress-level=22", "buffer-size=3MB", "[global"),
    *("archive-push-queue-max=1.5GB", "protocol-timeout=10\ndb-timeout=60", "log-path=log", "compress-type="),
    "process-max=2\nprocess-max=3",
]
_NEWER_LINES = ["backup-standby=prefer", "repo1-bundle=y\nrepo1-block=y", "io-timeout=2m"]
_WRONG_EDITS = [
    (r"(type *= *)(s3|gcs|azure|cifs)", r"\1\2 # production"),
    (r"(type *= *)s3", r"\1S3"),
    (r"(repo\d?-path *= *)/", r"\1"),
    (r"(repo\d?-path *= *)(.*)", r'\1"\2"'),
    (r"(repo\d?-path *= *)/", r"\1//"),
    (r".*s3-(endpoint|region).*", ""),
    (r".*-(bucket|container).*", ""),
    (r"shop-backups", "shop.backups"),
    (r"\A", "\ufeff"),
    (r"\[global\]", ""),
    (r"\[global\]", "[global] # for all stanzas"),
    (r"(pg1-path) *=", r"\1:"),
]


@dataclass
class Configuration:
    """One host's files, its unit's variables, and its archive_command without the WAL file."""

    files: dict[str, str] = field(default_factory=dict)
    variables: dict[str, str] = field(default_factory=dict)
    arguments: list[str] = field(default_factory=list)


def generate(seed: int) -> Configuration:
    """Return a configuration. About half have a mistake."""
    random, made = Random(seed), Configuration()
    sections = _sections(random, made)
    if random.random() < 0.3:
        section = random.choice(
            ["global", "global", "shop", "global:archive-push", "global:backup", "billing"]
        )
        sections.setdefault(section, []).extend(random.choice(_WRONG_LINES).split("\n"))
    elif random.random() < 0.04:
        sections["global"] += random.choice(_NEWER_LINES).split("\n")
    _write(random, made, sections)
    if random.random() < 0.3:
        path = random.choice(list(made.files))
        edits = [edit for edit in _WRONG_EDITS if re.search(edit[0], made.files[path])]
        made.files[path] = re.sub(*random.choice(edits), made.files[path], count=1)
    if random.random() < 0.3:
        made.files = {path: text.replace("\n", "\r\n") for path, text in made.files.items()}
    return made


def _sections(random: Random, made: Configuration) -> dict[str, list[str]]:
    sections = {"global": random.sample(_TUNING, random.randrange(4)), "shop": [f"pg1-path={DATA}"]}
    repository = [f"repo1-{line}" for line in random.choice(_REPOSITORIES)]
    if random.random() < 0.1:
        repository = [re.sub(r"^repo1-(?=path|type)", "repo-", line) for line in repository]
    if random.random() < 0.2:
        repository += [f"repo2-{line}" for line in random.choice([["path=/srv/second"], _S3])]
    for line in repository:
        name, _, value = line.partition("=")
        if random.random() < (0.4 if re.search("key$|secret|pass", name) else 0.05):
            made.variables[f"PGBACKREST_{name.upper().replace('-', '_')}"] = value
        else:
            sections[random.choice(["global"] * 4 + ["shop"])].append(line)
    if random.random() < 0.35:
        sections["billing"] = ["pg1-path=/var/lib/postgresql/15/billing", "repo1-path=/srv/billing"]
    if random.random() < 0.3:
        section = random.choice(["global:archive-push", "shop:archive-push", "global:restore"])
        sections[section] = [random.choice(["compress-level=3", "process-max=2", "repo1-path=/srv/wal"])]
    if random.random() < 0.15:
        made.variables["PGBACKREST_STANZA"] = "shop"
    else:
        made.arguments += random.choice([["--stanza=shop"], ["--stanza=shop"], ["--stanza", "shop"]])
    if random.random() < 0.1:
        made.arguments.append(random.choice(["--repo1-path=/srv/given", "--log-level-console=warn"]))
    return sections


def _write(random: Random, made: Configuration, sections: dict[str, list[str]]) -> None:
    sign, indent = random.choice(["=", "=", " = "]), random.choice(["", "", "  ", "\t"])
    texts = []
    for section, lines in sections.items():
        if random.random() < 0.2:
            lines = ["#repo1-path=/srv/old", *lines, "# see the wiki"]
        texts.append(f"[{section}]\n" + "".join(f"{indent}{line.replace('=', sign, 1)}\n" for line in lines))
    main = random.choice(["/etc/pgbackrest.conf", "/etc/pgbackrest/pgbackrest.conf"])
    layout = random.choice(["one file", "one file", "conf.d", "named", "stale"])
    if layout == "conf.d":
        made.files["/etc/pgbackrest/conf.d/shop.conf"] = texts.pop(1)
        made.files["/etc/pgbackrest/conf.d/shop.conf.bak"] = "[shop]\nrepo1-path=/srv/old\n"
    elif layout != "one file":
        made.files["/etc/pgbackrest.conf"] = "[global]\nrepo1-path=/srv/old\n"
        main = "/etc/pgbackrest/pgbackrest.conf" if layout == "stale" else "/etc/pgbackrest/shop.conf"
    if layout == "named" and random.random() < 0.5:
        made.variables["PGBACKREST_CONFIG"] = main
    elif layout == "named":
        made.arguments.append(f"--config={main}")
    if random.random() < 0.3:
        random.shuffle(texts)
    made.files[main] = "\n".join(texts)
