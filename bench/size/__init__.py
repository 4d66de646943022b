"""What gets slower as an installation grows.

Each subject is a module with `run(out, sizes, quick=…)`.
"""
