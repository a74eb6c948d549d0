"""Clients and workloads for the Kafka protocol."""

from outlast._internal.base.registry import MachineProgram, Plugin

PLUGIN = Plugin(
    workloads={
        "log-group": ".log_group:LogGroupWorkload",
        "log-transactions": ".log_transactions:LogTransactionsWorkload",
        "log-churn": ".log_churn:LogChurnWorkload",
    },
    checks={"group_reads": ".checks:CHECKS", "log_transactions": ".checks:CHECKS"},
    clients={
        "log/kafka": ".factories:LOG",
        "log-group/kafka": ".factories:GROUP",
        "log-transactions/kafka": ".factories:TRANSACTIONS",
        "log-churn/kafka": ".factories:CHURN",
    },
    programs={"kcat": MachineProgram("kcat", "tests with a Kafka client")},
)
