title: Check that Kafka transactions are atomic and exactly-once across leader failures
