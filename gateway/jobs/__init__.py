"""The jobs of all accounts, for admins."""
