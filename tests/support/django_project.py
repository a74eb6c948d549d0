"""A small Django project that is tested with pytest-django."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

from outlast._internal.base.timeout_scaling import scaled

SETTINGS = """
import os
INSTALLED_APPS = ["shop"]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
nowhere = {"ENGINE": "django.db.backends.postgresql", "HOST": os.path.dirname(__file__), "PASSWORD": "old"}
DATABASES = {"default": {**nowhere, "NAME": "shop", "OPTIONS": {"application_name": "shop"}}}
"""
MODELS = """
from django.db import models
class Order(models.Model):
    number = models.IntegerField()
"""
OWN_FIXTURE = """
import pytest
from django.conf import settings
from psycopg.conninfo import conninfo_to_dict

@pytest.fixture(scope="session")
def django_db_modify_db_settings(ha_cluster):
    o = conninfo_to_dict(ha_cluster.dsn())
    settings.DATABASES["default"].update(
        NAME=o.pop("dbname"), USER=o.pop("user"), HOST=o.pop("host"), PORT=o.pop("port"), PASSWORD="", OPTIONS=o
    )
"""


def run_project(directory: Path, files: dict[str, str], *arguments: str, settings: str = "") -> str:
    """Write the project with additional files and settings, run pytest on it, and return the output."""
    project = {
        "pytest.ini": "[pytest]\nDJANGO_SETTINGS_MODULE = settings\n",
        "settings.py": SETTINGS + settings,
        "shop/__init__.py": "",
        "shop/models.py": MODELS,
    }
    for name, text in (project | files).items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)
    plugins = ["-p", "outlast.pytest_plugin", "-p", "pytest_django.plugin"]
    return subprocess.run(
        [sys.executable, "-m", "pytest", *plugins, "--ha-required", "--tb=short", *arguments],
        cwd=directory,
        env={**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
        timeout=scaled(240),
    ).stdout
