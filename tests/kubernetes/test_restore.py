"""What one test breaks is repaired for the next."""

from __future__ import annotations

import pytest
from kubernetes.database import Database

from kubernetes import images

pytestmark = pytest.mark.slow


def test_data_and_health_survive_new_pods_a_killed_node_and_a_killed_api_server(database: Database) -> None:
    database.sql("drop table if exists kept; create table kept as select 42 as answer")
    database.set_image(images.PATRONI_WITHOUT_PYTHON)
    assert (
        database.api.kubectl("exec", "-n", "db", "orders-0", "--", "sh", "-c", "command -v python3 || true")
        == ""
    )
    database.set_synchronous(True)
    assert database.sql("show synchronous_standby_names") != ""
    database.cluster.kill_node("node-2")
    database.cluster.kill_api_server()
    database.cluster.restore()
    database.restore()
    assert database.sql("show synchronous_standby_names") == ""
    assert database.sql("select answer from kept") == "42"
    database.sql("drop table kept")
