"""What raftlog must answer for each field of each Kafka request: one table of cases for each family of requests."""
