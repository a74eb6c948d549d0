"""pytest-django on a real cluster."""

from __future__ import annotations

from pathlib import Path

import psycopg
from django_project import OWN_FIXTURE, run_project

import outlast

ALIASES = """
DATABASES["default"]["OPTIONS"]["pool"] = True
DATABASES["archive"] = {**nowhere, "NAME": "archive"}
DATABASES["replica"] = {**nowhere, "NAME": "shop", "TEST": {"MIRROR": "default"}}
"""
SWITCHOVER = """
import pytest
from django.db import connection
from shop.models import Order

@pytest.mark.django_db(transaction=True, databases="__all__")
def test_switchover(ha_cluster):
    Order.objects.create(number=1)
    options = connection.connection.info.get_parameters()
    assert options["application_name"] == "shop"
    assert not [name for name in options if "timeout" in name]
    assert "dbname=test_shop" in ha_cluster.dsn()
    assert Order.objects.using("replica").count() == 1
    Order.objects.using("archive").create(number=7)
    ha_cluster.switchover()
    ha_cluster.assert_no_lost_writes([1], table="shop_order", column="number")
    ha_cluster.assert_no_lost_writes([7], table="shop_order", column="number", database="test_archive")
"""
MISSING_ROW = """
from shop.models import Order

def test_ordinary(db):
    Order.objects.create(number=1)

def test_missing_row(ha_cluster, transactional_db):
    Order.objects.create(number=2)
    ha_cluster.assert_no_lost_writes([1, 2], table="shop_order", column="number")
"""
SQLITE = "DATABASES = {'default': {'ENGINE': 'django.db.backends.sqlite3'}}"


def test_django_is_tested_on_the_cluster_and_a_missing_row_fails(tmp_path: Path) -> None:
    files = {"test_a.py": SWITCHOVER, "test_b.py": MISSING_ROW}
    with outlast.cluster("patroni", nodes=2, sync="on", profile="fast") as cluster:
        as_lab, as_existing = f"--ha-lab={cluster.name}", f"--ha-dsn={cluster.dsn()}"

        output = run_project(
            tmp_path / "existing", {"test_b.py": MISSING_ROW}, "-oha_django=true", as_existing
        )
        assert "appuser may not create Django's test database" in output, output

        output = run_project(tmp_path / "lab", files, "-oha_django=true", as_lab, settings=ALIASES)
        assert "1 failed, 2 passed in" in output, output
        assert "1 of 2 acknowledged writes are lost: 1 (in the database test_shop)" in output

        output = run_project(
            tmp_path / "own", {"conftest.py": OWN_FIXTURE, "test_b.py": MISSING_ROW}, as_existing
        )
        assert "1 failed, 1 passed in" in output, output
        assert "1 of 2 acknowledged writes are lost: 1 (in the database test_appdb)" in output

        files = {"test_a.py": "def test_a(ha_cluster, db): ..."}
        output = run_project(tmp_path / "elsewhere", files, as_lab, settings=SQLITE)
        assert "1 passed, 1 warning" in output and "Django is not connected to ha_cluster" in output, output

        with psycopg.connect(cluster.dsn()) as db:
            assert db.execute("SELECT datname FROM pg_database WHERE datname ~ '^test_'").fetchall() == []
