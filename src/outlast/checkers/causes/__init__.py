"""Names the cause of a finding that does not pass, from the logs of the run and the rules of its system."""
