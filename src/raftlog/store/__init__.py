"""The replicated state machine, to which every node applies committed entries."""
