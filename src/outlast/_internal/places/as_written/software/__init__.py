"""Makes a lab run the same program versions as the user's hosts, and reports where it runs other versions."""
