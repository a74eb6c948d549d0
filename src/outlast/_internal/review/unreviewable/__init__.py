"""Describes the parts of a repository that cannot be reviewed, and suggests a command to run instead.

Templates are not rendered, and none of the user's code is run.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from outlast._internal.deployment.discovery.unreviewable import IsWorkable
from outlast._internal.deployment.discovery.unreviewable import Unreviewable as Unreviewable
from outlast._internal.review.unreviewable.ansible import find_ansible
from outlast._internal.review.unreviewable.compose import find_compose
from outlast._internal.review.unreviewable.kubernetes import find_kubernetes
from outlast._internal.review.unreviewable.provisioning import find_provisioning, last_resort
from outlast._internal.review.unreviewable.repository import RepositoryFiles, read_repository


def describe(paths: Sequence[Path], is_workable: IsWorkable | None) -> list[Unreviewable]:
    """Describe what the files contain when they have no cluster that can be reviewed. The most useful result is first.

    The list is never empty.
    """
    repository = read_repository(paths)
    return _deployments_in(repository, is_workable) or [last_resort(repository, is_workable)]


def describe_deployments(paths: Sequence[Path], is_workable: IsWorkable | None = None) -> list[Unreviewable]:
    """Like ``describe``, but without the fallback for files that deploy no cluster. The list may be empty."""
    return [item for item in _deployments_in(read_repository(paths), is_workable) if item.is_deployment]


def _deployments_in(repository: RepositoryFiles, is_workable: IsWorkable | None) -> list[Unreviewable]:
    found = [
        *find_ansible(repository, is_workable),
        *find_kubernetes(repository, is_workable),
        *find_compose(repository, is_workable),
    ]
    singles = [item for item in found if not item.is_deployment]
    # If Ansible, Kubernetes or Compose was found, templates and scripts are assumed to belong to that tool.
    found = [item for item in found if item.is_deployment] or find_provisioning(repository)
    by_command: dict[str, Unreviewable] = {}
    for item in sorted(found, key=lambda item: not item.holds_settings):
        by_command.setdefault(item.next_step.command, item)
    return [*by_command.values(), *singles]
