"""The advice for a program that does not start must fit the error that it printed."""

import pytest

from outlast._internal.base.config import ClusterSpec
from outlast._internal.postgres.application.start_errors import hints

NOT_ON_LOCALHOST = "The database is not on localhost"


def first_sentences(output):
    return [hint.split(". ")[0] for hint in hints(output, ClusterSpec())]


@pytest.mark.parametrize(
    "error",
    [
        'connection to server at "localhost" (127.0.0.1), port 5432 failed: Connection refused',
        'connection to server on socket "/var/run/postgresql/.s.PGSQL.5432" failed: No such file or directory',
        "ConnectionRefusedError: [Errno 111] Connect call failed ('127.0.0.1', 5432)",
        "OSError: Multiple exceptions: [Errno 111] Connect call failed ('::1', 5432, 0, 0)",
        "Error: connect ECONNREFUSED 127.0.0.1:5432",
        "dial tcp [::1]:5432: connect: connection refused",
        "org.postgresql.util.PSQLException: Connection to localhost:5432 refused.",
        "Error: P1001: Can't reach database server at `localhost:5432`",
        "Npgsql.NpgsqlException (0x80004005): Failed to connect to 127.0.0.1:5432",
    ],
)
def test_a_failed_connection_to_localhost_is_explained(error):
    assert first_sentences(f"Starting\n{error}\nExiting") == [NOT_ON_LOCALHOST]


def test_a_mere_mention_of_localhost_gets_no_advice():
    output = "DATABASE_URL overrides the default, localhost:5432\nseed.sql: No such file or directory"

    assert first_sentences(output) == []


def test_another_service_on_localhost_belongs_under_sidecars():
    output = "The default database is localhost:5432\nError: connect ECONNREFUSED 127.0.0.1:6379"

    assert first_sentences(output) == ["The lab reaches none of this machine's services"]
