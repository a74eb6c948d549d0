"""Writes and reads snapshots, and transfers them to other nodes or to S3."""
