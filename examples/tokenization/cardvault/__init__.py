"""Replaces card numbers with random tokens. examples/tokenization/README.md describes the design."""
