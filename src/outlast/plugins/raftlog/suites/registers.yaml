title: Reads and writes of single keys are linearizable while members are cut off, killed and hang
