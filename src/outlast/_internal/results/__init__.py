"""Records a run, checks the record, and reports the result. Nothing in here contacts a cluster."""
