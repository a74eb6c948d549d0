"""Cases for ApiVersions, and for SASL on a listener without it. test_security.py covers logging in."""

from __future__ import annotations

from kafka_requests import ask, connect, errors

from kafka_fields.case import FieldCase, KafkaSession, error_name
from kafka_fields.topics import INVALID, OK, Observe, codes
from raftlog.kafka.apis import APIS

ILLEGAL = "ILLEGAL_SASL_STATE"


def software(name: str, version: str) -> Observe:
    def observe(kafka: KafkaSession) -> object:
        answer = kafka.send("ApiVersions", client_software_name=name, client_software_version=version)
        return error_name(answer.error_code), {
            api.api_key: (api.min_version, api.max_version) for api in answer.api_keys
        }

    return observe


def refused_software(name: str, version: str) -> Observe:
    """kafka-python reads every error of ApiVersions in the layout of version 0, so this goes through kio."""

    def observe(kafka: KafkaSession) -> object:
        with connect(kafka.cluster.nodes[kafka.leader].kafka) as connection:
            answer = ask(
                connection,
                "api_versions",
                kafka.version,
                client_software_name=name,
                client_software_version=version,
            )
        return errors(answer), answer.api_keys

    return observe


def handshake(kafka: KafkaSession) -> object:
    answer = kafka.send("SaslHandshake", mechanism="PLAIN")
    return error_name(answer.error_code), answer.mechanisms


def authenticate(kafka: KafkaSession) -> object:
    return codes([kafka.send("SaslAuthenticate", auth_bytes=b"\0user\0password")])


ADVERTISED = {key: api.versions for key, api in APIS.items()}
CASES = [
    FieldCase("ApiVersions", "", "every request is listed", software("a-client", "1.0"), (OK, ADVERTISED)),
    FieldCase(
        "ApiVersions",
        "client_software_name",
        "a space in a name",
        refused_software("a b", "1"),
        ({INVALID}, ()),
    ),
    FieldCase(
        "ApiVersions", "client_software_name", "an empty name", refused_software("", "1"), ({INVALID}, ())
    ),
    FieldCase(
        "ApiVersions", "client_software_version", "a final dot", refused_software("a", "1."), ({INVALID}, ())
    ),
    FieldCase("SaslHandshake", "mechanism", "no login is needed", handshake, (ILLEGAL, [])),
    FieldCase("SaslAuthenticate", "auth_bytes", "no login is needed", authenticate, [ILLEGAL]),
]
