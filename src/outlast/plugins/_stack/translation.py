"""Outlast's own model of a stack. It proposes drills and fixes; every verdict comes from the files themselves."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from outlast.config.serialise import to_document
from outlast.plugins._stack.model import Stack
from outlast.plugins._stack.patches import patched
from outlast.plugins._stack.reader import describe, known_stack, stack_of
from outlast.plugins._stack.section import SETTABLE, facts_of
from outlast.plugins._stack.services import running
from outlast.plugins.postgres.assessed.subject import AssessedCluster, _imported
from outlast.plugins.postgres.importers.evidence import ImportOptions
from outlast.sdk import ClusterSpec, OutlastError, UnavailableError

_known: dict[tuple[str, ...], AssessedCluster | None] = {}


def _importable_files(stack: Stack) -> Sequence[str]:
    """Return those of the user's files that the importers read."""
    services = running(stack, "patroni", "repmgrd", "pgpool", "postgres", "haproxy", "pgbouncer")
    files = [*(one.host.files.get(one.config) for one in services), stack.live_settings]
    paths = (Path(file.origin) for file in files if file and file.origin)
    here = Path.cwd()
    return list(
        dict.fromkeys(str(path.relative_to(here) if path.is_relative_to(here) else path) for path in paths)
    )


def translation_of(spec: ClusterSpec) -> AssessedCluster | None:
    """Return the model with the editors of its files, or None if the importers cannot read them."""
    facts = facts_of(spec)
    if (key := (*facts["files"], facts["digest"])) not in _known:
        _known[key] = None
        files, options = _importable_files(stack_of(spec)), ImportOptions(facts["manager"], len(spec.nodes))
        with suppress(OutlastError), patched(facts["patch"]).active():
            _known[key] = _imported(files, (), None, options)
    return _known[key]


def model_of(spec: ClusterSpec) -> ClusterSpec | None:
    """Return the model with the names of the real hosts, so that its drills run on them."""
    if (translation := translation_of(spec)) is None:
        return None
    model, facts = translation.spec, facts_of(spec)["hosts"]
    hosts = {facts[node.name]["member"]: node.name for node in spec.nodes}
    others = (name for member, name in hosts.items() if all(node.name != member for node in model.nodes))
    nodes = tuple(replace(node, name=hosts.get(node.name) or next(others, node.name)) for node in model.nodes)
    with suppress(ValueError):  # another setting refers to a node
        model = replace(model, nodes=nodes, watchdog=spec.watchdog)
    return model


def with_fix(spec: ClusterSpec, settings: Mapping[str, object]) -> ClusterSpec:
    """Return the cluster of the files with a fix's diffs applied. Raises UnavailableError if it needs more."""
    translation, facts, stated = translation_of(spec), facts_of(spec), to_document(spec)
    if known_stack(spec).document["stack"]["digest"] != facts["digest"]:
        raise UnavailableError("your files changed during the assessment; assess them again")
    changes = translation.changes(settings) if translation else ()
    if not changes or not all(change.diff for change in changes):
        raise UnavailableError(
            "Outlast cannot make this change in your files; make it yourself, or add --translate"
        )
    fixed = describe(facts["files"], {str(Path(change.file).absolute()): change.diff for change in changes})
    fixed["stack"]["entry"] = facts["entry"]
    fixed.update({key: stated[key] for key in SETTABLE if key != "differences"})
    return ClusterSpec(**fixed)
