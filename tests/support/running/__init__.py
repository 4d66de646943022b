"""The programs and commands as they really run."""
