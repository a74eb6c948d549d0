"""Commands that read stored runs and show results."""
