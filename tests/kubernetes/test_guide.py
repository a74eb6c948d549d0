"""The commands of the Kubernetes guide work as written."""

from __future__ import annotations

from pathlib import Path

import pytest
from kubernetes.database import Database
from manual import GUIDES, ManualReader, examples


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_the_guide_works(database: Database, tmp_path: Path) -> None:
    database.set_synchronous(True)
    ManualReader(tmp_path).follow(examples(GUIDES["kubernetes"]))
