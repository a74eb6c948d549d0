"""The programs that run inside a sandboxed lab host. They start at every boot, so they import few modules."""
