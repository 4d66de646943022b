"""Commands that copy a data folder: to a backup, or to the full stack."""
