"""Where the user's cluster runs: in a lab made from its files, on its own hosts, or in Kubernetes."""
