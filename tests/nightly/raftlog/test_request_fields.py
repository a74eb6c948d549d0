"""Every field of every advertised request is honoured, or is refused with Kafka's error code.

The cases are in tests/support/kafka_fields.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing

import pytest
from kafka_fields import (
    configs,
    connections,
    fetches,
    group_offsets,
    groups,
    messages,
    metadata,
    offsets,
    topics,
    transactions,
)
from kafka_fields.case import REQUESTS, FieldCase, KafkaSession, advertised_versions, fields_of
from kafka_requests import connect, found, receive, request

from raftlog.kafka.apis import APIS
from raftlog.testing.local_cluster import LocalCluster

TABLES = (
    configs,
    connections,
    fetches,
    group_offsets,
    groups,
    messages,
    metadata,
    offsets,
    topics,
    transactions,
)
CASES = [case for table in TABLES for case in table.CASES]
SETTINGS = "[groups]\ninitial_delay_ms = 0\nsession_timeout_ms_min = 100"

pytestmark = pytest.mark.xdist_group("request-fields")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalCluster]:
    with LocalCluster(
        tmp_path_factory.mktemp("fields"), profile="default", settings=SETTINGS
    ).start() as local:
        local.leader()
        yield local


@pytest.mark.parametrize("case", CASES, ids=lambda case: f"{case.api}: {case.claim}")
def test_a_request_is_answered_as_kafka_answers_it(cluster: LocalCluster, case: FieldCase) -> None:
    observed = {}
    for version in case.runs_in():
        session = KafkaSession(cluster, case.api, version)
        with closing(session.client):
            observed[version] = case.observe(session)
    assert observed, "no advertised version has all the fields of this case"
    assert observed == dict.fromkeys(observed, case.expected)


@pytest.mark.parametrize("key", APIS, ids=lambda key: APIS[key].name)
def test_every_field_of_every_advertised_version_has_a_case(key: int) -> None:
    (api,) = [name for name, kind in REQUESTS.items() if key == kind.API_KEY]
    for version in advertised_versions(api):
        cases = [case for case in CASES if case.api == api and version in case.runs_in()]
        covered = {field for case in cases for field in case.fields.split()}
        assert cases, f"version {version} has no case"
        assert fields_of(api, version) - covered == set(), f"version {version}"


def test_an_unknown_tagged_field_in_a_header_is_skipped(cluster: LocalCluster) -> None:
    plain = request("metadata", name="tagged")
    client_id_end, tagged_fields = 14, b"\x01\x07\x03abc"  # one field, with the tag 7 and three bytes
    body = plain[4:client_id_end] + tagged_fields + plain[client_id_end + 1 :]
    with connect(cluster.leader().kafka) as connection:
        connection.sendall(len(body).to_bytes(4) + body)
        assert found(receive(connection, plain), "name") == ["tagged"]
