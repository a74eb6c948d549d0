"""The driver kit: one small application on many PostgreSQL drivers. See docs/drivers.md."""
