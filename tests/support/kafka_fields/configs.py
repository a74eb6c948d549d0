"""Cases for the requests about configs."""

from kafka_fields.case import FieldCase

CASES: list[FieldCase] = []
