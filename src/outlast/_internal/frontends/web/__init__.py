"""The web interface and its REST API, for watching clusters and injecting faults."""
