"""The same ordinary traffic on two commits, side by side.

bench/README.md has the method.
"""
