"""The test API server enforces the permissions that other tests rely on."""

from __future__ import annotations

import subprocess

from kubernetes.api import Api, wait


def can_i(*question: str) -> bool:
    asked = subprocess.run(
        ["kubectl", "auth", "can-i", *question], capture_output=True, text=True, check=False
    )
    assert asked.stdout.startswith(("yes", "no")), asked.stderr
    return asked.returncode == 0


def test_the_user_may_edit_one_namespace_and_more_only_by_a_grant(api_server: Api, namespace: str) -> None:
    wait(lambda: can_i("delete", "pods", "--namespace", namespace), "the role binding")
    assert can_i("list", "pods", "--namespace", namespace)
    assert not can_i("delete", "pods", "--namespace", "default")
    assert not can_i("patch", "nodes")
    api_server.grant(namespace, [{"apiGroups": [""], "resources": ["nodes"], "verbs": ["patch"]}])
    wait(lambda: can_i("patch", "nodes"), "the grant")
