"""Makes sections (the cluster settings that plugins add) behave like fields of ``ClusterSpec``.

All sections are stored in one field, so that ``ClusterSpec`` can be defined without first finding the installed
plugins. In keyword arguments, documents and the JSON schema, each section is a top-level key like any other.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Annotated, Any, ClassVar, NamedTuple

from pydantic import (
    GetJsonSchemaHandler,
    PlainValidator,
    SerializerFunctionWrapHandler,
    TypeAdapter,
    ValidationInfo,
    model_serializer,
    model_validator,
)
from pydantic.fields import FieldInfo
from pydantic.json_schema import JsonSchemaValue
from pydantic_core import ArgsKwargs, CoreSchema

from outlast._internal.base.config.fields import problem
from outlast._internal.base.config.sections import (
    SECTIONS,
    SECTIONS_FIELD,
    ClusterSection,
    SectionValues,
    in_order,
    validated_sections,
)


class _Gathered(NamedTuple):
    known: Mapping[str, object]
    stated: Mapping[str, object]


def _validated(value: _Gathered, info: ValidationInfo) -> SectionValues:
    return validated_sections(value.known, value.stated, info.data.get("system", ""))


SectionsField = Annotated[Mapping[str, object], PlainValidator(_validated)]


def _json_schema(section: ClusterSection[Any], handler: GetJsonSchemaHandler) -> JsonSchemaValue:
    annotation: Any = section.annotation or section.model
    schema = handler(TypeAdapter(annotation).core_schema)
    default = section.to_json(section.default())
    # Omit a default that is a mapping, as pydantic does for a field with a default factory.
    stated = {} if isinstance(default, dict) else {"default": default}
    return {
        "title": section.key.replace("_", " ").title(),
        **schema,
        **stated,
        "description": section.description,
    }


class Sectioned:
    """The base of a pydantic dataclass that has a ``SectionsField`` called ``sections``."""

    __slots__ = ()

    if TYPE_CHECKING:
        __dataclass_fields__: ClassVar[dict[str, Any]]
        __pydantic_fields__: ClassVar[dict[str, FieldInfo]]
        sections: Mapping[str, object]
    else:  # Hide __getattr__ from type checkers, or they would accept any attribute name.

        def __getattr__(self, key: str) -> object:
            if key != SECTIONS_FIELD and key in self.sections:
                return self.sections[key]
            raise AttributeError(f"{type(self).__name__!r} object has no attribute {key!r}")

    @classmethod
    def has_setting(cls, key: str) -> bool:
        """Return whether ``key`` is a valid top-level key in a cluster file."""
        return key != SECTIONS_FIELD and (key in cls.__pydantic_fields__ or key in SECTIONS)

    @classmethod
    def all_settings(cls) -> dict[str, FieldInfo]:
        """Return the field of every top-level key of a cluster file. This imports the sections of all plugins."""
        return in_order(cls.__pydantic_fields__, {key: section.field for key, section in SECTIONS.items()})

    @model_validator(mode="before")
    @classmethod
    def _gather_sections(cls, data: object) -> object:
        given = (data.kwargs or {}) if isinstance(data, ArgsKwargs) else data
        if not isinstance(given, dict):
            return data
        known = given.get(SECTIONS_FIELD, SectionValues())  # present when called by dataclasses.replace
        if not isinstance(known, SectionValues):
            raise problem("unknown setting", SECTIONS_FIELD)
        stated = {key: given[key] for key in given if key not in cls.__dataclass_fields__ and key in SECTIONS}
        fields = {key: given[key] for key in given if key not in stated} | {
            SECTIONS_FIELD: _Gathered(known, stated)
        }
        return ArgsKwargs(data.args, fields) if isinstance(data, ArgsKwargs) else fields

    @model_serializer(mode="wrap")
    def _spread_sections(self, handler: SerializerFunctionWrapHandler) -> dict[str, Any]:
        dumped = handler(self)
        fields = {
            name: dumped.get(name) for name in self.__pydantic_fields__ if name in (*dumped, SECTIONS_FIELD)
        }
        return in_order(fields, {key: SECTIONS[key].to_json(value) for key, value in self.sections.items()})

    @classmethod
    def __get_pydantic_json_schema__(
        cls, schema: CoreSchema, handler: GetJsonSchemaHandler
    ) -> JsonSchemaValue:
        reference = handler(schema)
        own = handler.resolve_ref_schema(reference)
        sections = {key: _json_schema(section, handler) for key, section in SECTIONS.items()}
        own["properties"] = in_order(own["properties"], sections)
        return reference
