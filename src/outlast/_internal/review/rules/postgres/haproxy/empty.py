"""The rule for an haproxy.cfg without settings."""

from __future__ import annotations

from collections.abc import Iterator

from outlast._internal.deployment.commands import code_of
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample


@ReviewRule(
    name="haproxy-empty",
    title="haproxy.cfg is empty",
    severity="error",
    summary="This file has no settings",
    consequence="HAProxy does not start without a listener, so no client can connect through it.",
    correction="Restore its content, or delete it if the cluster does not use HAProxy.",
    rollout="",
    source='haproxy -c: "Configuration file has no error but will not start (no listener)"',
    example=RuleExample(
        cluster="patroni",
        files="haproxy.cfg",
        bad="# nothing but this comment",
        good="""\
listen writes
  mode tcp
  bind :5000
  option httpchk GET /primary
  http-check expect status 200
  default-server inter 1s on-marked-down shutdown-sessions
  server db1 10.0.0.1:5432 check port 8008
  server db2 10.0.0.2:5432 check port 8008
  server db3 10.0.0.3:5432 check port 8008""",
    ),
)
def check_not_empty(deployment: Deployment) -> Iterator[Problem]:
    """Report an haproxy.cfg that has no settings.

    If the user's files are not grouped by host, nothing shows which host an empty file belongs to. Such files then
    come from ``deployment.empty_haproxy_files`` instead of ``deployment.haproxy``.
    """
    for file in deployment.empty_haproxy_files:
        yield Problem(FileSetting("haproxy", file))
    for haproxy in deployment.haproxy:
        if not any(code_of(source.text).strip() for source in haproxy.sources):
            yield Problem(FileSetting("haproxy", haproxy.sources[0].file), is_certain=haproxy.has_all_files)
