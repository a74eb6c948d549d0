"""The default runtime: a lab is one process tree in its own Linux namespaces."""
