"""Simulates a cluster's clock, network and disks. Every run can be replayed exactly from its seed."""
