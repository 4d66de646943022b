"""The report of an import, and the links in it."""
