"""Mixins with the methods that only users of earlier releases call. raftlog itself calls none of them."""
