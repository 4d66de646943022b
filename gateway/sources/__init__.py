"""Pictures by path, and the copies of an origin's files."""
