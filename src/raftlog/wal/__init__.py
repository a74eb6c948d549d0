"""The write-ahead log on disk, and its recovery after a crash."""
