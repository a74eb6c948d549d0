"""Cases for the requests about transactions."""

from kafka_fields.case import FieldCase

CASES: list[FieldCase] = []
