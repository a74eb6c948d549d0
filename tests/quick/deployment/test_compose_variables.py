"""The variables that a Compose project gives to a node count as its settings."""

from pathlib import Path

import pytest
from sound_clusters import write_cluster

from outlast._internal.review.files import corrected_files, review_files

SERVICE = """\
  db@:
    image: example/patroni
    command: patroni /etc/patroni.yml
    volumes: [./db@.yml:/etc/patroni.yml]
    environment:
      PATRONI_SCOPE: shop
"""


@pytest.fixture
def compose(tmp_path):
    write_cluster(tmp_path, "patroni")
    services = "".join(SERVICE.replace("@", number) for number in "123")
    (tmp_path / "compose.yml").write_text("services:\n" + services)
    return tmp_path / "compose.yml"


def scope_findings(directory):
    items = review_files([str(directory)])
    return [(Path(item.file).name, item.line) for item in items if item.rule == "patroni-scope"]


def test_a_variable_overrides_the_file(compose):
    node = compose.with_name("db3.yml")
    node.write_text(node.read_text().replace("scope: shop", "scope: other"))
    assert scope_findings(compose.parent) == []


def test_a_wrong_variable_is_reported_and_corrected_on_its_line(compose):
    sound = compose.read_text()
    compose.write_text(sound.removesuffix("shop\n") + "shopp\n")
    assert scope_findings(compose.parent) == [("compose.yml", 19)]
    assert corrected_files([str(compose.parent)], also=["patroni-scope"]) == {str(compose): sound.encode()}


def test_a_variable_that_a_script_may_change_is_unknown(compose):
    compose.write_text(compose.read_text().removesuffix("shop\n") + "shopp\n")
    compose.with_name("entrypoint.sh").write_text("#!/bin/sh\nexport PATRONI_SCOPE=shop\nexec patroni\n")
    assert scope_findings(compose.parent) == []


def test_two_containers_that_share_a_file_must_not_have_the_same_name(compose):
    for number in "23":
        compose.with_name(f"db{number}.yml").unlink()
    service = SERVICE.replace("./db@", "./db1") + "      PATRONI_NAME: db@\n"
    service += "".join(f"      PATRONI_{part}_CONNECT_ADDRESS: db@:1\n" for part in ("RESTAPI", "POSTGRESQL"))
    sound = "services:\n" + "".join(service.replace("@", number) for number in "123")
    for text, lines in ((sound, []), (sound.replace("NAME: db3", "NAME: db2"), [26])):
        compose.write_text(text)
        items = review_files([str(compose.parent)])
        assert [item.line for item in items if item.rule == "duplicate-identity"] == lines
