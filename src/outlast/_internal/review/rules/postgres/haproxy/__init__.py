"""The rules for HAProxy."""
