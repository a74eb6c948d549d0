"""Defines how each Kafka workload creates its clients, and how it reads its data back at the end."""

from __future__ import annotations

from typing import Final

from outlast.plugins.kafka.churn_client import KafkaChurner
from outlast.plugins.kafka.client import KafkaLog, read_kafka_log
from outlast.plugins.kafka.group_client import group_client
from outlast.plugins.kafka.security import kafka_security
from outlast.plugins.kafka.transaction_client import KafkaTransactor, read_transactions
from outlast.workloads.protocol_client import ClientFactory

LOG: Final = ClientFactory(
    KafkaLog, read_kafka_log, is_default=True, durability="acks=all", check_config=kafka_security
)
GROUP: Final = LOG._replace(make=group_client)
TRANSACTIONS: Final = LOG._replace(make=KafkaTransactor, read=read_transactions)
CHURN: Final = LOG._replace(make=KafkaChurner, read=None, is_default=False)
