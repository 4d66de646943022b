"""The workers and their backlog, for admins."""
