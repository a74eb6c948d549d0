"""The core asks a system or a workload what it supports, and never looks at its name."""

import ast
import re
from pathlib import Path

import pytest

import outlast
from outlast._internal.base.registry import built_in_plugins
from outlast._internal.results.checkers.judge import MODELS

PACKAGE = Path(outlast.__file__).parent / "_internal"
CORE = (
    "base/**",
    "results/**",
    "lab/**",
    "drill/**",
    "experiments/**",
    "assess",
    "assess/report",
    "../contract",
)
EXEMPT = {"extras.py", "secrets"}
"""extras.py names the extras of pyproject.toml. Secrets of any program are hidden, whichever plugins are loaded."""
SYSTEMS = {name for loaded in built_in_plugins() for name in loaded.plugin.systems}
WORKLOADS = {name for loaded in built_in_plugins() for name in loaded.plugin.workloads}
ORDINARY_WORDS = {"streaming", "append", "command", "log", "register", "set", "transactions"}
"""Names that also mean something else: a standby's state, an operation in a history, a directory, an extra."""

PROGRAMS = re.compile("|".join(sorted(SYSTEMS - ORDINARY_WORDS | {"haproxy", "pgbouncer"})), re.IGNORECASE)
ANY_NAME = re.compile(rf"{PROGRAMS.pattern}|['\"]({'|'.join(SYSTEMS | WORKLOADS)})['\"]")


def words(tree):
    """Yield the line and text of each identifier, and of each string that is not a sentence or a docstring."""
    docstrings = {id(node.value) for node in ast.walk(tree) if isinstance(node, ast.Expr)}
    for node in ast.walk(tree):
        if isinstance(node, ast.Constant):
            if isinstance(node.value, str) and " " not in node.value and id(node) not in docstrings:
                yield node.lineno, repr(node.value)
        else:
            names = (getattr(node, field, None) for field in ("id", "attr", "name", "arg"))
            yield from ((node.lineno, name) for name in names if isinstance(name, str))


def comparisons(tree):
    """Yield each comparison of a system or a workload with a literal name, and each lookup by such a name."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Compare | ast.Subscript):
            literals = {part.value for part in ast.walk(node) if isinstance(part, ast.Constant)}
            text = ast.unparse(node) if literals & (SYSTEMS | WORKLOADS) else ""
            if literals & SYSTEMS and re.search("system", text, re.IGNORECASE):
                yield node.lineno, text
            if literals & WORKLOADS and re.search("workload", text, re.IGNORECASE):
                yield node.lineno, text


def names_in_core(source, is_offline=False):
    """Return the names in a core module. Offline code may name a model that is called like its workload."""
    if not ANY_NAME.search(source.lower()):  # parsing is what costs
        return []
    tree = ast.parse(source)
    workloads = {repr(name) for name in WORKLOADS - ORDINARY_WORDS - (set(MODELS) if is_offline else set())}
    named = [(line, word) for line, word in words(tree) if PROGRAMS.search(word) or word in workloads]
    return sorted({*named, *comparisons(tree)})


def modules(*directories):
    paths = sorted(path for directory in directories for path in PACKAGE.glob(f"{directory}/*.py"))
    assert paths
    return [(path.relative_to(PACKAGE), path.read_text(encoding="utf-8")) for path in paths]


def test_the_core_names_no_system_and_no_workload():
    found = [
        f"{path}:{line}: {text}"
        for path, source in modules(*CORE)
        if not EXEMPT.intersection(path.parts)
        for line, text in names_in_core(source, path.parts[0] == "results")
    ]
    assert not found, "\n".join(found)


def test_the_front_ends_compare_no_name():
    found = [
        f"{path}:{line}: {text}"
        for path, source in modules("frontends/**")
        for line, text in comparisons(ast.parse(source))
    ]
    assert not found, "\n".join(found)


@pytest.mark.parametrize(
    "source",
    [
        "spec.system == 'streaming'",
        "spec.patroni",
        "OWNERS = {'witness': 'repmgr'}",
        "WORKLOADS['append']",
        "workload.name in ('log', 'set')",
        "DEFAULT = 'soak-writer'",
    ],
)
def test_a_system_or_workload_name_in_the_core_is_detected(source):
    assert names_in_core(source)
