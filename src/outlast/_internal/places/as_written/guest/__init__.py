"""The programs that run inside a sandboxed lab host. They import few modules, so that they start quickly."""
