"""The driver kit: one small application on many PostgreSQL drivers. See docs/guides/driver-settings.md."""
