"""``outlast.sdk`` offers its names on demand, and the example plugin and its page keep to it."""

from __future__ import annotations

import re
import subprocess
import sys
from importlib import import_module

import pytest
from checkout import CHECKOUT

from outlast import sdk
from outlast._internal.lab.interfaces.base import CAPABILITIES
from outlast.contract import CheckContract, sketch_history
from outlast.plugins.postgres import sdk as pg

SOURCES = [path.read_text() for path in sorted((CHECKOUT / "examples/plugin").rglob("*.py"))]
PAGE = (CHECKOUT / "docs/contributing/plugins.md").read_text()


def test_every_name_of_the_stub_can_be_imported() -> None:
    names = re.findall(r" as (\w+)", (CHECKOUT / "src/outlast/sdk.pyi").read_text())
    assert sorted(names) == dir(sdk)
    assert all(getattr(sdk, name) is not None for name in names)
    assert {protocol.__name__ for protocol in CAPABILITIES.values()} <= set(names)


def test_every_name_for_postgresql_managers_can_be_imported() -> None:
    names = re.findall(r" as (\w+)", (CHECKOUT / "src/outlast/plugins/postgres/sdk.pyi").read_text())
    assert sorted(names) == dir(pg)
    assert all(getattr(pg, name) is not None for name in names)


def test_the_traits_of_a_manager_load_no_database_driver() -> None:
    code = "import sys, outlast._internal.systems.repmgr.traits; assert 'psycopg' not in sys.modules"
    subprocess.run([sys.executable, "-c", code], check=True)


def test_an_unknown_name_is_an_import_error() -> None:
    with pytest.raises(ImportError, match="Plugn"):
        from outlast.sdk import Plugn  # noqa: F401


def test_importing_plugin_loads_only_the_registry() -> None:
    code = (
        "import sys, outlast._internal.base.registry; old = {*sys.modules}; from outlast.sdk import Plugin\n"
    )
    code += "print(*sorted({*sys.modules} - old))"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert done.stdout.strip() == "outlast._internal.base.stubs outlast.sdk"


def test_the_example_imports_only_the_sdk_and_the_kit() -> None:
    lines = re.findall(r"^\s*(?:from|import) (outlast(?:\.[\w.]+| import \w+))", "\n".join(SOURCES), re.M)
    assert set(lines) == {"outlast.sdk", "outlast import sdk", "outlast.contract"}


def test_the_code_of_the_page_is_the_examples() -> None:
    blocks = re.findall(r"```python\n(.*?)```", PAGE, re.S)
    assert blocks
    assert [block for block in blocks if not any(block in source for source in SOURCES)] == []


def test_the_names_that_the_page_lists_for_postgresql_can_be_imported() -> None:
    rows = re.findall(r"\| `(outlast\.plugins\.[\w.]+)` \| (.*) \|", PAGE)
    assert rows
    for module, names in rows:
        assert set(re.findall(r"\w+", names)) <= set(dir(import_module(module))), module


def test_the_page_names_every_capability() -> None:
    assert set(CAPABILITIES) <= set(re.findall(r"`([\w-]+)`", PAGE))


WRITES = "0 does append 1\n0 does append 2\n1 maybe append 3"


class TestLostWrites(CheckContract):
    check, workload, limit = "lost_writes", "append", 0
    passing = sketch_history(WRITES, final={"append": [1, 2]})
    failing = sketch_history(WRITES, final={"append": [1, 3]})


def test_the_kit_fails_a_check_that_misses_the_defect() -> None:
    class TooLenient(TestLostWrites):
        limit = 1

    with pytest.raises(AssertionError, match="pass: 1 of 2 acknowledged writes are lost"):
        TooLenient().test_it_fails_a_broken_history()
