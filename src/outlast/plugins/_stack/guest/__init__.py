"""The programs that run on a sealed host. They start at every boot, so they keep their imports small."""
