"""The cluster settings ``bin`` and ``image``, which select the builds of the programs that a cluster runs."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from typing import Annotated

from pydantic import AfterValidator, PlainValidator

from outlast._internal.base.config.fields import Line
from outlast._internal.base.config.traits import offered
from outlast._internal.base.registry import Registry


def buildable() -> Iterator[str]:
    """Yield the programs that ``bin`` may name. Names may repeat."""
    yield from offered(None, lambda traits: traits.builds)
    for service in Registry[object]("services").values():
        yield from getattr(service, "builds", ())


def _buildable(value: object) -> str:
    if not isinstance(value, str) or value not in buildable():
        raise ValueError(f"must be one of {', '.join(dict.fromkeys(buildable()))}")
    return value


def _absolute(path: str) -> str:
    return os.path.abspath(os.path.expanduser(path))  # noqa: PTH100, PTH111 - Path raises for an unknown ~user


def _image(value: object) -> str:
    if (
        not isinstance(value, str)
        or not re.fullmatch(r"[a-z0-9][\w.:/@-]*", value, re.ASCII)
        or ".." in value
    ):
        raise ValueError("must be the name of a Docker image, such as postgres:17")
    return value


Buildable = Annotated[str, PlainValidator(_buildable)]
BuildPath = Annotated[Line, AfterValidator(_absolute)]
ImageName = Annotated[str, PlainValidator(_image)]
