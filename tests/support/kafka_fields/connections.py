"""Cases for the requests about connections."""

from kafka_fields.case import FieldCase

CASES: list[FieldCase] = []
