"""Kubernetes resources are read as kubectl reads them, and edited in place."""

import json

import pytest

from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.formats.errors import NotEditableError
from outlast._internal.deployment.formats.manifests import resources_in, with_resource_values

FILE = """\
# the shop
apiVersion: v1
kind: ConfigMap
metadata: {name: first}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
spec: {this is: [not parsed
--- # the database
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata:
  name: shop  # keep this
spec:
  instances: 3
  postgresql:
    parameters: {synchronous_commit: local}
---
"""
COMMIT = ("spec", "postgresql", "parameters", "synchronous_commit")
CLUSTER = {"apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster", "spec": {"instances": 3}}


def read(text):
    return resources_in(Source("db.yaml", text))


def test_each_resource_knows_the_lines_of_its_keys():
    first, cluster = read(FILE)
    assert (first.group, first.kind, first.name) == ("", "ConfigMap", "first")
    assert (cluster.group, cluster.namespace, cluster.get(*COMMIT)) == ("postgresql.cnpg.io", "", "local")
    assert (cluster.line_of(), cluster.line_of(*COMMIT), cluster.line_of("spec", "affinity")) == (10, 17, 14)


@pytest.mark.parametrize(
    ("written", "value"),
    [
        ("off", False),
        ("'off'", "off"),
        ("!!str 5", "5"),
        ("0644", 420),
        ("2025-13-01", "2025-13-01"),
        ("12:30", "12:30"),
        ("=", "="),
        ("[&a 1, &a 2, *a]", [1, 2, 2]),
        ("{<<: {a: 1, b: 1}, b: 2, 5: x}", {"a": 1, "b": 2, "5": "x"}),
    ],
)
def test_values_are_read_as_kubectl_reads_them(written, value):
    assert read(f"apiVersion: v1\nkind: A\nvalue: {written}\n")[0].get("value") == value


@pytest.mark.parametrize("value", ["[1", "*nowhere", "{{ name }}", "[" * 5000, "\x01"])
def test_invalid_syntax_names_the_file(value):
    with pytest.raises(ConfigError) as raised:
        read(f"{FILE}value: {value}")
    assert raised.value.file == "db.yaml"
    assert raised.value.line >= 18


def test_json_may_escape_a_character_as_two_surrogates():
    note = "\U0001f527 \\ud83d\\udd27"
    assert read(json.dumps({**CLUSTER, "note": note}))[0].get("note") == note


def test_aliases_cannot_expand_without_limit():
    levels = "".join(f"a{n + 1}: &a{n + 1} [{f'*a{n}, ' * 9}]\n" for n in range(12))
    with pytest.raises(ConfigError, match="more than"):
        read(f"a0: &a0 x\n{levels}")


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
def test_an_edit_keeps_the_rest_of_the_file(newline):
    text = FILE.replace("\n", newline)
    edited = with_resource_values(text, read(text)[1], {COMMIT: "on", ("spec", "smartShutdownTimeout"): 0})
    expected = FILE.replace("local", '"on"').replace("3\n", "3\n  smartShutdownTimeout: 0\n")
    assert edited == expected.replace("\n", newline)


def test_an_item_of_a_json_list_is_edited_as_json():
    text = json.dumps({"apiVersion": "v1", "kind": "List", "items": [CLUSTER, CLUSTER]}, indent="\t")
    first, second = json.loads(with_resource_values(text, read(text)[1], {COMMIT: "on"}))["items"]
    assert first == CLUSTER
    assert second["spec"] == {"instances": 3, "postgresql": {"parameters": {"synchronous_commit": "on"}}}


def test_an_edit_that_would_also_change_an_alias_is_refused():
    text = "apiVersion: v1\nkind: A\nfirst: &shared {size: 1}\nsecond: *shared\n"
    with pytest.raises(NotEditableError):
        with_resource_values(text, read(text)[0], {("first", "size"): 2})
