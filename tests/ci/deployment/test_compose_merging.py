"""Docker Compose judges how Outlast merges and interpolates the files of a project."""

import json
import subprocess

import pytest
from daemon import need_compose
from offline import write_files

from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.compose.compose_files import load_project

BASE = """\
x-node: &node
  image: patroni:${TAG:-4}
  restart: unless-stopped
  environment: &variables {SCOPE: pg, TTL: 30}
services:
  db:
    <<: *node
    command: [patroni, /etc/a.yml]
    environment: {<<: *variables, TTL: 20, NAME: "${NAME-db}", PRICE: $$5}
    volumes: [./a.yml:/etc/a.yml:ro, ./scripts:/scripts]
"""


def service(text):
    return f"services:\n  db: {{{text}}}\n"


PROJECTS = {
    "anchors": {},
    "variables": {".env": "TAG=\nNAME=\n"},
    "nested": {".env": "B=b\n", "compose.override.yaml": service("hostname: '${A:-${B:+x$B}}-${B:?set it}'")},
    "override": {
        "compose.override.yaml": service(
            "command: [run], environment: [TTL=40, SCOPE=], volumes: [./b.yml:/etc/a.yml], restart: 'no'"
        )
    },
    "tags": {"compose.override.yaml": service("restart: !reset null, environment: !override {A: b}")},
    "two overrides": {
        "compose.override.yaml": service("hostname: a"),
        "compose.override.yml": service("hostname: b"),
    },
    "override of the old name": {"docker-compose.override.yml": service("hostname: a")},
    "extends": {
        "compose.yaml": service("extends: {file: common/base.yaml, service: db}, environment: [TTL=50]"),
        "common/base.yaml": BASE,
    },
    "include": {"compose.yaml": "include: [db/base.yaml]\n", "db/base.yaml": BASE, "db/.env": "TAG=3\n"},
    "scalars": {"compose.yaml": service("image: a, environment: {A: on, B: True, C: 1.10, D: 0x10, E: 010}")},
}
REJECTED = {
    "open brace": service("image: '${TAG'"),
    "extends itself": service("image: a, extends: db"),
    "extends nothing": service("image: a, extends: other"),
    "duplicate key": service("image: a, image: b"),
}


def config_of(directory):
    need_compose()
    command = ["docker-compose", "--project-name", "test", "config", "--format", "json"]
    done = subprocess.run(command, cwd=directory, capture_output=True, text=True, timeout=60, check=False)
    return None if done.returncode else json.loads(done.stdout.replace("$$", "$"))


@pytest.mark.parametrize("name", PROJECTS)
def test_a_service_is_the_one_that_compose_would_start(tmp_path, monkeypatch, name):
    for variable in ("TAG", "NAME", "A", "B"):
        monkeypatch.delenv(variable, raising=False)
    write_files(tmp_path, {"compose.yaml": BASE} | PROJECTS[name])
    real = config_of(tmp_path)["services"]["db"]
    ours = load_project([Source.read(str(tmp_path / "compose.yaml"))]).model["services"]["db"]
    for key in ("image", "hostname", "restart", "command", "environment"):
        assert ours.get(key) == real.get(key), key
    mounts = {
        target: (mount["path"], "loses_writes" in mount) for target, mount in ours.get("volumes", {}).items()
    }
    assert mounts == {
        mount["target"]: (mount["source"], "read_only" in mount) for mount in real.get("volumes", ())
    }


@pytest.mark.parametrize("name", REJECTED)
def test_a_project_that_compose_rejects_is_refused(tmp_path, name):
    write_files(tmp_path, {"compose.yaml": REJECTED[name]})
    assert config_of(tmp_path) is None
    with pytest.raises(ConfigError):
        load_project([Source.read(str(tmp_path / "compose.yaml"))])
