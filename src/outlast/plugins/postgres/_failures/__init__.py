"""An assessment's failure scenarios other than losing one host. ``selection`` picks those that suit a cluster."""
