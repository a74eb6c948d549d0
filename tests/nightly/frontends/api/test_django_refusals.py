"""Django projects and tests that are refused before a cluster starts."""

from __future__ import annotations

from pathlib import Path

import pytest
from django_project import OWN_FIXTURE, run_project

TESTS = """
import pytest

@pytest.mark.django_db
def test_never_commits(ha_cluster): ...

@pytest.mark.ha_cluster("patroni", sync="off")
def test_another_cluster(ha_cluster, transactional_db): ...

@pytest.mark.ha_cluster(scope="function")
def test_another_scope(ha_cluster, transactional_db): ...

@pytest.mark.skip
def test_skipped(ha_cluster, db): ...

def test_needs_no_cluster(): ...
"""


@pytest.mark.parametrize(
    ("settings", "option", "message"),
    [
        ("", "ha_django=maybe", "must be true or false"),
        ("", "ha_scope=module", "remove ha_scope"),
        ("DATABASES['default']['ENGINE'] = 'django.db.backends.sqlite3'", "ha_scope=", "set its ENGINE"),
        ("DATABASES['eu'] = {**nowhere, 'NAME': 'shop', 'PORT': 1}", "ha_scope=", "would share test_shop"),
    ],
)
def test_unusable_settings_are_refused(tmp_path: Path, settings: str, option: str, message: str) -> None:
    output = run_project(tmp_path, {}, "-o", "ha_django=true", "-o", option, settings=settings)
    assert output.startswith("ERROR: ") and message in output, output


def test_a_test_that_would_not_get_what_it_asks_for_is_refused(tmp_path: Path) -> None:
    output = run_project(tmp_path, {"test_a.py": TESTS}, "-o", "ha_django=true", "-o", "ha_cluster=missing")
    assert "1 passed, 1 skipped, 3 errors" in output, output
    assert "use @pytest.mark.django_db(transaction=True)" in output
    assert "set 'ha_cluster = patroni sync=off' in pytest.ini" in output
    assert "remove scope and reuse" in output


def test_a_scope_mismatch_comes_with_the_recipe(tmp_path: Path) -> None:
    files = {"shop/conftest.py": OWN_FIXTURE, "shop/test_a.py": "def test_a(transactional_db): ..."}
    output = run_project(tmp_path, files)
    assert "ScopeMismatch" in output and "add 'ha_django = true'" in output, output
