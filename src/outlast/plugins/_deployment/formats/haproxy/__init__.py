"""The haproxy.cfg format. ``parser`` turns the files into ``sections``, and ``editor`` changes their lines."""
