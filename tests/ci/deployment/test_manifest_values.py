"""kubectl judges the values that Outlast reads from a manifest. It contacts no server."""

import json

import conda_programs
from offline import needs_root, run_offline

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.formats.manifests import resources_in

MANIFEST = """\
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata: {name: shop}
spec:
  switches: [off, 'off', On, yes, NO, y, n, True, ~]
  numbers: [3, '3', !!str 5, 0644, 0o17, 0x10, 1_000, 1.10, 1e3, 08, +1]
  texts: [2025-13-01, 12:30, =, 1Gi, 16.4.1, a#b]
  merged: {<<: {a: 1, b: 1}, b: 2, 5: x}
  repeated: {instances: 3, instances: 1}
  folded: >
    a
    b
"""


@needs_root
def test_a_resource_has_the_values_that_kubectl_would_send(tmp_path):
    prefix = conda_programs.CACHE / "kubectl-1.34"
    conda_programs.install(prefix, ["kubernetes-client 1.34.*"], "20 MB")
    (tmp_path / "db.yaml").write_text(MANIFEST)
    printed = run_offline(tmp_path, f"env -i {prefix}/bin/kubectl label --local -f db.yaml -o json read=yes")
    (resource,) = resources_in(Source("db.yaml", MANIFEST))
    assert resource.get("spec") == json.loads(printed)["spec"]
