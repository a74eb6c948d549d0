"""A listener is recognised by its last query, as libraries write it."""

import pytest

from outlast._internal.postgres.application.server_samples import channels_in


@pytest.mark.parametrize(
    ("query", "channels"),
    [
        ('LISTEN "jobs:insert"; listen mail', ["jobs:insert", "mail"]),
        ("-- The queue's channel\n-- for new jobs\nLISTEN jobs;", ["jobs"]),
        ("/* application: shop,\n   job: mail */ LISTEN jobs/* end */", ["jobs"]),
        ("UNLISTEN jobs", []),
        ("-- not yet; LISTEN jobs\nSELECT 1", []),
        ("INSERT INTO songs VALUES ('stop; listen closely')", []),
    ],
)
def test_only_listen_statements_name_channels(query, channels):
    assert channels_in(query) == channels
