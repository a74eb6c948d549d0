"""Fakes and generated histories for tests and benchmarks. The wheel does not include them."""
