"""Cases for the requests about messages."""

from kafka_fields.case import FieldCase

CASES: list[FieldCase] = []
