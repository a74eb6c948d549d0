"""A user who has exactly the Role that docs/guides/kubernetes.md gives."""

from __future__ import annotations

import re
from pathlib import Path

from ruamel.yaml import YAML

from kubernetes.api import ACCOUNTS, RBAC, Api, resource

PAGE = Path(__file__).parents[3] / "docs/guides/kubernetes.md"
NAMESPACE = "db"


def documented_user(api: Api, user: str) -> Path:
    """Apply the page's YAML as it is, bind its roles to a new user, and return that user's kubeconfig."""
    (text,) = re.findall(rf"```yaml\n(apiVersion: {RBAC}.*?)```", PAGE.read_text(), re.S)
    api.apply(resource("v1", "Namespace", NAMESPACE))
    api.kubectl("apply", "--filename=-", stdin=text)
    kubeconfig = api.add_user(user)
    api.apply(
        *(
            resource(
                f"{RBAC}/v1",
                f"{role['kind']}Binding",
                user,
                role["metadata"].get("namespace"),
                roleRef={"apiGroup": RBAC, "kind": role["kind"], "name": role["metadata"]["name"]},
                subjects=[{"kind": "ServiceAccount", "name": user, "namespace": ACCOUNTS}],
            )
            for role in YAML(typ="safe", pure=True).load_all(text)
        )
    )
    return kubeconfig
