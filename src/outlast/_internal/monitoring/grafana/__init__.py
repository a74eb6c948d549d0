"""Defines the Grafana dashboards, and generates their JSON and provisioning files."""
