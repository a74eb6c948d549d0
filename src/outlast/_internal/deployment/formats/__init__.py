"""Parsers and editors of file formats, independent of the review's rules and of labs."""
