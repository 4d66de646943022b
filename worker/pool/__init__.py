"""The child processes that render: their pool, their sandbox and their messages."""
