"""Cases for the requests about offsets."""

from kafka_fields.case import FieldCase

CASES: list[FieldCase] = []
