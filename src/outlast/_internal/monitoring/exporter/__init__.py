"""The Prometheus exporter, which runs on a lab host and probes every node once a second."""
