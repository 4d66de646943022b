"""More requests than a system can serve, from clients who leave.

bench/README.md has the method.
"""
