"""Cases for the requests about groups."""

from kafka_fields.case import FieldCase

CASES: list[FieldCase] = []
