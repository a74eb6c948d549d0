"""Code that runs on a sealed host. It starts at every boot, so it imports little."""
