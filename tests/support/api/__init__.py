"""A gateway in the test's process, and requests to it."""
