"""The kind of an error in the JSON output does not reveal internal error classes."""

from outlast._internal.base.config.formats.base import UnknownFormatError
from outlast._internal.frontends.cli.failure import failure_of
from outlast._internal.lab.hosts.attached.start_errors import NoRelayError


def test_an_internal_error_class_is_reported_as_its_base_class() -> None:
    assert failure_of(UnknownFormatError("not a known format"))[0].kind == "config"
    assert failure_of(NoRelayError("db1", "no python"))[0].kind == "host"
