"""Defines how each Kafka workload creates its clients, and how it reads its data back at the end."""

from __future__ import annotations

from typing import Final

from outlast._internal.drill.workloads.protocol_client import ClientFactory
from outlast._internal.systems.kafka.churn_client import KafkaChurner
from outlast._internal.systems.kafka.client import KafkaLog, read_kafka_log
from outlast._internal.systems.kafka.group_client import group_client
from outlast._internal.systems.kafka.security import kafka_security
from outlast._internal.systems.kafka.transaction_client import KafkaTransactor, read_transactions

LOG: Final = ClientFactory(
    KafkaLog, read_kafka_log, is_default=True, durability="acks=all", check_config=kafka_security
)
GROUP: Final = LOG._replace(make=group_client)
TRANSACTIONS: Final = LOG._replace(make=KafkaTransactor, read=read_transactions)
CHURN: Final = LOG._replace(make=KafkaChurner, read=None, is_default=False)
