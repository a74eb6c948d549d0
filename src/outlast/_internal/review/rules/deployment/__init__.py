"""The review rules that belong to no cluster manager's plugin, such as those for encodings and systemd units."""
