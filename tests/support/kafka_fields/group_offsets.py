"""Cases for the requests about group offsets."""

from kafka_fields.case import FieldCase

CASES: list[FieldCase] = []
