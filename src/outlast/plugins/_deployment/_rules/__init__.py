"""The review rules that apply to every cluster, regardless of its cluster manager."""
