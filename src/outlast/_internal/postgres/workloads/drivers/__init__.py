"""One small test application, written for each of many PostgreSQL drivers.

See docs/guides/driver-settings.md.
"""
